//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const composeGuide = "guides/compose.md"

// update gives the images new versions in place of the guide's pull, and expects its `up` to replace every container.
// program is docker or stellar: the guides allow both.
func (u *terminal) update(images []testx.Image, program string) {
	u.t.Helper()
	before := strings.Fields(u.docker("ps", "-q"))
	for _, img := range images {
		u.daemon.load(img.WithLabels(img.Name, map[string]string{"version": "next"}))
	}
	up := strings.TrimPrefix(readSection(u.t, composeGuide, "Update")[0].script, "docker compose pull\n")
	u.enter(tutorialStep{script: strings.ReplaceAll(up, "docker", program)})
	after := strings.Fields(u.docker("ps", "-q"))
	if len(after) != len(before) || slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) }) {
		u.t.Errorf("the containers were %v, and after the update are %v", before, after)
	}
}

// tutorial holds the steps of Getting started, and the steps of the first guide that join the machines. The tests of
// packaging cover the installation of Stellar.
type tutorial struct {
	installDocker, startBlog tutorialStep
	join, publish            []tutorialStep // publish connects the network and forwards port 80
	visit                    tutorialStep
	addHTTPS, undo           []tutorialStep
}

func readTutorial(t *testing.T) tutorial {
	t.Helper()
	section := func(title string) []tutorialStep { return readSection(t, "getting-started.md", title) }
	publish := section("3. Publish")
	tut := tutorial{
		installDocker: section("1. Install")[0], startBlog: section("2. Start")[0],
		join: readSection(t, existingHostGuide, "2. Join"), publish: publish[:2],
		visit: publish[2], addHTTPS: section("4. Add HTTPS"), undo: section("Undo it"),
	}
	const visits = 1
	known := len(tut.untilVisit()) - len(tut.join) + visits + len(tut.addHTTPS) + len(tut.undo)
	if all := readGuide(t, "getting-started.md"); known != len(all) {
		t.Fatalf("the tests know %d steps of the tutorial, which has these: %+v", known, all)
	}
	return tut
}

func (tut tutorial) untilVisit() []tutorialStep {
	return slices.Concat([]tutorialStep{tut.installDocker}, tut.join, []tutorialStep{tut.startBlog}, tut.publish)
}

// typeTwice is typeSteps for a user who repeats each step, from the same directory. The repetition must leave
// the containers and the password as they are.
func typeTwice(t testing.TB, steps []tutorialStep, terminals map[string][]*terminal) {
	t.Helper()
	state := func(u *terminal) string {
		env, _ := os.ReadFile(filepath.Join(u.home, "blog", ".env")) // the first steps have none
		return fmt.Sprint(slices.Compact(strings.Fields(string(env))), u.docker("ps", "-aq"))
	}
	for _, step := range steps {
		if terminals[step.where] == nil {
			t.Fatalf("a block begins with %q, which names no machine", step.where)
		}
		for _, u := range terminals[step.where] {
			dir := u.dir
			u.enter(step)
			first := state(u)
			again := step
			if u.dir = dir; strings.Contains(step.script, "cluster init") {
				again.script = strings.TrimSpace(step.script) + " || [ $? = 7 ]\n" // it refuses to make a second cluster
			}
			if u.enter(again); state(u) != first {
				t.Errorf("repeating\n%schanges %s to %s", step.script, first, state(u))
			}
		}
	}
}

// TestGettingStarted types each step of the tutorial twice, on a public server and on a machine behind a NAT, and reboots
// both machines. It moves the blog's proxy to the server, and updates and reboots each machine. Then it replaces the
// server by each of the two guides, moves the database, and uninstalls Stellar.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	r, server, home := newGuideReader(t, standIns(t)...)
	terminals := map[string][]*terminal{"on the server": {server}, "at home": {home}, "on both machines": {home, server}}
	tut := readTutorial(t)
	answersAt := func(u *terminal, address string) {
		awaitBlog(u.node, strings.ReplaceAll(tut.visit.script, "192.0.2.1", address))
	}
	reboot := func() {
		server.powerOff()
		home.powerOff()
		for _, u := range []*terminal{home, server} {
			u.powerOnWithDocker(u == home)
			u.firewalls.sh("ufw --force enable")
		}
	}
	typeTwice(t, tut.untilVisit(), terminals)
	answersAt(server, "192.0.2.1")
	typeTwice(t, tut.addHTTPS, terminals)
	home.cli("trace", "proxy", "app:80")
	reboot()
	answersAt(server, "192.0.2.1")

	copyBlog := readGuide(t, composeGuide)[0]
	server.enter(copyBlog)
	typeSteps(t, readSection(t, composeGuide, "Split a running project"), terminals)
	answersAt(server, "192.0.2.1")
	server.cli("check", "--all-nodes")
	traceBlog(server, home)

	home.update(r.images, "docker")
	answersAt(server, "192.0.2.1")
	server.update(r.images, "stellar")
	answersAt(server, "192.0.2.1")
	reboot()
	answersAt(server, "192.0.2.1")

	install := []tutorialStep{tut.installDocker, copyBlog}
	second := r.replace(server, home, install)
	answersAt(second, "192.0.2.2")
	third := r.move(second, install)
	answersAt(third, "192.0.2.3")
	moveDatabase(home, third)
	answersAt(third, "192.0.2.3")

	removeBlog := tutorialStep{where: "on both machines", script: "stellar compose down\n"}
	typeTwice(t, []tutorialStep{removeBlog}, map[string][]*terminal{"on both machines": {home, third}})
	if left := third.docker("ps", "-aq") + home.docker("ps", "-aq"); left != "" {
		t.Errorf("down leaves the containers %s", left)
	}

	for _, u := range []*terminal{home, third} {
		u.enter(tutorialStep{script: "sudo stellar compose up -d\n"})
	}
	uninstall(home, third, third)
	answersAt(third, "192.0.2.3")
	if row := third.docker("exec", "blog-db-1", "cat", "/var/lib/mysql/row"); row != "post" {
		t.Errorf("without Stellar the database has %q", row)
	}
}

// TestSplitNewProject types the guide that splits a project at its first start. The reader has typed
// `docker compose up -d` on the server too early, and follows the guide's remedy.
func TestSplitNewProject(t *testing.T) {
	t.Parallel()
	_, server, home := newGuideReader(t, standIns(t)...)
	tut := readTutorial(t)
	typeSteps(t, tut.join, map[string][]*terminal{"on the server": {server}, "at home": {home}})
	home.enter(tutorialStep{script: strings.TrimSuffix(tut.startBlog.script, "docker compose up -d\n")})
	server.enter(readGuide(t, composeGuide)[0])

	steps := readSection(t, composeGuide, "Split a new project")
	home.enter(steps[0])
	server.enter(tutorialStep{script: "docker compose up -d\nstellar compose down app db\n"})
	server.enter(steps[1])
	if names := server.docker("ps", "-a", "--format", "{{.Names}}"); names != "blog-proxy-1" {
		t.Errorf("after the guide's remedy the server has %s", names)
	}
	awaitBlog(server.node, tut.visit.script)
}

// TestGettingStartedUndone types the tutorial's last steps, which must leave neither a container nor a forwarded port.
func TestGettingStartedUndone(t *testing.T) {
	t.Parallel()
	_, server, home := newGuideReader(t, standIns(t)...)
	tut := readTutorial(t)
	typeSteps(t, slices.Concat(tut.untilVisit(), tut.addHTTPS, tut.undo), map[string][]*terminal{"on the server": {server}, "at home": {home}, "on both machines": {home, server}})
	if left := home.docker("ps", "-aq"); left != "" {
		t.Errorf("the containers %s are left", left)
	}
	if ports := server.cli("port", "ls"); strings.Contains(ports, "/tcp") {
		t.Errorf("ports are left:\n%s", ports)
	}
}

// traceBlog traces from the split blog's proxy to the home machine. Behind ufw, trace finds nothing while the
// app runs. For a container that keeps crashing it names that cause alone, with a command that shows why.
func traceBlog(server, home *terminal) {
	server.cli("trace", "proxy", "app", "--probe")
	home.docker("run", "-d", "--name", "crashing", "--restart", "always", "--network", "blog_front", testx.BusyboxName, "sh", "-c", "echo no database; false")
	var fix string
	server.eventually("trace finds that the container does not run", func() error {
		got, err := server.trace("proxy", "crashing")
		if c := got.Cause; c == nil || c.Code != "endpoint" || c.Node != home.name || len(got.Further) > 0 {
			return errors.Join(err, errors.New(got.String()))
		}
		fix = got.Cause.Mend
		return nil
	})
	logs, _, _ := strings.Cut(fix, " shows why")
	home.enter(tutorialStep{script: logs + " | grep 'no database'\n"})
	home.docker("rm", "-f", "crashing")
}

// uninstall types the numbered steps of the guide for uninstalling. Each terminal is in a project's directory.
// keeper is the machine that keeps the project: home or server.
func uninstall(home, server, keeper *terminal) {
	const guide = "guides/uninstall.md"
	t, other := home.t, home
	if keeper == home {
		other = server
	}
	terminals := map[string][]*terminal{
		"on each machine": {home, server}, "on the server": {server},
		"on the machine that keeps the project": {keeper}, "on each machine that gives up the project": {other},
	}
	for _, step := range slices.Concat(readSection(t, guide, "2."), readSection(t, guide, "3."), readSection(t, guide, "4.")) {
		if step.script == "sudo apt purge stellar\n" {
			home.node.purge()
			server.node.purge()
			continue
		}
		typeSteps(t, []tutorialStep{step}, terminals)
	}
}

// replace backs the server up, loses it, and returns its replacement.
func (r *guideReader) replace(server, home *terminal, install []tutorialStep) *terminal {
	const guide = "guides/replace-server.md"
	typeSteps(server.t, readSection(server.t, guide, "Back up"), map[string][]*terminal{"on the server": {server}, "at home": {home}})
	server.powerOff()
	next := r.machine("second", 2)
	for _, step := range install {
		next.enter(step)
	}
	steps := readSection(server.t, guide, "If the server is lost")
	typeSteps(server.t, steps, map[string][]*terminal{"on the new server": {next}, "at home": {home}})
	next.node.awaitRestored()
	next.eventually("the lost proxy has left DNS", func() error {
		if out := next.cli("dns", "query", "proxy", "--network", "blog-front"); strings.Count(out, "10.79.") != 1 {
			return errors.New(out)
		}
		return nil
	})
	return next
}

// move returns the server to which the cluster has moved from the second one. The blog's app stands for the target
// of the guide's port. The reader overlooks the command that switches the port, so the old server's leave has to.
func (r *guideReader) move(old *terminal, install []tutorialStep) *terminal {
	steps := readSection(old.t, "guides/replace-server.md", "Move to a new server")
	confirm := strings.NewReplacer("192.0.2.1", "192.0.2.2", "git:22", "app:80", "agent reset", "agent reset --yes",
		"cluster leave", "cluster leave --yes 2>&1")
	for i := range steps {
		steps[i].script = confirm.Replace(steps[i].script)
	}
	next := r.machine("third", 3)
	next.trusts(old, "192.0.2.2")
	for _, step := range install {
		next.enter(step)
	}
	old.enter(tutorialStep{script: "sudo stellar port add 2222 app:80\n"})
	terminals, retire := map[string][]*terminal{"on the new server": {next}, "on the old server": {old}}, len(steps)-1
	typeSteps(old.t, steps[:retire], terminals)
	r.awaitApp(old, "192.0.2.2:2222")
	steps[retire].output = "…the forwarded port 2222/tcp to app:80 in network blog-front; port 2222/tcp of node " + next.name + " stays"
	typeSteps(old.t, steps[retire:], terminals)
	old.cutPower()
	r.awaitApp(next, "192.0.2.3:2222")
	next.cli("port", "rm", "2222")
	return next
}

// awaitApp waits until the blog's app answers a visitor from the internet at a forwarded port.
func (r *guideReader) awaitApp(server *terminal, address string) {
	server.t.Helper()
	server.eventually("the app answers at "+address, func() error {
		out, err := r.lan.Outside.Output("curl", "-fsS", "--noproxy", "*", "-m", "5", "http://"+address+"/")
		if err == nil && !strings.HasPrefix(out, "app db ") {
			return fmt.Errorf("the answer is %q", out)
		}
		return err
	})
}

// moveDatabase moves the database and a file in its volume to the third server.
func moveDatabase(home, server *terminal) {
	t, steps := home.t, readSection(home.t, composeGuide, "Move a service")
	steps[0].script = strings.ReplaceAll(steps[0].script, "192.0.2.1", "192.0.2.3")
	home.docker("exec", "blog-db-1", "sh", "-c", "echo post >/var/lib/mysql/row")
	typeSteps(t, steps, map[string][]*terminal{"at home": {home}, "on the server": {server}})
	if row, left := server.docker("exec", "blog-db-1", "cat", "/var/lib/mysql/row"), home.docker("ps", "-a", "--format", "{{.Names}}"); row != "post" || left != "blog-app-1" {
		t.Errorf("after the move the database has %q, and home has %s", row, left)
	}
}

// awaitBlog runs script on the internet until the answer has come through all three containers.
func awaitBlog(server *node, script string) {
	server.t.Helper()
	server.eventually("the blog answers", func() error {
		out, err := server.lab.lan.Outside.Output("env", "no_proxy=*", "timeout", "10", "sh", "-ec", script)
		if err == nil && !regexp.MustCompile(`^proxy app db [0-9a-f]{32}\n$`).MatchString(out) {
			return fmt.Errorf("the answer is %q", out)
		}
		return err
	})
}

// standIns are busybox under the names of the example's images. Each answers with its service,
// and with what the next one, which it takes from the example's settings, answers.
func standIns(t *testing.T) []testx.Image {
	t.Helper()
	relay := func(name, next string) string {
		return `mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho; echo ` + name + ` $(wget -qO- http://%s/)\n' ` + next + ` >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi`
	}
	var images []testx.Image
	for name, script := range map[string]string{
		"caddy:2":     relay("proxy", `"$5"`),
		"wordpress:6": relay("app", `"$WORDPRESS_DB_HOST"`),
		"mariadb:11":  `echo db "$MARIADB_PASSWORD" >/tmp/index.html`,
	} {
		img := testx.MustBusybox(t).WithLabels("docker.io/library/"+name, nil)
		program, _, _ := strings.Cut(name, ":")
		script = "#!/bin/sh\ntrap exit TERM\n" + script + "\nhttpd -f -h /tmp & wait\n"
		img.Files, img.Args = append(img.Files, testx.File{Path: "bin/" + program, Mode: 0o755, Data: []byte(script)}), []string{program}
		images = append(images, img)
	}
	return images
}
