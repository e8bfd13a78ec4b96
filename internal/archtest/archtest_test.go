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
	"raftstore":                         {"internal/base/atomicfile", "ipam"},
	"raftstore/journal":                 {"ipam"},
	"raftstore/telemetry":               {},
	"raftstore/holder":                  {"ipam", "raftstore", "raftstore/journal"},
	"events":                            {},
	"netsetup":                          {"ipam", "netsetup/ports", "internal/linux/firewall", "internal/base/publish", "internal/linux/nlx", "internal/linux/nsx", "internal/linux/procfs", "internal/linux/rules", "internal/linux/tcfilter", "internal/linux/uplinks"},
	"internal/linux/uplinks":            {"internal/linux/firewall", "internal/linux/nlx", "internal/base/publish"},
	"netsetup/ports":                    {"internal/linux/nlx", "internal/linux/procfs", "internal/base/publish", "internal/linux/rules"},
	"routes":                            {"api", "ipam", "internal/linux/nlx", "internal/linux/nsx", "routes/tunnel"},
	"routes/tunnel":                     {"internal/base/atomicfile", "internal/linux/nlx"},
	"routes/linkproof":                  {"internal/linux/ping"},
	"internal/network/reach":            {"api", "internal/base/atomicfile", "internal/base/cause", "internal/linux/firewall", "internal/cluster/monitor", "internal/linux/nlx", "internal/linux/ping", "ipam", "routes", "routes/linkproof", "routes/tunnel"},
	"internal/linux/nlx":                {"internal/linux/nsx"},
	"internal/cluster/candidates":       {"internal/base/atomicfile", "ipam"},
	"internal/linux/hostaddr":           {"internal/linux/nlx"},
	"internal/linux/rules":              {},
	"internal/linux/tcfilter":           {},
	"internal/linux/firewall":           {},
	"internal/linux/inuse":              {"internal/linux/nlx", "internal/linux/procfs", "internal/linux/resolvconf"},
	"internal/base/publish":             {"ipam"},
	"internal/runtime/nerdctl":          {"agent/labels", "internal/base/publish"},
	"agent":                             {"agent/labels", "events", "internal/base/atomicfile", "internal/base/publish", "ipam", "netsetup", "raftstore/holder"},
	"agent/labels":                      {"events", "internal/base/input", "internal/base/publish", "ipam"},
	"api":                               {"ipam"},
	"api/internal/wire":                 {"api", "api/stellar/v1", "ipam"},
	"api/internal/rpc":                  {"api", "api/stellar/v1", "ipam"},
	"api/stellar/v1/stellarv1connect":   {"api/stellar/v1"},
	"api/stellar/peer/v1/peerv1connect": {"api/stellar/peer/v1"},
	"api/peerapi": {
		"api", "api/internal/rpc", "api/stellar/peer/v1", "api/stellar/peer/v1/peerv1connect", "api/stellar/v1/stellarv1connect", "ipam", "raftstore",
	},
	"api/server": {
		"api", "api/internal/rpc", "api/internal/wire", "api/peerapi", "api/stellar/v1", "api/stellar/v1/stellarv1connect", "internal/base/httpd", "ipam", "raftstore",
	},
	"api/client":                    {"api", "api/internal/rpc", "api/internal/wire", "api/stellar/v1", "api/stellar/v1/stellarv1connect", "ipam"},
	"api/apitest":                   {"api", "ipam", "raftstore"},
	"internal/runtime/attachclient": {"api"},
	"internal/runtime/cniplugin":    {"api", "internal/runtime/attachclient", "internal/base/input", "internal/base/publish"},
	"cmd/stellar-cni":               {"internal/runtime/cniplugin"},
	"cmd/stellar-cni-ipam":          {"internal/runtime/cniplugin"},
	"internal/runtime/cniinstall":   {"internal/base/atomicfile", "internal/base/input"},
	"internal/base/config":          {"internal/cluster/candidates", "internal/base/input", "ipam"},
	"internal/base/input":           {},
	"internal/base/logs":            {},
	"internal/base/redact":          {},
	"internal/observe/web":          {"api", "internal/base/atomicfile", "internal/base/httpd"},
	"internal/cluster/pki":          {"internal/base/atomicfile", "ipam"},
	"internal/cluster/backup":       {"ipam"},
	"internal/cluster/peer":         {"internal/cluster/candidates", "internal/cluster/pki", "ipam"},
	"internal/linux/hold":           {"internal/linux/nsx", "internal/linux/procfs"},
	"internal/linux/resolvconf":     {"internal/base/input", "internal/linux/nsx"},
	"internal/linux/resolved":       {"internal/linux/nlx"},
	"internal/cluster/monitor":      {"ipam"},
	"internal/network/dns":          {"internal/base/atomicfile", "internal/cluster/monitor", "internal/linux/resolvconf", "ipam"},
	"internal/diagnose": {
		"agent", "api", "api/client", "api/server", "events", "internal/base/config", "internal/base/cause", "internal/diagnose/check", "internal/diagnose/trace", "internal/linux/hold", "internal/linux/hostaddr", "internal/cluster/membership", "internal/cluster/monitor", "internal/network/dns", "internal/network/networks", "internal/linux/nsx", "internal/linux/ping", "internal/base/publish", "internal/network/reach", "ipam", "netsetup",
		"raftstore", "raftstore/holder", "routes",
	},
	"internal/base/cause":         {},
	"internal/diagnose/host":      {"internal/linux/firewall", "internal/linux/nlx", "internal/linux/nsx"},
	"internal/diagnose/check":     {"api", "internal/base/config", "internal/base/cause", "internal/diagnose/host", "internal/linux/firewall", "internal/linux/inuse", "internal/cluster/monitor", "internal/linux/nlx", "internal/linux/nsx", "internal/linux/ping", "internal/linux/procfs", "internal/base/publish", "internal/linux/uplinks", "ipam", "netsetup", "routes", "internal/linux/tcfilter"},
	"internal/diagnose/trace":     {"api", "internal/base/cause", "internal/diagnose/host", "internal/linux/firewall", "internal/linux/nlx", "internal/linux/nsx", "internal/linux/tcfilter"},
	"internal/testx":              {"internal/linux/nsx", "internal/linux/procfs", "internal/testx/need", "internal/testx/wait"},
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
	"internal/cluster/membership": {
		"api", "api/client", "api/peerapi", "api/server", "internal/base/atomicfile", "internal/cluster/backup", "internal/cluster/candidates", "internal/base/config", "internal/linux/hostaddr", "internal/linux/inuse", "internal/base/logs", "internal/cluster/monitor", "internal/network/dns", "internal/cluster/peer", "internal/cluster/pki", "ipam",
		"raftstore", "raftstore/holder", "routes",
	},
	"internal/service/endpoints":   {"agent", "api", "api/client", "api/server", "events", "internal/cluster/membership", "internal/network/dns", "internal/base/publish", "ipam", "raftstore/holder"},
	"internal/service/attachments": {"agent", "agent/labels", "api", "api/server", "events", "internal/diagnose", "internal/service/endpoints", "internal/network/networks", "ipam", "netsetup"},
	"internal/service/leases":      {"api", "api/client", "api/server", "internal/cluster/membership", "ipam", "netsetup", "raftstore/holder"},
	"internal/service/clients":     {"api", "api/client", "api/server", "internal/cluster/membership", "ipam", "raftstore/holder", "routes", "routes/tunnel"},
	"internal/network/networks":    {"api", "api/client", "api/server", "internal/base/atomicfile", "internal/base/cause", "internal/cluster/membership", "ipam", "netsetup", "raftstore", "raftstore/holder", "routes"},
	"internal/service/feed":        {"agent", "api", "api/client", "ipam"},
	"internal/observe/health":      {"agent", "api", "internal/base/cause", "internal/linux/hold", "internal/cluster/membership", "routes"},
	"internal/observe/metrics": {
		"api", "api/peerapi", "events", "internal/linux/hold", "internal/cluster/monitor", "internal/cluster/pki", "ipam", "raftstore", "raftstore/holder", "raftstore/telemetry", "routes",
	},
	"internal/observe/bugreport": {"api", "api/server", "events", "internal/base/config", "internal/linux/hold", "internal/base/logs", "internal/base/redact", "ipam", "raftstore/holder"},
	"internal/node": {
		"agent", "agent/labels", "api", "api/client", "api/peerapi", "api/server", "events", "internal/base/atomicfile", "internal/service/attachments", "internal/observe/bugreport", "internal/service/clients", "internal/base/config", "internal/diagnose", "internal/base/cause", "internal/diagnose/check",
		"internal/service/endpoints", "internal/service/feed", "internal/observe/health", "internal/linux/hold", "internal/linux/hostaddr", "internal/base/httpd", "internal/linux/inuse", "internal/service/leases", "internal/base/logs",
		"internal/cluster/membership", "internal/observe/metrics", "internal/cluster/monitor", "internal/network/dns", "internal/network/networks", "internal/network/reach", "internal/linux/resolvconf", "internal/linux/resolved", "internal/observe/web", "ipam", "netsetup", "raftstore/holder", "routes", "routes/tunnel",
	},
	"cmd/stellar-runc": {"api", "internal/base/atomicfile", "internal/runtime/attachclient"},
	"cmd/stellar": {
		"api", "api/client", "api/server", "internal/base/atomicfile", "internal/cluster/backup", "internal/cluster/candidates", "internal/runtime/cniinstall", "internal/base/config", "internal/diagnose", "internal/base/input", "internal/base/logs", "internal/cluster/membership", "internal/network/dns", "internal/runtime/nerdctl", "internal/node", "internal/linux/procfs", "internal/base/redact", "internal/linux/resolved", "internal/observe/web", "ipam", "netsetup", "raftstore", "routes", "routes/tunnel",
	},
}

// common is what every package may import but those that are pure.
var common = []string{"internal/base/backoff", "internal/base/failpoint"}

// owners says which packages may import a library, and no other.
var owners = map[string][]string{
	"github.com/containerd/":     {"events"},
	"google.golang.org/grpc":     {"events"},
	"github.com/hashicorp/":      {"raftstore", "raftstore/telemetry"},
	"go.etcd.io/bbolt":           {"raftstore"},
	"golang.zx2c4.com/wireguard": {"routes/tunnel", "internal/testx/wgdevice"},
	"github.com/vishvananda/": {
		"internal/diagnose/check", "internal/diagnose/host", "internal/diagnose/trace", "internal/linux/hostaddr", "internal/linux/inuse", "internal/linux/nlx", "internal/linux/nsx", "internal/network/reach", "internal/linux/resolved", "internal/testx",
		"netsetup", "netsetup/ports", "routes", "routes/tunnel",
	},
	"github.com/chromedp/":            {}, // browser tests alone
	"github.com/mdlayher/":            {"internal/linux/inuse", "internal/linux/rules"},
	"github.com/prometheus/procfs":    {"agent", "events", "internal/diagnose/check", "internal/linux/hold", "internal/linux/procfs", "internal/testx"},
	"github.com/google/nftables":      {"internal/linux/rules", "internal/testx/nftsave"},
	"connectrpc.com/connect":          {"api/stellar/v1/stellarv1connect", "api/stellar/peer/v1/peerv1connect", "api/internal/rpc", "api/server", "api/client", "api/peerapi"},
	"github.com/prometheus/client_":   {"agent", "internal/observe/bugreport", "internal/observe/health", "internal/observe/metrics", "internal/node", "raftstore/telemetry"},
	"github.com/spf13/cobra":          {"cmd/stellar"},
	"github.com/pelletier/go-toml/v2": {"internal/base/config", "internal/testx/broken"},
	"github.com/coreos/go-systemd/":   {"internal/observe/health"},
	"github.com/containernetworking/": {"internal/runtime/cniplugin"},
	"golang.org/x/text":               {"internal/base/input"},
	"github.com/miekg/dns":            {"internal/network/dns", "internal/linux/resolvconf", "cmd/stellar"},
	"github.com/godbus/dbus":          {"internal/linux/resolved"},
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
	"github.com/vishvananda/netns":         {"internal/linux/nsx", "netsetup", "routes"},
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
