//go:build release

package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// promtool is Prometheus' own judge, which `make deps` brings.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	path, err := filepath.Abs("../.cache/prometheus/root/usr/bin/promtool")
	if err != nil {
		t.Fatal(err)
	}
	need.Programs(t, path)
	if out, err := exec.Command(path, args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// TestPromtool: Prometheus takes the rules; each alert of the rules' own tests fires
// when it should and not before; and the dashboard's queries are ones.
func TestPromtool(t *testing.T) {
	t.Parallel()
	promtool(t, "check", "rules", rulesFile)
	promtool(t, "test", "rules", "prometheus/stellar.rules_test.yaml")
	file := filepath.Join(t.TempDir(), "queries.yaml")
	var b strings.Builder
	b.WriteString("groups:\n  - name: dashboard\n    rules:\n")
	n := 0
	for _, p := range readDashboard(t).Panels {
		for _, q := range p.Targets {
			expr := strings.NewReplacer("$__rate_interval", "5m", "$instance", ".*").Replace(q.Expr)
			fmt.Fprintf(&b, "      - record: q%d\n        expr: %q\n", n, expr)
			n++
		}
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "check", "rules", file)
}
