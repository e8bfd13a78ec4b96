package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestLinkerDropsUnusedMethods checks that nothing in the program looks up a method by a computed
// name, as text/template does. One such call makes the linker keep every exported method, which
// enlarges the program by a fifth and with it the agent's resident memory.
func TestLinkerDropsUnusedMethods(t *testing.T) {
	need.Checkout(t)
	out := linkerCallGraph(t, module+"/cmd/stellar")
	// Each line is one edge, "caller -> callee", in the order in which the linker found them.
	if !strings.Contains(out, " -> main.main\n") {
		t.Fatal("the linker printed no call graph")
	}
	for edge := range strings.Lines(out) {
		if strings.Contains(edge, "<ReflectMethod>") {
			t.Fatalf("a function looks up methods by reflection; `-ldflags=-dumpdep` shows who calls it:\n%s", edge)
		}
	}
}

// linkerCallGraph links a program with -dumpdep and returns the linker's output. It runs the linker
// itself: `go build` would cache that output, and print it whenever the program is up to date.
func linkerCallGraph(t *testing.T, program string) string {
	t.Helper()
	list := exec.Command("go", "list", "-tags", testx.BuildTags, "-trimpath", "-buildvcs=false", "-export", "-deps",
		"-f", "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}", program)
	list.Env = append(os.Environ(), "CGO_ENABLED=0")
	var problems strings.Builder
	list.Stderr = &problems
	archives, err := list.Output()
	if err != nil {
		t.Fatalf("compile %s: %v\n%s", program, err, &problems)
	}
	_, mainArchive, _ := strings.Cut(string(archives), "packagefile "+program+"=") // the last line
	dir := t.TempDir()
	importConfig := filepath.Join(dir, "importcfg")
	if err := os.WriteFile(importConfig, archives, 0o600); err != nil {
		t.Fatal(err)
	}
	link := exec.Command("go", "tool", "link", "-importcfg", importConfig, "-s", "-w", "-dumpdep",
		"-o", filepath.Join(dir, "program"), strings.TrimSpace(mainArchive))
	out, err := link.CombinedOutput()
	if err != nil {
		t.Fatalf("link %s: %v\n%s", program, err, out[max(0, len(out)-2000):])
	}
	return string(out)
}
