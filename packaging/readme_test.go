//go:build release

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

// readmeCommands are the README's commands from the checkout to a container with an address, as
// they are typed: the block that builds the package, and the block for ctr.
func readmeCommands(t testing.TB) []string {
	t.Helper()
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	for _, start := range []string{"build the package in a clone", "start a container with the label"} {
		_, section, _ := strings.Cut(string(text), start)
		_, rest, _ := strings.Cut(section, "\n```\n")
		block, _, found := strings.Cut(rest, "\n```\n")
		if !found {
			t.Fatalf("README.md has no commands after %q", start)
		}
		for line := range strings.Lines(block) {
			if !strings.HasPrefix(line, "#") {
				commands = append(commands, strings.TrimSpace(line))
			}
		}
	}
	if len(commands) != 5 {
		t.Errorf("README.md needs other than five commands from the checkout to an address: %q", commands)
	}
	return commands
}

// follow types the README's commands on a machine that has a checkout, Go with the
// modules, containerd and a registry, and nothing else of this project. It returns
// what the last of them started, with its address, and the time until then.
func (b *bed) follow(commands []string) (container, addr, ready string, took time.Duration) {
	b.t.Helper()
	checkout := b.checkout()
	start := time.Now()
	for _, command := range commands {
		before := time.Now()
		// An operator who is root already, where there is no sudo.
		script := `type sudo >/dev/null 2>&1 || sudo() { "$@"; }; cd "$0"; ` + command
		b.run("env", "-u", "MAKEFLAGS", "-u", "MAKELEVEL", "-u", "MAKEOVERRIDES", "-u", "MFLAGS", "-u", "VERSION", "-u", "GOFLAGS", "bash", "-c", script, checkout)
		b.t.Logf("%6.2fs  %s", time.Since(before).Seconds(), command)
	}
	last := strings.Fields(commands[len(commands)-1])
	container = last[len(last)-1]
	addr, ready = b.await(container)
	took = time.Since(start)
	b.t.Logf("%6.2fs  all of it, with a container at %s (%s)", took.Seconds(), addr, ready)
	return container, addr, ready, took
}

// BenchmarkInstall measures the README's commands, from the checkout to a container
// with an address.
func BenchmarkInstall(b *testing.B) {
	machine := boot(b)
	machine.registry()
	_, _, _, took := machine.follow(readmeCommands(b))
	bench.Time(b, "from the checkout to an address", took)
}

// checkout copies this one's files into the bed, where git knows nothing of them.
func (b *bed) checkout() string {
	b.t.Helper()
	const dir = "/var/lib/stellar-bed/checkout"
	if err := os.MkdirAll(b.path(dir), 0o755); err != nil {
		b.t.Fatal(err)
	}
	list := exec.Command("bash", "-o", "pipefail", "-c", `git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read -c | tar -x -C "$0"`, b.path(dir))
	list.Dir = ".."
	if out, err := list.CombinedOutput(); err != nil {
		b.t.Fatalf("copy the checkout: %v: %s", err, out)
	}
	if _, err := os.Stat(b.path(filepath.Join(dir, "Makefile"))); err != nil {
		b.t.Fatal(err)
	}
	return dir
}
