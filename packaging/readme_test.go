//go:build release

package packaging

import (
	"os"
	"strings"
	"testing"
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
// what the last of them started, with its address.
func (b *bed) follow(commands []string) (container, addr, ready string) {
	b.t.Helper()
	const checkout = "/var/lib/stellar-bed/checkout"
	copyCheckout(b.t, b.path(checkout))
	nfpm, err := run(".", nil, "./nfpm.sh") // A bed has no network to fetch it from.
	if err != nil {
		b.t.Fatal(err)
	}
	b.env = append(b.env, "NFPM="+b.put(nfpm))
	for _, command := range commands {
		// An operator who is root already, where there is no sudo.
		script := `type sudo >/dev/null 2>&1 || sudo() { "$@"; }; cd "$0"; ` + command
		b.run("env", "-u", "MAKEFLAGS", "-u", "MAKELEVEL", "-u", "MAKEOVERRIDES", "-u", "MFLAGS", "-u", "VERSION", "-u", "GOFLAGS", "bash", "-c", script, checkout)
	}
	last := strings.Fields(commands[len(commands)-1])
	container = last[len(last)-1]
	addr, ready = b.await(container)
	return container, addr, ready
}
