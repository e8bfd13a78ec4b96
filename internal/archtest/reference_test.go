package archtest

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/raftstore/telemetry"
)

var update = flag.Bool("update", false, "write docs/causes.md and docs/metrics.md anew")

const generatedNote = "<!-- Made by `make generate-docs`; do not edit. -->\n\n"

// TestDocumentation fails while a page that follows from the code is out of date.
func TestDocumentation(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"docs/causes.md":  "# Cause codes\n\n" + generatedNote + causesText(t),
		"docs/metrics.md": "# Metrics and alerts\n\n" + generatedNote + healthText + alertsText(t) + metricsText(t),
	} {
		path := filepath.Join(root, name)
		if *update {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s is out of date: run `make generate-docs` (%v)", name, err)
		}
	}
}

func causesText(t *testing.T) string {
	t.Helper()
	var causes, checks []string
	for _, k := range cause.Kinds {
		if k.Meaning == "" {
			t.Errorf("the row of %s in cause.Kinds has no meaning", k.Code)
		}
		if meaning, isCheck := strings.CutPrefix(k.Meaning, "Status check: "); isCheck {
			checks = append(checks, fmt.Sprintf("| `%s` | %s |\n", k.Code, meaning))
		} else {
			causes = append(causes, fmt.Sprintf("| `%s` | %s |\n", k.Code, k.Meaning))
		}
	}
	slices.Sort(causes)
	slices.Sort(checks)
	return "## Causes\n\n" +
		"[`stellar check` and `stellar trace`](troubleshooting.md) name each cause by a code, and print a fix. This table adds further remedies.\n" +
		"A cause that affects several containers gives one finding, which lists them. In JSON, its `subject` is one of them.\n\n" +
		"| code | meaning |\n|---|---|\n" + strings.Join(causes, "") +
		"\n## Status checks\n\n" +
		"`stellar status` shows these checks, and some of the codes above. A check in the state ERR is also a finding of `stellar check`.\n\n" +
		"| check | what it checks |\n|---|---|\n" + strings.Join(checks, "")
}

var healthText = "The agent serves `/metrics` and these paths by plain HTTP, at the address `metrics-listen`.\n" +
	"[Monitor and troubleshoot](troubleshooting.md#prometheus-and-grafana) has the set-up.\n\n" +
	"| path | answers 200 while |\n|---|---|\n" +
	"| `/livez`, `/healthz` | the agent works; otherwise systemd restarts it |\n" +
	"| `/readyz` | new containers get networks, the node is not drained, a leader answers, and no check is ERR |\n" +
	"| `/readyz?noleader` | the same, with or without a leader |\n" +
	"| `/readyz?verbose` | the same as `/readyz`; it also lists the checks |\n\n" +
	"`/readyz` ignores the checks `" + strings.Join(cause.Codes(cause.KeepsReady), "`, `") + "`.\n\n" +
	"Call the agent by its IP address, `localhost`, its host name, its node's name or `NODE.node.stellar.internal`.\n" +
	"It answers other names with status 421, unless they are in the node's `/etc/hosts`.\n\n"

// alertRule matches a rule with the comment above it. TestAlertRules in package packaging notices a rule that it misses.
var alertRule = regexp.MustCompile(`# (.*)\n +- alert: (\w+)\n +expr: '(.*)'\n +for: (\w+)\n +labels: \{severity: (\w+)\}`)

func alertsText(t *testing.T) string {
	t.Helper()
	rules, err := os.ReadFile(filepath.Join(root, "packaging/prometheus/stellar.rules.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	out.WriteString("## Alerts\n")
	for _, m := range alertRule.FindAllStringSubmatch(string(rules), -1) {
		advice, name, expr, duration, severity := m[1], m[2], m[3], m[4], m[5]
		fmt.Fprintf(&out, "\n### %s\n\n%s\n\nSeverity %s, after %s of `%s`.\n", name, advice, severity, duration, expr)
	}
	return out.String()
}

// metric is a row of docs/metrics.md.
type metric struct {
	kind, help string
	labels     []string
}

func metricsText(t *testing.T) string {
	t.Helper()
	// The library builds this name at run time, so telemetry.Metrics lacks it.
	raft := map[string]metric{"raft_leader_oldestLogAge": {kind: "gauge", help: "Milliseconds since the oldest entry of the log was written."}}
	for _, m := range telemetry.Metrics() {
		raft[m.Name()] = metric{string(m.Type), m.Help, strings.Fields(m.Label)}
	}
	return "\n## Metrics\n\n" +
		"Times are in seconds. `node` is the name of a member. No label contains the name, ID or address of a container.\n" +
		"`go_*` and `process_*` come from Prometheus's client library.\n\n" + metricTable(declaredMetrics(t)) +
		"\n## Metrics of the Raft library\n\n" +
		"A summary covers the last ten seconds. `peer_id` is the ID of a member.\n\n" + metricTable(raft)
}

func metricTable(metrics map[string]metric) string {
	var out strings.Builder
	out.WriteString("| metric | type | labels | meaning |\n|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		m := metrics[name]
		var labels []string
		for _, label := range m.labels {
			labels = append(labels, "`"+label+"`")
		}
		fmt.Fprintf(&out, "| `%s` | %s | %s | %s |\n", name, m.kind, strings.Join(labels, ", "), m.help)
	}
	return out.String()
}

// declaredMetrics reads the agent's metrics from their source, because many exist only during a scrape of a whole node.
// A declaration is a call whose strings are a name, a help text and labels. TestMetricsAreDocumented in package
// integration compares the result with real scrapes.
func declaredMetrics(t *testing.T) map[string]metric {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "internal/observe/metrics/*.go"))
	if err != nil {
		t.Fatal(err)
	}
	metrics := map[string]metric{}
	for _, path := range append(files, filepath.Join(root, "agent/metrics.go")) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		constants := map[string]string{}
		addConstants(constants, file, "")
		ast.Inspect(file, func(n ast.Node) bool {
			call, isCall := n.(*ast.CallExpr)
			if !isCall {
				return true
			}
			texts := stringsIn(call, constants, file.Name.Name)
			if len(texts) < 2 || !isMetric.MatchString(texts[0]) {
				return true
			}
			metrics[texts[0]] = declaredBy(types.ExprString(call.Fun), texts)
			return false
		})
	}
	return metrics
}

// declaredBy returns the metric that a function declares with a name, a help text and labels.
func declaredBy(function string, texts []string) metric {
	m := metric{kind: "gauge", help: texts[1], labels: texts[2:]}
	switch {
	case strings.HasSuffix(texts[0], "_total"):
		m.kind = "counter"
	case strings.Contains(function, "Histogram"), strings.HasPrefix(function, "timing"):
		m.kind = "histogram"
	}
	if isSample := strings.HasPrefix(function, "s."); isSample { // Its one label is followed by the label's value.
		m.labels = m.labels[:min(len(m.labels), 1)]
	}
	return m
}

// stringsIn returns the non-empty string literals and string constants in a call, except those in function literals.
func stringsIn(call *ast.CallExpr, constants map[string]string, packageName string) (texts []string) {
	ast.Inspect(call, func(n ast.Node) bool {
		var literal, constant string
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.BasicLit:
			literal, _ = strconv.Unquote(n.Value) // A number gives an error and no text.
		case *ast.Ident:
			constant = constants[packageName+"."+n.Name]
		}
		if text := cmp.Or(literal, constant); text != "" {
			texts = append(texts, text)
		}
		return true
	})
	return texts
}
