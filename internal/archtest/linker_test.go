package archtest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/tiers"
)

// TestLinkerDropsUnusedMethods checks that nothing in the program looks up a method by a computed
// name, as text/template does. One such call makes the linker keep every exported method, which
// enlarges the program by a fifth and with it the agent's resident memory.
func TestLinkerDropsUnusedMethods(t *testing.T) {
	need.Programs(t, "go")
	build := exec.Command("go", "build", "-tags", tiers.BuildTags, "-trimpath", "-buildvcs=false",
		"-ldflags=-s -w -dumpdep", "-o", os.DevNull, module+"/cmd/stellar")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out[max(0, len(out)-2000):])
	}
	// Each line is one edge, "caller -> callee", in the order in which the linker found them.
	if !strings.Contains(string(out), " -> main.main\n") {
		t.Fatal("the linker printed no call graph")
	}
	for edge := range strings.Lines(string(out)) {
		if strings.Contains(edge, "<ReflectMethod>") {
			t.Fatalf("a function looks up methods by reflection; `-ldflags=-dumpdep` shows who calls it:\n%s", edge)
		}
	}
}
