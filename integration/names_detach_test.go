package integration

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// movingContainers are containers that change their networks, on a node with a db in
// each of the networks front and back, and grants both ways.
type movingContainers struct {
	*node
	db   map[string]string // its address by network
	pids map[string]int    // of the containers that change their networks, and their sidecars
}

func newMovingContainers(b *node) *movingContainers {
	m := &movingContainers{node: b, db: map[string]string{}, pids: map[string]int{}}
	for _, network := range []string{"front", "back"} {
		b.cli("network", "create", network)
		b.runContainer(testx.Run{ID: "db-" + network, Labels: networked("network", network, "aliases", "db"), Args: []string{"/bin/sleep", "infinity"}})
		m.db[network] = b.await("db-"+network, "attached").Address
	}
	b.cli("network", "allow", "back", "front")
	b.cli("network", "allow", "front", "back")
	return m
}

func (m *movingContainers) path(name, file string) string {
	return fmt.Sprintf("/proc/%d/root/etc/%s", m.pids[name], file)
}

func (m *movingContainers) file(name, file string) string {
	m.t.Helper()
	text, err := os.ReadFile(m.path(name, file))
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

// isIn waits until a container, and the others in its namespace, have the files for a network and
// resolve db there.
func (m *movingContainers) isIn(network, name string, sharers ...string) {
	m.t.Helper()
	beside, want := name == "beside", network
	if !beside { // else the default route and hosts are the client's
		want += "*"
	}
	address := m.awaitNetworks(name, want)[0].Address
	for _, name := range append(sharers, name) {
		m.eventually(name+" has the names of "+network, func() error {
			conf, hosts := m.file(name, "resolv.conf"), m.file(name, "hosts")
			if !strings.Contains(conf, "\nsearch "+network+".stellar.internal stellar.internal") {
				return errors.New(conf)
			}
			if !beside && (!strings.Contains(hosts, "\n"+address+" ") || strings.Count(hosts, "# stellar") != 1) {
				return errors.New(hosts)
			}
			return m.resolvesIn(network, name)
		})
	}
}

// resolvesIn returns an error unless db leads from a container to the db of a network.
func (m *movingContainers) resolvesIn(network, name string) error {
	out, err := m.host.Output("nsenter", "-t", strconv.Itoa(m.pids[name]), "-n", "-m", "-r", "/bin/busybox", "ping", "-c", "1", "-W", "1", "db")
	if err == nil && !strings.Contains(out, "db ("+m.db[network]+")") {
		err = errors.New(out)
	}
	return err
}

// TestNamesAfterDetach: resolv.conf and hosts of a running container follow its networks.
func TestNamesAfterDetach(t *testing.T) {
	t.Parallel()
	m := newMovingContainers(startNerdctlNode(t, nodeOptions{}))
	for id, flags := range map[string][]string{"plain": nil, "readonly": {"--read-only"}, "wrapped": {"--runc-binary", runcWrapper(t)}} {
		m.runContainer(testx.Run{ID: id, Labels: networked("network", "front,back"), Flags: flags, Args: []string{"/bin/sleep", "infinity"}})
		m.awaitNetworks(id, "front* back")
		m.pids[id] = m.pidOf(id)
	}
	m.runContainer(testx.Run{ID: "guest", Labels: networked("network", "front"), Args: []string{"/bin/sleep", "infinity"},
		Flags: []string{"--with-ns", fmt.Sprintf("network:/proc/%d/ns/net", m.pids["wrapped"])}})
	m.await("guest", "shared")
	m.pids["guest"] = m.pidOf("guest")
	for name, network := range map[string]string{"label": "none", "beside": "bridge"} {
		m.sleeper(name, "--net", network, "-l", "stellar.io/network=front,back", "--dns-search", "corp.test")
		m.sleeper(name+"-sidecar", "--network", "container:"+name)
		m.pids[name], m.pids[name+"-sidecar"] = m.nerdctlPID(name), m.nerdctlPID(name+"-sidecar")
	}
	const edit = "options timeout:1\n"
	if err := os.WriteFile(m.path("plain", "resolv.conf"), []byte(m.file("plain", "resolv.conf")+edit), 0o644); err != nil {
		t.Fatal(err)
	}
	sharers := map[string][]string{"plain": nil, "readonly": nil, "wrapped": {"guest"}, "label": {"label-sidecar"}, "beside": {"beside-sidecar"}}

	for name, others := range sharers {
		m.cli("--yes", "endpoint", "detach", name, "--network", "front")
		m.isIn("back", name, others...)
	}

	// The last endpoint goes, for one container while no agent runs.
	m.cli("--yes", "endpoint", "detach", "label")
	m.cli("--yes", "endpoint", "detach", "readonly")
	if err := m.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.setLabel(m.idOf("beside"), "stellar.io/network=false")
	m.setLabel("plain", "stellar.io/network=false")
	m.startAgent()
	m.awaitReady()
	for _, name := range []string{"plain", "readonly", "label", "label-sidecar", "beside", "beside-sidecar"} {
		m.eventually(name+" has no files of its endpoint", func() error {
			conf, hosts := m.file(name, "resolv.conf"), m.file(name, "hosts")
			if strings.Contains(hosts, "stellar.internal") || strings.Contains(conf, "stellar.internal") == strings.HasPrefix(name, "beside") {
				return errors.New(conf + hosts)
			}
			return nil
		})
	}

	delete(sharers, "wrapped")
	for name, others := range sharers {
		m.cli("endpoint", "attach", name, "--network", "front")
		m.isIn("front", name, others...)
	}
	for name, kept := range map[string]string{"plain": edit, "label": " corp.test", "beside": " corp.test"} {
		if conf := m.file(name, "resolv.conf"); !strings.Contains(conf, kept) {
			t.Errorf("%s has lost %q:\n%s", name, kept, conf)
		}
	}
}
