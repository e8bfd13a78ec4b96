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

// blogExample holds the steps of examples/blog/README.md.
type blogExample struct {
	installDocker, start tutorialStep
	publish              []tutorialStep // These steps connect the network, and forward port 80.
	visit                tutorialStep
	addHTTPS, undo       []tutorialStep
}

func readBlogExample(t *testing.T) blogExample {
	t.Helper()
	publish := readSteps(t, blogReadme, "Publish the blog", 3)
	return blogExample{
		installDocker: readSteps(t, blogReadme, "Prepare the machines", 1)[0],
		start:         readSteps(t, blogReadme, "Start the blog", 1)[0],
		publish:       publish[:2],
		visit:         publish[2],
		addHTTPS:      readSection(t, blogReadme, "Add HTTPS"),
		undo:          readSection(t, blogReadme, "Undo it"),
	}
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

// TestComposeGuide types each step of the example blog twice, on a public server and on a machine behind a NAT, and reboots
// both machines. It moves the blog's proxy to the server, and updates and reboots each machine. Then it replaces a lost
// server, moves to a new server, moves the database, and uninstalls Stellar.
func TestComposeGuide(t *testing.T) {
	t.Parallel()
	r, server, home := newGuideReader(t, standIns(t)...)
	terminals := map[string][]*terminal{"on the server": {server}, "at home": {home}, "on both machines": {home, server}}
	blog := readBlogExample(t)
	answersAt := func(u *terminal, address string) {
		awaitBlog(u.node, strings.ReplaceAll(blog.visit.script, "192.0.2.1", address))
	}
	reboot := func() {
		server.powerOff()
		home.powerOff()
		for _, u := range []*terminal{home, server} {
			u.powerOnWithDocker(u == home)
			u.firewalls.sh("ufw --force enable")
		}
	}
	typeTwice(t, slices.Concat([]tutorialStep{blog.installDocker}, joinSteps(t), []tutorialStep{blog.start}, blog.publish), terminals)
	answersAt(server, "192.0.2.1")
	typeTwice(t, blog.addHTTPS, terminals)
	home.cli("trace", "proxy", "app:80")
	reboot()
	answersAt(server, "192.0.2.1")

	split := readSteps(t, composeGuide, "Split a project", 3)
	makeDirectory, removeProxy, startProxy := split[0], split[1], split[2]
	server.enter(makeDirectory)
	home.enter(removeProxy)
	server.types("stellar port rm 80", "stellar port rm 443")
	server.enter(startProxy)
	answersAt(server, "192.0.2.1")
	server.cli("check", "--all-nodes")
	traceBlog(server, home)

	home.update(r.images, "docker")
	answersAt(server, "192.0.2.1")
	server.update(r.images, "stellar")
	answersAt(server, "192.0.2.1")
	reboot()
	answersAt(server, "192.0.2.1")

	copyProject := tutorialStep{script: "cp " + home.home + "/blog/{compose.yaml,.env} .\n"}
	install := []tutorialStep{blog.installDocker, makeDirectory, copyProject}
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

// uninstall types the steps that remove Stellar from all machines. Each terminal is in a project's directory.
// keeper is the machine that keeps the project: home or server.
func uninstall(home, server, keeper *terminal) {
	t, other := home.t, home
	if keeper == home {
		other = server
	}
	terminals := map[string][]*terminal{
		"on each machine": {home, server}, "on the server": {server},
		"on the machine that keeps the project": {keeper}, "on each machine that gives up the project": {other},
	}
	for _, step := range readSection(t, "installation.md", "Uninstall") {
		if step.script == "sudo apt purge stellar\n" {
			home.node.purge()
			server.node.purge()
			continue
		}
		typeSteps(t, []tutorialStep{step}, terminals)
	}
}

// joinProxy starts the blog's proxy on a new server. The guides ask for that in words.
const joinProxy = "stellar compose up -d --join proxy"

// backupSteps returns the steps that make a backup and fetch it. The section's last block is a file for cron.
func backupSteps(t testing.TB) []tutorialStep {
	t.Helper()
	return readSteps(t, clusterGuide, "Back up", 3)[:2]
}

// replace backs the server up, loses it, and returns its replacement.
func (r *guideReader) replace(server, home *terminal, install []tutorialStep) *terminal {
	typeSteps(server.t, backupSteps(server.t), map[string][]*terminal{"on the server": {server}, "at home": {home}})
	server.powerOff()
	next := r.machine("second", 2)
	for _, step := range install {
		next.enter(step)
	}
	steps := readSection(server.t, clusterGuide, "Replace a lost server")
	typeSteps(server.t, steps, map[string][]*terminal{"on the new server": {next}, "at home": {home}})
	next.types(joinProxy)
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
	steps := readSteps(old.t, clusterGuide, "Move to a new server", 3)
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
	join, addPort, retire := steps[0], steps[1], steps[2]
	next.enter(join)
	next.types(joinProxy)
	next.enter(addPort)
	r.awaitApp(old, "192.0.2.2:2222")
	retire.output = "…the forwarded port 2222/tcp to app:80 in network blog-front; port 2222/tcp of node " + next.name + " stays"
	old.enter(retire)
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

// moveDatabase moves the database to the third server. A private file in its volume must keep its owner and its mode, and
// compose must accept the volume as its own. A second copy must change nothing.
func moveDatabase(home, server *terminal) {
	t, steps := home.t, readSteps(home.t, composeGuide, "Move a service", 2)
	send, receive := steps[0], steps[1]
	send.script = strings.ReplaceAll(send.script, "192.0.2.1", "192.0.2.3")
	inVolume := func(u *terminal, script string) string {
		return u.docker("exec", "-w", "/var/lib/mysql", "blog-db-1", "sh", "-ec", script)
	}
	inVolume(home, "echo post >row; chown 1234 row; chmod 600 row; echo old >state")

	home.enter(send)
	if r := server.try(receive); r.code != 0 || regexp.MustCompile(`(?i)volume.*already exists`).MatchString(r.String()) {
		t.Fatalf("%s%v", receive.script, r)
	}
	if row := inVolume(server, "echo $(cat row) $(stat -c '%u %a' row)"); row != "post 1234 600" {
		t.Errorf("after the move the file's content, owner and mode are %q", row)
	}
	if left := home.docker("ps", "-a", "--format", "{{.Names}}"); left != "blog-app-1" {
		t.Errorf("after the move home has %s", left)
	}

	inVolume(server, "echo newer >state")
	send.script = strings.TrimPrefix(send.script, "stellar compose down db\n")
	home.enter(send)
	server.enter(receive)
	if state := inVolume(server, "cat state"); state != "newer" {
		t.Errorf("a second copy has replaced the server's data with %q", state)
	}
	home.docker("volume", "rm", "blog_database")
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
