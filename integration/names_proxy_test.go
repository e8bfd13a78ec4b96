//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// exampleOf returns the example of examples/replicas/README.md that has the given word.
func exampleOf(t *testing.T, word string) string {
	t.Helper()
	text, err := os.ReadFile("../examples/replicas/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(string(text), "\n```") {
		if i%2 == 1 && strings.Contains(part, word) {
			_, part, _ = strings.Cut(part, "\n") // behind the language
			return part
		}
	}
	t.Fatalf("examples/replicas/README.md has no example with %q", word)
	return ""
}

// TestCaddyRecipe: with the lines of examples/replicas/README.md, Caddy follows the replicas of a service. Package
// dns/server tests the recipe for HAProxy.
func TestCaddyRecipe(t *testing.T) {
	t.Parallel()
	need.Programs(t, "caddy")
	n := startNode(t, nodeOptions{})
	n.start("proxy")
	pid := n.pidOf("proxy")
	resolvConf, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/etc/resolv.conf", pid))
	if err != nil {
		t.Fatal(err)
	}
	// This machine's Caddy runs with the container's network and resolv.conf.
	caddyfile := writeConfig(t, "{\n  admin off\n}\nhttp://127.0.0.1:8000 {\n"+exampleOf(t, "dynamic srv")+"\n}")
	n.background(n.host, "nsenter", slices.Concat(
		[]string{fmt.Sprintf("--net=/proc/%d/ns/net", pid)},
		withResolvConf(writeConfig(t, string(resolvConf))),
		[]string{"env", "HOME=" + t.TempDir(), "caddy", "run", "--adapter", "caddyfile", "--config", caddyfile},
	)...)

	addReplica := func(id string) {
		script := "echo " + id + " >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"
		n.runContainer(testx.Run{ID: id, Labels: networked("service", "web", "ready", "tcp:8080"), Args: []string{"/bin/sh", "-c", script}})
	}
	awaitAnswers := func(want ...string) {
		n.eventually(fmt.Sprint("exactly the replicas ", want, " answer"), func() error {
			out, err := n.exec("proxy", "sh", "-c", "for i in 1 2 3 4 5 6 7 8; do wget -qO- http://127.0.0.1:8000/ || echo failed; done")
			return errors.Join(err, sameNames(slices.Compact(slices.Sorted(strings.FieldsSeq(out))), want...))
		})
	}
	addReplica("first")
	addReplica("second")
	awaitAnswers("first", "second")
	addReplica("third")
	n.removeContainers("first")
	awaitAnswers("second", "third")
}
