//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// sameNamePair is two Docker hosts with the same container names. Each container answers with NAME@MACHINE.
type sameNamePair struct{ *plainDockerPair }

// TestConnectedNamesKeepTheirMeaning connects the network apps on two hosts. At home, panel runs, wiki is stopped, and db
// is in a network outside the cluster. The server runs all three in apps.
func TestConnectedNamesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	withEachDockerPair(t, nil, func(p *plainDockerPair) {
		s := sameNamePair{p}
		s.connect()
		s.keepsNames()
		s.explainsNames()
		s.forwardsToChosenNamesake()
		s.pointsRecordToUniqueName()

		s.t.Log("without the agent")
		if err := s.home.stopAgent(syscall.SIGTERM); err != nil {
			s.t.Fatal(err)
		}
		s.keepsNames()
		s.home.docker("stop", "panel")
		s.reachesNothing("panel")
		s.home.docker("start", "panel")
		s.home.startAgent()
		s.keepsNames()

		s.t.Log("a reboot")
		s.home.powerOff()
		s.home.powerOnWithDocker(true)
		s.keepsNames()

		s.t.Log("a removal, as in a recreation")
		s.home.docker("rm", "--force", "panel", "db")
		s.serve(s.home, "later", "apps") // Once its name is known, the removals are too.
		s.reaches(s.server, "later", "later@home")
		s.reachesNothing("panel", "db")
	})
}

func (s sameNamePair) connect() {
	s.server.docker("network", "create", "apps")
	for _, name := range []string{"proxy", "panel", "wiki", "db", "blog"} {
		s.serve(s.server, name, "apps")
	}
	s.home.docker("network", "create", "apps")
	s.home.docker("network", "create", "private")
	for _, name := range []string{"proxy", "panel", "wiki"} {
		s.serve(s.home, name, "apps")
	}
	s.serve(s.home, "db", "private")
	s.home.docker("network", "connect", "private", "proxy")
	s.home.docker("stop", "wiki")
	s.stellarDocker(s.home, "connect", "apps")
	s.stellarDocker(s.server, "connect", "apps", "--yes")
}

func (s sameNamePair) serve(m *node, name, network string, flags ...string) {
	page := name + "@home"
	if m == s.server {
		page = name + "@server"
	}
	args := append([]string{"run", "-d", "--name", name, "--network", network, "--restart", "unless-stopped", "--stop-signal", "SIGKILL"}, flags...)
	m.docker(append(args, testx.BusyboxName, "sh", "-c", "echo "+page+" >/tmp/index.html; exec httpd -f -h /tmp")...)
}

func (s sameNamePair) keepsNames() {
	s.t.Helper()
	s.reaches(s.home, "blog", "blog@server")
	s.reaches(s.home, "db.apps", "db@server")
	s.reaches(s.home, "db", "db@home")
	for _, name := range []string{"panel", "panel.apps", "panel.apps.stellar.internal"} {
		s.reaches(s.home, name, "panel@home")
		s.reaches(s.server, name, "panel@server")
	}
	s.reachesNothing("wiki", "wiki.apps", "wiki.apps.stellar.internal")
}

// reaches waits until a machine's proxy gets an answer from a name, and then requires the wanted page several times.
func (s sameNamePair) reaches(m *node, name, want string) {
	s.t.Helper()
	var pages string
	m.eventually("the proxy reaches "+name, func() (err error) {
		pages, err = m.daemon.do("exec", "proxy", "sh", "-ec", "for i in 1 2 3 4; do timeout 5 wget -qO- http://"+name+"/; done >/tmp/pages; sort -u /tmp/pages")
		return err
	})
	if pages != want {
		s.t.Errorf("on %s, %s leads to %q, want %s", m.name, name, pages, want)
	}
}

func (s sameNamePair) reachesNothing(names ...string) {
	s.t.Helper()
	for _, name := range names {
		if page, err := s.home.daemon.do("exec", "proxy", "timeout", "2", "wget", "-qO-", "http://"+name+"/"); err == nil {
			s.t.Errorf("at home, %s leads to %s", name, page)
		}
	}
}

func (s sameNamePair) explainsNames() {
	s.home.findsExactly("--all-nodes")
	s.home.says("/", "stellar check", 0, "the name wiki in network apps has no address, because it belongs to wiki on node "+s.home.name+" (stopped)")
	s.home.says("/", "stellar dns ls | grep '^panel.*"+s.server.name+"'", 0, "hidden by local container")
	s.home.says("/", "stellar ping --from "+s.home.docker("inspect", "--format", "{{.Id}}", "proxy")+" --count 1 panel", 0, fmt.Sprint(s.home.endpointsOf("panel")[0].Address))
	s.home.says("/", "stellar trace "+s.home.docker("inspect", "--format", "{{.Id}}", "proxy")+" wiki", 7, "wiki on node "+s.home.name+", which is stopped")
}

// forwardsToChosenNamesake follows the hint of `port add` for the panel at home.
func (s sameNamePair) forwardsToChosenNamesake() {
	const add = "stellar port add 8080 panel:80"
	pin := " --pin " + s.home.name + "/panel"
	s.server.says("/", add, 7, "for container panel on node "+s.home.name+", use"+pin)
	s.server.says("/", add+pin, 0)
	s.server.eventually("the port leads home", func() error {
		page, err := s.server.host.Output("busybox", "timeout", "5", "wget", "-qO-", "http://192.0.2.1:8080/")
		return errors.Join(err, sameNames([]string{strings.TrimSpace(page)}, "panel@home"))
	})
}

// pointsRecordToUniqueName follows the fixes of `dns set` and `check` for a wildcard whose target runs on both machines.
func (s sameNamePair) pointsRecordToUniqueName() {
	const set = "stellar dns set '*.home.example.com' panel.apps"
	const warning = "the record *.home.example.com can lead to any of the unrelated containers that are called panel in network apps"
	fix := "stellar dns set '*.home.example.com' panel-" + s.home.name + ".apps"
	alias := "stellar.io/aliases=panel-" + s.home.name
	s.server.says("/", set, 0, warning, "for panel on node "+s.home.name+", recreate it with the label "+alias+", and type `"+fix+"`")
	s.reaches(s.server, "photos.home.example.com", "panel@server")
	out := s.home.says("/", "stellar check --all-nodes", 5, warning, "`"+fix+"` on node "+s.server.name)
	if count := strings.Count(out, warning); count != 1 {
		s.t.Errorf("check has the warning %d times:\n%s", count, out)
	}
	s.home.docker("rm", "--force", "panel")
	s.serve(s.home, "panel", "apps", "--label", alias)
	s.reaches(s.server, "panel-"+s.home.name, "panel@home")
	if out := s.server.says("/", fix, 0); strings.Contains(out, "unrelated") {
		s.t.Errorf("the unique name gets a warning too:\n%s", out)
	}
	for _, m := range []*node{s.server, s.home} {
		s.reaches(m, "photos.home.example.com", "panel@home")
	}
	s.home.findsExactly("--all-nodes")
}
