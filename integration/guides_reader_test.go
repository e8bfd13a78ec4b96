package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/sshd"
)

// tutorialPrograms returns a directory with stellar, a sudo for root, and an apt that accepts only the
// packages of the tests' Docker. docker.io brings docker-cli. Its scp copies between the directories of homes,
// which are named by address.
func tutorialPrograms(t *testing.T, homes string) string {
	t.Helper()
	dir := t.TempDir()
	apt := fmt.Sprintf("#!/bin/sh\n[ \"$*\" = \"install $(sed 's/^[a-z]* //; s/ docker-cli//' %q)\" ]\n", testx.Unpacked(t, "docker")+"/../packages")
	scp := fmt.Sprintf("#!/bin/sh\nexec cp $(echo \"$*\" | sed -E 's|admin@([0-9.]+):|%s/\\1/|')\n", homes)
	if err := errors.Join(
		os.Symlink(binary, filepath.Join(dir, "stellar")),
		os.WriteFile(filepath.Join(dir, "sudo"), []byte("#!/bin/sh\nexec \"$@\"\n"), 0o755),
		os.WriteFile(filepath.Join(dir, "apt"), []byte(apt), 0o755),
		os.WriteFile(filepath.Join(dir, "scp"), []byte(scp), 0o755),
	); err != nil {
		t.Fatal(err)
	}
	return dir
}

// terminal is a user's shell on a machine. It keeps its working directory from step to step.
type terminal struct {
	*node
	firewalls       *firewalls
	sshd            *sshd.Server // It is nil until another terminal trusts this machine.
	home, dir, path string
}

// newTerminal starts in the checkout, on a machine whose ufw admits only SSH.
func newTerminal(m *node, home, path string) *terminal {
	m.t.Helper()
	f, own := m.installFirewalls(), m.t.TempDir()
	ufw := "#!/bin/sh\nexec nsenter " + strings.Join(f.enter("/usr/sbin/ufw"), " ") + " \"$@\"\n"
	checkout, err := filepath.Abs("..")
	if err := errors.Join(err, os.Mkdir(home, 0o700), os.WriteFile(filepath.Join(own, "ufw"), []byte(ufw), 0o755)); err != nil {
		m.t.Fatal(err)
	}
	f.sh("ufw allow 22/tcp; ufw --force enable")
	return &terminal{node: m, firewalls: f, home: home, dir: checkout, path: own + ":" + path}
}

// try types a step, answers yes to its questions, and returns how it has ended.
func (u *terminal) try(step tutorialStep) composeResult {
	cmd := u.command(u.dir, "bash", "-e", "-o", "pipefail", "-c", step.script+"pwd >~/.dir")
	cmd.Env = append(cmd.Env, "HOME="+u.home, "PATH="+u.path, "SUDO_UID=") // the tests may run under sudo
	return u.outputAgreeing(cmd)
}

func (u *terminal) enter(step tutorialStep) {
	u.t.Helper()
	r := u.try(step)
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

// guideReader has the machines of the guides: with real Docker, ufw and sshd, and running agents in
// place of the package, which the tests of packaging install.
type guideReader struct {
	*lab
	images          []testx.Image
	homes, programs string
	site            *lanSite // of the machine at home
}

// newGuideReader starts the two machines of the guides. Each machine's Docker has busybox and the given images.
func newGuideReader(t *testing.T, images ...testx.Image) (r *guideReader, server, home *terminal) {
	t.Helper()
	need.Programs(t, "curl", "openssl")
	r = &guideReader{lab: newLab(t), images: images, homes: t.TempDir()}
	r.programs = tutorialPrograms(t, r.homes)
	server, home = r.machine("server", 1), r.machine("home", 0)
	home.trusts(server, "192.0.2.1")
	return r, server, home
}

// machine starts one with a public address, or at home if that is 0.
func (r *guideReader) machine(name string, public int) *terminal {
	return r.startMachine(name, fmt.Sprint("192.0.2.", public), debianDocker, func(m *node) *node {
		if public == 0 {
			r.site = r.newSite(10)
			return m.atSite(r.site, 12)
		}
		return m.atPublic(public)
	})
}

// startMachine starts a machine with the given packages of Docker, and an agent that has no cluster. The reader's scp
// finds the user's home directory by the address.
func (r *guideReader) startMachine(name, address, docker string, place func(*node) *node) *terminal {
	m := place(r.newNode(nodeOptions{docker: docker, images: r.images}))
	m.name = name
	m.startAgent()
	return newTerminal(m, filepath.Join(r.homes, address), r.programs+":"+strings.TrimPrefix(m.daemon.env()[0], "PATH="))
}

// trusts lets u log in at a server by SSH. The first call for a server starts its sshd at the address.
func (u *terminal) trusts(server *terminal, address string) {
	if server.sshd == nil {
		server.sshd = server.node.startSSHD(address + ":22")
	}
	u.path = server.sshd.Dir + ":" + u.path
}

// typeSteps types each step on the machines that it names.
func typeSteps(t testing.TB, steps []tutorialStep, terminals map[string][]*terminal) {
	t.Helper()
	for _, step := range steps {
		if terminals[step.where] == nil {
			t.Fatalf("a block begins with %q, which names no machine", step.where)
		}
		for _, u := range terminals[step.where] {
			u.enter(step)
		}
	}
}

// saveProject writes compose.yaml in a directory of the user's home.
func (u *terminal) saveProject(name, text string) {
	u.t.Helper()
	dir := filepath.Join(u.home, name)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o644)); err != nil {
		u.t.Fatal(err)
	}
}

// addToProject adds the settings of a YAML excerpt to a project's compose file, as a reader of the guide does in an editor.
func (u *terminal) addToProject(name, excerpt string) {
	u.t.Helper()
	u.addToFile(filepath.Join(name, "compose.yaml"), excerpt)
}

// addToFile merges a YAML excerpt into a file, whose path is relative to the user's home.
func (u *terminal) addToFile(path, excerpt string) {
	u.t.Helper()
	var file, addition yaml.Node
	path = filepath.Join(u.home, path)
	text, err := os.ReadFile(path)
	if err := errors.Join(err, yaml.Unmarshal(text, &file), yaml.Unmarshal([]byte(excerpt), &addition)); err != nil {
		u.t.Fatal(err)
	}
	mergeYAML(file.Content[0], addition.Content[0])
	if text, err = yaml.Marshal(&file); err != nil {
		u.t.Fatal(err)
	}
	if err := os.WriteFile(path, text, 0o644); err != nil {
		u.t.Fatal(err)
	}
}

// mergeYAML merges mappings by key, appends to sequences, and replaces scalars.
func mergeYAML(into, from *yaml.Node) {
	switch from.Kind {
	case yaml.MappingNode:
		values := map[string]*yaml.Node{}
		for i := 0; i < len(into.Content); i += 2 {
			values[into.Content[i].Value] = into.Content[i+1]
		}
		for i := 0; i < len(from.Content); i += 2 {
			key, value := from.Content[i], from.Content[i+1]
			if existing, ok := values[key.Value]; ok {
				mergeYAML(existing, value)
			} else {
				into.Content = append(into.Content, key, value)
			}
		}
	case yaml.SequenceNode:
		into.Content = append(into.Content, from.Content...)
	default:
		*into = *from
	}
}

func writeEngineFile(t testing.TB, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}
