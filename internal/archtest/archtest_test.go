package archtest

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "stellar.io/stellar"

type pkg struct {
	ImportPath, Name, Doc string
	Imports               []string
	GoFiles               []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-tags", "hashicorpmetrics", "-json=ImportPath,Name,Doc,Imports,GoFiles", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var pkgs []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			return pkgs
		}
		if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

// may says what of this module each package may import: imports point down,
// and the four packages that speak to the outside never know each other. A
// package that is missing here may import nothing of ours.
var may = map[string][]string{
	"ipam":                              {"ipam/ipampb"},
	"raftstore":                         {"internal/atomicfile", "ipam"},
	"raftstore/journal":                 {"ipam"},
	"raftstore/telemetry":               {},
	"raftstore/holder":                  {"ipam", "raftstore", "raftstore/journal"},
	"events":                            {},
	"netsetup":                          {"ipam", "netsetup/ports", "internal/firewall", "internal/publish", "internal/nlx", "internal/nsx", "internal/procfs", "internal/rules", "internal/tcfilter", "internal/uplinks"},
	"internal/uplinks":                  {"internal/firewall", "internal/nlx", "internal/publish"},
	"netsetup/ports":                    {"internal/nlx", "internal/procfs", "internal/publish", "internal/rules"},
	"routes":                            {"api", "ipam", "internal/nlx", "internal/nsx", "routes/tunnel"},
	"routes/tunnel":                     {"internal/atomicfile", "internal/nlx"},
	"routes/linkproof":                  {"internal/ping"},
	"internal/reach":                    {"api", "internal/atomicfile", "internal/diagnose/cause", "internal/firewall", "internal/monitor", "internal/nlx", "internal/ping", "ipam", "routes", "routes/linkproof", "routes/tunnel"},
	"internal/nlx":                      {"internal/nsx"},
	"internal/candidates":               {"internal/atomicfile", "ipam"},
	"internal/hostaddr":                 {"internal/nlx"},
	"internal/rules":                    {},
	"internal/tcfilter":                 {},
	"internal/firewall":                 {},
	"internal/inuse":                    {"internal/nlx", "internal/procfs", "internal/resolvconf"},
	"internal/publish":                  {"ipam"},
	"internal/nerdctl":                  {"agent/labels", "internal/publish"},
	"agent":                             {"agent/labels", "events", "internal/atomicfile", "internal/publish", "ipam", "netsetup", "raftstore/holder"},
	"agent/labels":                      {"events", "internal/input", "internal/publish", "ipam"},
	"api":                               {"ipam"},
	"api/internal/wire":                 {"api", "api/stellar/v1", "ipam"},
	"api/internal/rpc":                  {"api", "api/stellar/v1", "ipam"},
	"api/stellar/v1/stellarv1connect":   {"api/stellar/v1"},
	"api/stellar/peer/v1/peerv1connect": {"api/stellar/peer/v1"},
	"api/peerapi": {
		"api", "api/internal/rpc", "api/stellar/peer/v1", "api/stellar/peer/v1/peerv1connect", "api/stellar/v1/stellarv1connect", "ipam", "raftstore",
	},
	"api/server": {
		"api", "api/internal/rpc", "api/internal/wire", "api/peerapi", "api/stellar/v1", "api/stellar/v1/stellarv1connect", "internal/httpd", "ipam", "raftstore",
	},
	"api/client":            {"api", "api/internal/rpc", "api/internal/wire", "api/stellar/v1", "api/stellar/v1/stellarv1connect", "ipam"},
	"api/apitest":           {"api", "ipam", "raftstore"},
	"internal/attachclient": {"api"},
	"internal/cniplugin":    {"api", "internal/attachclient", "internal/input", "internal/publish"},
	"cmd/stellar-cni":       {"internal/cniplugin"},
	"cmd/stellar-cni-ipam":  {"internal/cniplugin"},
	"internal/cniinstall":   {"internal/atomicfile", "internal/input"},
	"internal/config":       {"internal/candidates", "internal/input", "ipam"},
	"internal/input":        {},
	"internal/logs":         {},
	"internal/redact":       {},
	"internal/web":          {"api", "internal/atomicfile", "internal/httpd"},
	"internal/pki":          {"internal/atomicfile", "ipam"},
	"internal/backup":       {"ipam"},
	"internal/peer":         {"internal/candidates", "internal/pki", "ipam"},
	"internal/hold":         {"internal/nsx", "internal/procfs"},
	"internal/resolvconf":   {"internal/input", "internal/nsx"},
	"internal/resolved":     {"internal/nlx"},
	"internal/monitor":      {"ipam"},
	"internal/names":        {"internal/atomicfile", "internal/monitor", "internal/resolvconf", "ipam"},
	"internal/diagnose": {
		"agent", "api", "api/client", "api/server", "events", "internal/config", "internal/diagnose/cause", "internal/diagnose/check", "internal/diagnose/trace", "internal/hold", "internal/hostaddr", "internal/membership", "internal/monitor", "internal/names", "internal/networks", "internal/nsx", "internal/ping", "internal/publish", "internal/reach", "ipam", "netsetup",
		"raftstore", "raftstore/holder", "routes",
	},
	"internal/diagnose/cause":     {},
	"internal/diagnose/host":      {"internal/firewall", "internal/nlx", "internal/nsx"},
	"internal/diagnose/check":     {"api", "internal/config", "internal/diagnose/cause", "internal/diagnose/host", "internal/firewall", "internal/inuse", "internal/monitor", "internal/nlx", "internal/nsx", "internal/ping", "internal/procfs", "internal/publish", "internal/uplinks", "ipam", "netsetup", "routes", "internal/tcfilter"},
	"internal/diagnose/trace":     {"api", "internal/diagnose/cause", "internal/diagnose/host", "internal/firewall", "internal/nlx", "internal/nsx", "internal/tcfilter"},
	"internal/testx":              {"internal/nsx", "internal/procfs", "internal/testx/need", "internal/testx/wait"},
	"internal/testx/need":         {},
	"internal/testx/wait":         {},
	"internal/testx/testbed":      {"internal/testx"},
	"internal/testx/nftsave":      {"internal/testx"},
	"internal/testx/cnicall":      {},
	"internal/testx/caller":       {},
	"internal/testx/cpu":          {},
	"internal/testx/bench":        {},
	"internal/testx/benchfigures": {"internal/testx/bench"},
	"internal/testx/faults":       {},
	"internal/testx/tiers":        {},
	"internal/testx/tierrun":      {"internal/testx/faults", "internal/testx/tiers"},
	"internal/membership": {
		"api", "api/client", "api/peerapi", "api/server", "internal/atomicfile", "internal/backup", "internal/candidates", "internal/config", "internal/hostaddr", "internal/inuse", "internal/logs", "internal/monitor", "internal/names", "internal/peer", "internal/pki", "ipam",
		"raftstore", "raftstore/holder", "routes",
	},
	"internal/endpoints":   {"agent", "api", "api/client", "api/server", "events", "internal/membership", "internal/names", "internal/publish", "ipam", "raftstore/holder"},
	"internal/attachments": {"agent", "agent/labels", "api", "api/server", "events", "internal/diagnose", "internal/endpoints", "internal/networks", "ipam", "netsetup"},
	"internal/leases":      {"api", "api/client", "api/server", "internal/membership", "ipam", "netsetup", "raftstore/holder"},
	"internal/clients":     {"api", "api/client", "api/server", "internal/membership", "ipam", "raftstore/holder", "routes", "routes/tunnel"},
	"internal/networks":    {"api", "api/client", "api/server", "internal/atomicfile", "internal/diagnose/cause", "internal/membership", "ipam", "netsetup", "raftstore", "raftstore/holder", "routes"},
	"internal/feed":        {"agent", "api", "api/client", "ipam"},
	"internal/health":      {"agent", "api", "internal/diagnose/cause", "internal/hold", "internal/membership", "routes"},
	"internal/metrics": {
		"api", "api/peerapi", "events", "internal/hold", "internal/monitor", "internal/pki", "ipam", "raftstore", "raftstore/holder", "raftstore/telemetry", "routes",
	},
	"internal/bugreport": {"api", "api/server", "events", "internal/config", "internal/hold", "internal/logs", "internal/redact", "ipam", "raftstore/holder"},
	"internal/node": {
		"agent", "agent/labels", "api", "api/client", "api/peerapi", "api/server", "events", "internal/atomicfile", "internal/attachments", "internal/bugreport", "internal/clients", "internal/config", "internal/diagnose", "internal/diagnose/cause", "internal/diagnose/check",
		"internal/endpoints", "internal/feed", "internal/health", "internal/hold", "internal/hostaddr", "internal/httpd", "internal/inuse", "internal/leases", "internal/logs",
		"internal/membership", "internal/metrics", "internal/monitor", "internal/names", "internal/networks", "internal/reach", "internal/resolvconf", "internal/resolved", "internal/web", "ipam", "netsetup", "raftstore/holder", "routes", "routes/tunnel",
	},
	"cmd/stellar-runc": {"api", "internal/atomicfile", "internal/attachclient"},
	"cmd/stellar": {
		"api", "api/client", "api/server", "internal/atomicfile", "internal/backup", "internal/candidates", "internal/cniinstall", "internal/config", "internal/diagnose", "internal/input", "internal/logs", "internal/membership", "internal/names", "internal/nerdctl", "internal/node", "internal/procfs", "internal/redact", "internal/resolved", "internal/web", "ipam", "netsetup", "raftstore", "routes", "routes/tunnel",
	},
}

// common is what every package may import but those that are pure.
var common = []string{"internal/backoff", "internal/failpoint"}

// owners says which packages may import a library, and no other.
var owners = map[string][]string{
	"github.com/containerd/":     {"events"},
	"google.golang.org/grpc":     {"events"},
	"github.com/hashicorp/":      {"raftstore", "raftstore/telemetry"},
	"go.etcd.io/bbolt":           {"raftstore"},
	"golang.zx2c4.com/wireguard": {"routes/tunnel", "internal/testx/wgdevice"},
	"github.com/vishvananda/": {
		"internal/diagnose/check", "internal/diagnose/host", "internal/diagnose/trace", "internal/hostaddr", "internal/inuse", "internal/nlx", "internal/nsx", "internal/reach", "internal/resolved", "internal/testx",
		"netsetup", "netsetup/ports", "routes", "routes/tunnel",
	},
	"github.com/chromedp/":            {}, // browser tests alone
	"github.com/mdlayher/":            {"internal/inuse", "internal/rules"},
	"github.com/prometheus/procfs":    {"agent", "events", "internal/diagnose/check", "internal/hold", "internal/procfs", "internal/testx"},
	"github.com/google/nftables":      {"internal/rules", "internal/testx/nftsave"},
	"connectrpc.com/connect":          {"api/stellar/v1/stellarv1connect", "api/stellar/peer/v1/peerv1connect", "api/internal/rpc", "api/server", "api/client", "api/peerapi"},
	"github.com/prometheus/client_":   {"agent", "internal/bugreport", "internal/health", "internal/metrics", "internal/node", "raftstore/telemetry"},
	"github.com/spf13/cobra":          {"cmd/stellar"},
	"github.com/pelletier/go-toml/v2": {"internal/config", "internal/testx/broken"},
	"github.com/coreos/go-systemd/":   {"internal/health"},
	"github.com/containernetworking/": {"internal/cniplugin"},
	"golang.org/x/text":               {"internal/input"},
	"github.com/miekg/dns":            {"internal/names", "internal/resolvconf", "cmd/stellar"},
	"github.com/godbus/dbus":          {"internal/resolved"},
	"github.com/boombuler/barcode":    {"cmd/stellar"},
}

// pure are the packages that may not see the outside world.
var pure = map[string][]string{
	"ipam": {"os", "net", "net/http", "log", "log/slog", "math/rand", "math/rand/v2", "crypto/rand", "sync", "context", "io/fs", "syscall", "runtime"},
}

func TestImportMap(t *testing.T) {
	for _, p := range packages(t) {
		name := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		for _, imp := range p.Imports {
			if own, ok := strings.CutPrefix(imp, module+"/"); ok {
				if slices.Contains(common, own) && pure[name] == nil {
					continue
				}
				if !slices.Contains(may[name], own) {
					t.Errorf("%s imports %s, which the import map does not allow", name, own)
				}
				continue
			}
			for prefix, allowed := range owners {
				if strings.HasPrefix(imp, prefix) && !slices.Contains(allowed, name) {
					t.Errorf("%s imports %s, which belongs to %v alone", name, imp, allowed)
				}
			}
			if slices.Contains(pure[name], imp) {
				t.Errorf("%s imports %s, but is pure", name, imp)
			}
		}
	}
}

// required lists the libraries that the project is built on, with the packages that must
// import them in the program, not only in tests.
var required = map[string][]string{
	"github.com/containerd/containerd/api": {"events"},
	"github.com/containerd/typeurl/v2":     {"events"},
	"github.com/hashicorp/raft":            {"raftstore"},
	"github.com/hashicorp/raft-boltdb/v2":  {"raftstore"},
	"github.com/vishvananda/netlink":       {"internal/diagnose/check", "netsetup", "routes", "routes/tunnel"},
	"github.com/vishvananda/netns":         {"internal/nsx", "netsetup", "routes"},
}

func TestRequiredLibraries(t *testing.T) {
	imports := map[string][]string{}
	for _, p := range packages(t) {
		imports[strings.TrimPrefix(p.ImportPath, module+"/")] = p.Imports
	}
	out, err := exec.Command("go", "list", "-tags", "hashicorpmetrics", "-deps", module+"/cmd/stellar").Output()
	if err != nil {
		t.Fatal(err)
	}
	linked := strings.Fields(string(out))
	for library, users := range required {
		for _, user := range users {
			if !slices.ContainsFunc(imports[user], func(imp string) bool { return imp == library || strings.HasPrefix(imp, library+"/") }) {
				t.Errorf("%s does not import %s", user, library)
			}
			if !slices.Contains(linked, module+"/"+user) {
				t.Errorf("cmd/stellar does not link %s", user)
			}
		}
	}
}

// TestDependenciesAreExplained: every direct requirement has its line in
// docs/dependencies.md.
func TestDependenciesAreExplained(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{if not (or .Indirect .Main)}}{{.Path}}{{end}}", "all").Output()
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile("../../docs/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range strings.Fields(string(out)) {
		if !strings.Contains(string(doc), path) {
			t.Errorf("docs/dependencies.md does not say why %s is needed", path)
		}
	}
}

// TestPackageComments: each package says what it promises.
func TestPackageComments(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) > 0 && p.Doc == "" && !strings.HasSuffix(p.Name, "v1connect") && !strings.HasSuffix(p.ImportPath, "/v1") {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}
