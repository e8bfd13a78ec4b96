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
	"stellar.io/stellar/internal/testx/need"
)

// tutorialStep is a block of commands in docs/getting-started.md.
type tutorialStep struct {
	where  string // the comment in its first line
	script string
	output string // the block of type text that follows it, if any
}

func readTutorial(t *testing.T) (steps []tutorialStep) {
	t.Helper()
	page, err := os.ReadFile("../docs/getting-started.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(string(page), -1) {
		if m[1] == "text" && len(steps) > 0 {
			steps[len(steps)-1].output = m[2]
			continue
		}
		where, script, _ := strings.Cut(m[2], "\n")
		steps = append(steps, tutorialStep{where: strings.TrimPrefix(where, "# "), script: script})
	}
	return steps
}

// showsOutput reports whether out has each line of want. Spacing does not count, and … stands for any text.
func showsOutput(out, want string) bool {
	for line := range strings.Lines(want) {
		pattern := strings.ReplaceAll(strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +"), "…", ".*")
		if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(out) {
			return false
		}
	}
	return true
}

// tutorialPrograms returns a directory with stellar, a sudo for root, and an apt that accepts only the
// packages of the tests' Docker. docker.io brings docker-cli.
func tutorialPrograms(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	apt := fmt.Sprintf("#!/bin/sh\n[ \"$*\" = \"install $(sed 's/^[a-z]* //; s/ docker-cli//' %q)\" ]\n", testx.Unpacked(t, "docker")+"/../packages")
	if err := errors.Join(
		os.Symlink(binary, filepath.Join(dir, "stellar")),
		os.WriteFile(filepath.Join(dir, "sudo"), []byte("#!/bin/sh\nexec \"$@\"\n"), 0o755),
		os.WriteFile(filepath.Join(dir, "apt"), []byte(apt), 0o755),
	); err != nil {
		t.Fatal(err)
	}
	return dir
}

// terminal is a user's shell on a machine. It keeps its working directory from step to step.
type terminal struct {
	*dockerBed
	home, dir, path string
}

// newTerminal starts in the checkout.
func newTerminal(m *dockerBed, path string) *terminal {
	m.t.Helper()
	checkout, err := filepath.Abs("..")
	if err != nil {
		m.t.Fatal(err)
	}
	return &terminal{dockerBed: m, home: m.t.TempDir(), dir: checkout, path: path}
}

func (u *terminal) enter(step tutorialStep) {
	u.t.Helper()
	cmd := u.command(u.dir, "bash", "-e", "-o", "pipefail", "-c", step.script+"pwd >~/.dir")
	cmd.Env = append(cmd.Env, "HOME="+u.home, "PATH="+u.path, "SUDO_UID=") // the tests may run under sudo
	r := u.output(cmd)
	u.t.Logf("%s$ %s%v", u.name, step.script, r)
	if r.code != 0 {
		u.t.Fatalf("the step failed\n%s", u.tail())
	}
	if !showsOutput(r.stdout, step.output) {
		u.t.Errorf("the page shows\n%s", step.output)
	}
	dir, err := os.ReadFile(filepath.Join(u.home, ".dir"))
	if err != nil {
		u.t.Fatal(err)
	}
	u.dir = strings.TrimSpace(string(dir))
}

// update gives the images new versions, as a pull would, and expects `up` to replace every container.
func (u *terminal) update(images []testx.Image, services string) {
	u.t.Helper()
	before := strings.Fields(u.docker("ps", "-q"))
	for _, img := range images {
		u.daemon.load(img.WithLabels(img.Name, map[string]string{"version": "next"}))
	}
	u.enter(tutorialStep{script: "sudo stellar compose up -d " + services + "\n"})
	after := strings.Fields(u.docker("ps", "-q"))
	if len(after) != len(before) || slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) }) {
		u.t.Errorf("the containers were %v, and after the update are %v", before, after)
	}
}

// TestGettingStarted types the tutorial on a public server and on a machine behind a NAT, with real
// Docker and sshd, through an update and a reboot of each. Running agents stand in for the package, whose two commands TestInstall types.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	need.Programs(t, "curl", "openssl")
	in, images := newInternet(t), standIns(t)
	server := in.newDockerBed(nodeOptions{images: images}, func(m *machine) *machine { return m.atPublic(1) })
	home := in.newDockerBed(nodeOptions{images: images}, func(m *machine) *machine { return m.atSite(in.newSite(10), 12) })
	server.name, home.name = "server", "home"
	server.startAgent()
	home.startAgent()
	path := tutorialPrograms(t) + ":" + strings.TrimPrefix(server.daemon.env()[0], "PATH=")
	ssh := server.machine.startSSHD("192.0.2.1:22")
	atServer, atHome := newTerminal(server, path), newTerminal(home, ssh.Dir+":"+path)
	terminals := map[string][]*terminal{"on the server": {atServer}, "at home": {atHome}, "on both machines": {atHome, atServer}}

	steps, visit := readTutorial(t), ""
	if !strings.HasPrefix(steps[0].script, "make deb\n") {
		t.Fatalf("the first step does not install the package:\n%s", steps[0].script)
	}
	for _, step := range steps[1:] {
		switch {
		case step.where == "anywhere":
			visit = step.script
			awaitBlog(server.machine, visit)
		case strings.Contains(step.script, "compose down"): // the page says before it that reboots need no command
			atHome.update(images, "app")
			awaitBlog(server.machine, visit)
			atServer.update(images, "--no-deps proxy")
			awaitBlog(server.machine, visit)
			server.powerOff()
			home.powerOff()
			home.powerOn(true)
			server.powerOn(false)
			awaitBlog(server.machine, visit)
		case terminals[step.where] == nil:
			t.Fatalf("a block begins with %q, which names no machine", step.where)
		}
		for _, u := range terminals[step.where] {
			u.enter(step)
		}
	}

	if visit == "" {
		t.Error("no step visits the blog")
	}
	server.cli("raft", "snapshot", "inspect", filepath.Join(atServer.home, "stellar.backup"))
	if left := server.docker("ps", "-aq") + home.docker("ps", "-aq"); left != "" {
		t.Errorf("the last step leaves the containers %s", left)
	}
}

// awaitBlog runs script on the internet until the answer has come through all three containers.
func awaitBlog(server *machine, script string) {
	server.t.Helper()
	server.eventually("the blog answers", func() error {
		out, err := server.internet.lan.Outside.Output("env", "no_proxy=*", "timeout", "10", "sh", "-ec", script)
		if err == nil && !regexp.MustCompile(`^proxy app db [0-9a-f]{32}\n$`).MatchString(out) {
			return fmt.Errorf("the answer is %q", out)
		}
		return err
	})
}
