//go:build release

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// tokenCommands returns the two blocks below "With a token" in docs/cluster.md, as typed:
// the commands that create a token, and those that join.
func tokenCommands(t *testing.T) (token, join []string) {
	t.Helper()
	_, section, _ := strings.Cut(readPage(t, "cluster.md"), "\n### With a token\n")
	section, _, _ = strings.Cut(section, "\n##")
	steps := parseSteps(t, section)
	if len(steps) != 2 {
		t.Fatalf("docs/cluster.md lacks two blocks of commands below \"With a token\":\n%s", section)
	}
	return slices.Collect(strings.Lines(steps[0].script)), slices.Collect(strings.Lines(steps[1].script))
}

// TestMoreMachines joins two machines with the commands of docs/cluster.md.
func TestMoreMachines(t *testing.T) {
	t.Parallel()
	need.Root(t)
	programs := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(filepath.Join(programs, "sudo"), []byte("#!/bin/sh\nexec \"$@\"\n"), 0o755))
	must(os.Symlink(binary, filepath.Join(programs, "stellar")))

	lan := testx.NewLAN(t, 3)
	nodes := make([]*node, 3)
	homes := make([]string, 3)
	for i := range nodes {
		nodes[i], homes[i] = newNode(t, lan, i, nodeOptions{}), t.TempDir()
		nodes[i].startAgent()
	}
	types := func(i int, command string) string {
		t.Helper()
		cmd := exec.Command("bash", "-e", "-c", command)
		cmd.Dir = homes[i]
		cmd.Env = append(os.Environ(), raceOptions, "PATH="+programs+":"+os.Getenv("PATH"),
			"STELLAR_ADDRESS=unix://"+filepath.Join(nodes[i].dir, "run", "stellar.sock"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s# %s\n%v\n%s\n%s", nodes[i].name, command, err, out, nodes[i].tail())
		}
		return string(out)
	}

	token, join := tokenCommands(t)
	look := []string{"sudo stellar node ls", "sudo stellar route ls", "sudo stellar endpoint ls"}
	types(0, "sudo stellar cluster init")
	nodes[0].trustSwitch() // The LAN has public addresses, and no WireGuard.
	for i, n := range nodes[1:] {
		for _, command := range token {
			types(0, command)
		}
		must(os.Rename(filepath.Join(homes[0], "token"), filepath.Join(homes[i+1], "token")))
		for _, command := range join {
			types(i+1, command)
		}
		if _, err := os.Stat(filepath.Join(homes[i+1], "token")); !os.IsNotExist(err) {
			t.Errorf("the token is still there: %v", err)
		}
		id := "web-" + n.name
		n.runContainer(testx.Run{ID: id, Labels: networked()})
		types(i+1, "sudo stellar wait endpoint "+id)
	}

	shows := func(i int, want ...string) error {
		var out strings.Builder
		for _, command := range look {
			out.WriteString(types(i, command))
		}
		for _, w := range want {
			if !strings.Contains(out.String(), w) {
				return fmt.Errorf("no %q in\n%s", w, out.String())
			}
		}
		return nil
	}
	for i, own := range [][]string{{"192.0.2.2"}, {"web-b", "192.0.2.1"}, {"web-c", "192.0.2.1"}} {
		nodes[i].eventually("the commands show it", func() error {
			return shows(i, append(own, "10.64.0.0/22", "10.64.4.0/22", "10.64.8.0/22")...)
		})
	}
	nodes[1].reaches("web-b", nodes[2].endpoints()["default/web-c"].Address)
}
