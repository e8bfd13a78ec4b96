package integration

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/wait"
)

var updateHops = flag.Bool("update", false, "rewrite the files in testdata/broken/hops")

// parallelTraces is the number of traces that run at the same time.
const parallelTraces = 4

// wantHops traces from each source to each destination of a healthy cluster, and compares the hops with the file
// testdata/broken/hops/NAME.golden. No hop may be a warning, whatever that file says.
func (n *node) wantHops(t *testing.T, name string, sources, destinations []string, flags ...string) {
	t.Helper()
	got := make([]string, len(sources)*len(destinations))
	var traces errgroup.Group
	traces.SetLimit(parallelTraces)
	for i, from := range sources {
		for k, to := range destinations {
			if from == to {
				continue
			}
			traces.Go(func() (err error) {
				got[i*len(destinations)+k], err = n.recordHops(t, from, to, flags)
				return err
			})
		}
	}
	if err := traces.Wait(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(brokenDir, "hops", name+".golden")
	if *updateHops {
		if err := os.WriteFile(file, []byte(strings.Join(got, "")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(strings.Split(fileText(t, file), "\n"), strings.Split(strings.Join(got, ""), "\n")); diff != "" {
		t.Errorf("the hops differ from %s; if that is intended, run the test with -update (-want +got):\n%s", file, diff)
	}
}

// recordHops returns a trace's paragraph of a golden file. It is safe for concurrent use.
func (n *node) recordHops(t *testing.T, from, to string, flags []string) (string, error) {
	text, failure := n.run(slices.Concat([]string{"trace", "-o", "json", "--timeout", wait.Timeout.String()}, flags, []string{from, to})...)
	heading := fmt.Sprintf("trace %s %s: exit code %d\n", from, to, exitCode(failure))
	if text == "" {
		t.Logf("trace %s %s: %v", from, to, failure)
		return heading, nil
	}
	var trace api.Trace
	if err := json.Unmarshal([]byte(text), &trace); err != nil {
		return "", fmt.Errorf("trace %s %s: %w", from, to, err)
	}
	for _, h := range trace.Hops {
		if h.State == api.TraceWarn {
			t.Errorf("trace %s %s warns in a healthy cluster: %+v", from, to, h)
		} else if h.State != api.TraceOK {
			t.Logf("trace %s %s: %+v", from, to, h)
		}
	}
	return heading + hopLines(trace.Hops), nil
}

// hopLines returns a line for each run of hops with the same direction and node. A hop that is not OK has its state and
// its code in brackets.
func hopLines(hops []api.TraceHop) string {
	var lines []string
	for i, h := range hops {
		kind := h.What
		if h.State != api.TraceOK {
			kind += " [" + strings.TrimSpace(string(h.State)+" "+h.Code) + "]"
		}
		if i > 0 && hops[i-1].Direction == h.Direction && hops[i-1].Node == h.Node {
			lines[len(lines)-1] += ", " + kind
		} else {
			lines = append(lines, fmt.Sprintf("  %s %s: %s", h.Direction, h.Node, kind))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
