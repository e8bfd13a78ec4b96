package archtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// layers lists the folders of the module, lowest first. A package may import its own folder
// and lower layers. The folders of one layer do not import each other.
var layers = [][]string{
	{"ipam"},
	{"internal/base"},
	{"internal/linux", "internal/enginestate"},
	{"events", "raftstore", "netsetup"},
	{"api"},
	{"agent", "routes", "internal/project"},
	{"internal/cluster", "internal/engine", "internal/runtime", "internal/directory"},
	{"internal/network"},
	{"internal/service"},
	{"internal/diagnose", "internal/observe"},
	{"internal/node"},
	{"cmd"},
	// Last, so that product code cannot import test helpers.
	{"internal/testx"},
	{"integration", "internal/archtest", "packaging"},
}

// hidden lists the lower packages that a folder must not import. As for the go command,
// "x" is one package and "x/..." includes the packages below it.
var hidden = map[string][]string{
	"internal/linux":       {"ipam/..."},
	"internal/enginestate": {"ipam/..."},
	"events":               {"ipam/...", "internal/linux/..."},
	"raftstore":            {"internal/linux/..."},
	"api":                  {"internal/linux/...", "events/...", "netsetup/..."},
	"agent":                {"internal/linux/...", "api/...", "raftstore", "raftstore/journal"},
	"routes":               {"events/...", "raftstore/...", "netsetup/...", "api/client", "api/server", "api/peerapi"},
	"internal/project":     {"internal/linux/...", "events/...", "raftstore/...", "netsetup/...", "api/client", "api/server", "api/peerapi"},
	"internal/cluster":     {"events/...", "netsetup/...", "agent/..."},
	"internal/directory":   {"netsetup/...", "routes/...", "raftstore", "api/client", "api/server", "api/peerapi"},
	"internal/runtime":     {"internal/linux/...", "events/...", "raftstore/...", "netsetup/...", "routes/...", "agent"},
	"internal/engine":      {"raftstore/...", "netsetup/...", "routes/...", "agent"},
	"internal/network":     {"events/...", "agent/...", "internal/runtime/...", "internal/engine", "internal/engine/compose", "internal/engine/docker", "internal/engine/nerdctl"},
}

// owners lists the only packages that may import a library, by prefix of its import path.
var owners = map[string][]string{
	"github.com/containerd/":     {"events/..."},
	"google.golang.org/grpc":     {"events/..."},
	"github.com/hashicorp/":      {"raftstore", "raftstore/telemetry"},
	"go.etcd.io/bbolt":           {"raftstore"},
	"golang.zx2c4.com/wireguard": {"routes/tunnel", "internal/testx/..."},
	"github.com/vishvananda/": {
		"internal/linux/...", "netsetup/...", "routes/...", "internal/network/reach", "internal/diagnose/...", "internal/testx/...",
	},
	"github.com/cilium/ebpf":          {"internal/linux/fastpath"},
	"github.com/chromedp/":            {}, // browser tests alone
	"github.com/mdlayher/":            {"internal/linux/..."},
	"github.com/prometheus/procfs":    {"internal/linux/...", "internal/enginestate/...", "events", "agent", "internal/diagnose/...", "internal/testx/..."},
	"k8s.io/":                         {"internal/base/versions"},
	"github.com/google/nftables":      {"internal/linux/rules", "internal/testx/..."},
	"connectrpc.com/connect":          {"api/..."},
	"github.com/prometheus/client_":   {"raftstore/telemetry", "agent", "internal/observe/...", "internal/node"},
	"github.com/spf13/cobra":          {"cmd/stellar/..."},
	"github.com/pelletier/go-toml/v2": {"internal/base/config", "internal/engine/nerdctl", "internal/service/proxies", "internal/testx/..."},
	"github.com/coreos/go-systemd/":   {"internal/observe/...", "cmd/stellar"},
	"github.com/containernetworking/": {"internal/runtime/..."},
	"golang.org/x/text":               {"internal/base/input"},
	"github.com/miekg/dns":            {"internal/linux/probe", "internal/linux/resolvconf", "internal/network/dns/...", "internal/testx/dnstest", "cmd/stellar/..."},
	"github.com/godbus/dbus":          {"internal/linux/resolved"},
	"github.com/boombuler/barcode":    {"cmd/stellar/..."},
	"github.com/tidwall/btree":        {"ipam"},
}

// impure lists the standard packages that would let a pure package see the outside world.
var impure = []string{"os", "net", "net/http", "log", "log/slog", "math/rand", "math/rand/v2", "crypto/rand", "sync", "context", "io/fs", "syscall", "runtime"}

// matches reports whether one of the patterns covers the package.
func matches(name string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		dir, tree := strings.CutSuffix(pattern, "/...")
		return name == dir || tree && strings.HasPrefix(name, dir+"/")
	})
}

// layerOf returns the folder of a package and its index in layers, or -1.
func layerOf(name string) (folder string, layer int) {
	for i, folders := range layers {
		for _, folder := range folders {
			if matches(name, folder+"/...") {
				return folder, i
			}
		}
	}
	return "", -1
}

// checkImport returns an error if the package, named relative to the module, must not import path.
func checkImport(name, path string) error {
	folder, layer := layerOf(name)
	if layer < 0 {
		return fmt.Errorf("%s is in no layer", name)
	}
	if own, ok := strings.CutPrefix(path, module+"/"); ok {
		switch toFolder, toLayer := layerOf(own); {
		case toFolder == folder:
		case toLayer > layer:
			return fmt.Errorf("%s imports %s of a higher layer", name, own)
		case toLayer == layer:
			return fmt.Errorf("%s imports %s of the same layer", name, own)
		case matches(own, hidden[folder]...):
			return fmt.Errorf("%s imports %s, which %s must not know", name, own, folder)
		}
		return nil
	}
	for prefix, allowed := range owners {
		if strings.HasPrefix(path, prefix) && !matches(name, allowed...) {
			return fmt.Errorf("%s imports %s, which belongs to %v alone", name, path, allowed)
		}
	}
	if matches(name, "ipam", "internal/project") && slices.Contains(impure, path) {
		return fmt.Errorf("%s imports %s, but is pure", name, path)
	}
	return nil
}

func TestLayers(t *testing.T) {
	for _, p := range packages(t) {
		for _, path := range p.Imports {
			if err := checkImport(strings.TrimPrefix(p.ImportPath, module+"/"), path); err != nil {
				t.Error(err)
			}
		}
	}
}

// TestLayersAreFolders checks that no part of a folder belongs to another layer, so that the folders show the layers.
func TestLayersAreFolders(t *testing.T) {
	t.Parallel()
	folders := slices.Concat(layers...)
	for _, inner := range folders {
		for _, outer := range folders {
			if strings.HasPrefix(inner, outer+"/") {
				t.Errorf("%s lies in %s; move it to a folder of its own layer", inner, outer)
			}
		}
	}
}

func TestCheckImport(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, path, want string }{
		{"internal/cluster/new", module + "/internal/base/config", ""},
		{"internal/cluster/new", module + "/internal/cluster/pki", ""},
		{"agent", module + "/raftstore/holder", ""},
		{"internal/linux/new", "github.com/vishvananda/netlink", ""},
		{"internal/base/config", module + "/internal/cluster/candidates", "higher layer"},
		{"ipam", module + "/internal/base/backoff", "higher layer"},
		{"cmd/stellar", module + "/internal/testx/wait", "higher layer"},
		{"agent", module + "/internal/engine/docker/plainnet", "higher layer"},
		{"netsetup/ports", module + "/events", "same layer"},
		{"routes", module + "/raftstore/holder", "must not know"},
		{"agent", module + "/raftstore", "must not know"},
		{"internal/new", "fmt", "no layer"},
		{"apis", "fmt", "no layer"},
		{"agent", "github.com/hashicorp/raft", "belongs to"},
		{"ipam", "os", "pure"},
	} {
		err := checkImport(tt.name, tt.path)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("checkImport(%s, %s) = %v, want %q", tt.name, tt.path, err, tt.want)
		}
	}
}

// TestLightPackages: the binaries that start once per container, and the client library,
// link only the listed libraries.
func TestLightPackages(t *testing.T) {
	ofIPAM := []string{"google.golang.org/protobuf/...", "github.com/tidwall/btree"} // all of these packages import ipam
	cni := []string{"github.com/containernetworking/cni/...", "github.com/vishvananda/netns", "golang.org/x/sys/...", "golang.org/x/text/..."}
	allowed := map[string][]string{
		"cmd/stellar-cni":      cni,
		"cmd/stellar-cni-ipam": cni,
		"cmd/stellar-runc":     {},
		"api/client":           {"connectrpc.com/connect/..."},
	}
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module+"/")
		libraries, light := allowed[name]
		if !light {
			continue
		}
		delete(allowed, name)
		for _, path := range p.Deps {
			host, _, _ := strings.Cut(path, "/")
			library := strings.Contains(host, ".") && !matches(path, module+"/...") && !matches(path, ofIPAM...)
			if library && !matches(path, libraries...) {
				t.Errorf("%s links %s", name, path)
			}
		}
	}
	for name := range allowed {
		t.Errorf("there is no package %s", name)
	}
}
