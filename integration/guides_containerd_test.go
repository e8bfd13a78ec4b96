//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const (
	lanGuide    = "lan.md"
	welcomePage = "Welcome to nginx!"
)

// ctrWithoutRegistry is the reader's ctr. Its arguments are the real program, containerd's socket, and a cgroup. In place
// of a pull, it checks that the test has imported the image. It gives each container a cgroup of its own, because the
// machines share one kernel.
const ctrWithoutRegistry = `#!/bin/sh
ctr() { %q --address %q "$@"; }
case "$1 $2" in
"image pull") ctr image ls -q | grep -qxF "$3" ;;
run\ *) shift; ctr run --cgroup %q/guide-$$ "$@" ;;
*) exec %[1]q --address %[2]q "$@" ;;
esac
`

// lanReader has three machines on one LAN. Each has containerd, ctr, nerdctl and ufw, and a running agent in place of the
// package, which the tests of packaging install.
type lanReader struct {
	t       *testing.T
	a, b, c *terminal
}

// newLANReader imports nginx and the given images on each machine.
func newLANReader(t *testing.T, images ...testx.Image) *lanReader {
	t.Helper()
	nginx := programImage(t, "docker.io/library/nginx:alpine", "nginx", "-e", "stderr", "-c", "/etc/nginx.conf")
	nginx = withFile(withFile(nginx, "etc/nginx.conf", nginxMain), "etc/site.conf", "server { listen 80; return 200 '"+welcomePage+"\\n'; }")
	in, homes := newLab(t), t.TempDir()
	site, programs := in.newSite(10), tutorialPrograms(t, homes)
	start := func(host int) *terminal {
		m := in.newNode(nodeOptions{nerdctl: true, images: append([]testx.Image{nginx}, images...)}).atSite(site, host)
		m.startAgent()
		own := t.TempDir()
		ctr := fmt.Sprintf(ctrWithoutRegistry, m.containerd.CtrPath(), m.containerd.Address, m.containerd.Cgroup())
		if err := os.WriteFile(filepath.Join(own, "ctr"), []byte(ctr), 0o755); err != nil {
			t.Fatal(err)
		}
		path := strings.Join([]string{own, programs, filepath.Dir(m.nerdctl), os.Getenv("PATH"), "/usr/sbin", "/sbin"}, ":")
		return newTerminal(m, filepath.Join(homes, m.name), path)
	}
	r := &lanReader{t: t, a: start(11), b: start(12), c: start(13)}
	r.b.trusts(r.a, "192.168.1.11")
	r.c.trusts(r.a, "192.168.1.11")
	return r
}

// follow types each step once on the machines that it names. A step with wget must print nginx's page. A step for which
// the page shows an output only looks at the cluster, so the reader repeats that step until the output appears.
func (r *lanReader) follow(steps ...tutorialStep) {
	r.t.Helper()
	terminals := map[string][]*terminal{
		"on a": {r.a}, "on b": {r.b}, "on c": {r.c}, "on b and c": {r.b, r.c}, "on all three machines": {r.a, r.b, r.c},
	}
	for _, step := range steps {
		if step.output != "" && len(terminals[step.where]) == 1 {
			terminals[step.where][0].repeatUntilShown(step)
			continue
		}
		if strings.Contains(step.script, " wget ") {
			step.output = welcomePage
		}
		typeSteps(r.t, []tutorialStep{step}, terminals)
	}
}

// repeatUntilShown repeats a step until it succeeds and prints the output that the page shows.
func (u *terminal) repeatUntilShown(step tutorialStep) {
	u.t.Helper()
	u.eventually(step.script, func() error {
		result := u.try(step)
		if result.code != 0 || !showsOutput(result.stdout, step.output) {
			return errors.New(result.String() + "the page shows\n" + step.output)
		}
		u.t.Logf("%s$ %s%v", u.name, step.script, result)
		return nil
	})
}

// TestContainerdGuide types the guide for three machines, with the real nginx. The leader loses its power in step 4.
func TestContainerdGuide(t *testing.T) {
	t.Parallel()
	r := newLANReader(t)
	section := func(title string) []tutorialStep { return readSection(t, lanGuide, title) }
	setUp := slices.Concat(section("1. Install"), section("2. Form"), section("3. Start"))
	loss, recovery := section("4. Lose"), section("5. Bring")
	if all := readGuide(t, lanGuide); len(setUp)+len(loss)+len(recovery) != len(all) {
		t.Fatalf("the test does not know all steps of the guide: %+v", all)
	}

	r.follow(setUp...)
	before := r.a.await("web", "attached").Address

	r.a.cutPower()
	if err := r.a.containerd.KillTask("default", "web"); err != nil {
		t.Fatal(err)
	}
	r.follow(loss...)

	r.a.restorePower()
	r.a.firewalls.sh("ufw --force enable")
	r.follow(recovery...)
	if after := r.a.await("web", "attached").Address; after != before {
		t.Errorf("web has the address %s, and had %s", after, before)
	}
	for _, u := range []*terminal{r.a, r.b, r.c} {
		for _, finding := range u.checkReport().Items {
			if finding.Code != "dns-upstream" { // The machines really have no resolver for public names.
				t.Errorf("check on %s finds %+v", u.name, finding)
			}
		}
	}
}

// TestReadmeLAN types the README's example for three machines. The tests of packaging cover its first step.
func TestReadmeLAN(t *testing.T) {
	t.Parallel()
	r := newLANReader(t)
	r.follow(tutorialStep{where: "on all three machines", script: "sudo ufw allow 9640\n"}) // The README asks for this in words.
	r.follow(readSection(t, "../README.md", "Three machines on a LAN")[1:]...)
	r.follow(tutorialStep{where: "on c", script: "sudo stellar ps -A\n", output: "web default … a attached …\n"})
}
