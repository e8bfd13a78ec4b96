package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/cnicall"
	"stellar.io/stellar/internal/testx/need"
)

// cniPlugins builds the plugins as they are shipped, beside the agent, where
// `stellar cni install` finds them.
var cniPlugins = sync.OnceValue(func() error {
	for _, name := range []string{"stellar-cni", "stellar-cni-ipam"} {
		build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", filepath.Dir(binary), "stellar.io/stellar/cmd/"+name)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
})

// cniHost is what clients of CNI on a node find in /opt/cni, /etc/cni and
// /var/lib/cni. The machine's own are not touched: the clients run with mounts of
// their own.
type cniHost struct {
	n    *node
	dir  string // holds etc, opt and lib
	bins string // opt/cni/bin
	conf string // etc/cni/net.d

	tools string // directory of cnitool and the reference plugins
}

// installCNI installs Stellar's plugins and network, and the reference plugins.
func installCNI(n *node) *cniHost {
	n.t.Helper()
	need.Programs(n.t, "unshare")
	tools := testx.CNITools(n.t)
	if err := cniPlugins(); err != nil {
		n.t.Fatal(err)
	}
	b := &cniHost{n: n, dir: n.t.TempDir(), tools: tools}
	b.bins, b.conf = filepath.Join(b.dir, "opt/cni/bin"), filepath.Join(b.dir, "etc/cni/net.d")
	for _, dir := range []string{b.bins, b.conf, filepath.Join(b.dir, "lib")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			n.t.Fatal(err)
		}
	}
	for _, name := range []string{"bridge", "ptp", "host-local"} {
		if err := os.Symlink(filepath.Join(tools, name), filepath.Join(b.bins, name)); err != nil {
			n.t.Fatal(err)
		}
	}
	n.cli("cni", "install", "--bin-dir", b.bins, "--conf-dir", b.conf)
	return b
}

// through is a program that runs another on the node with the directories of b.
func (b *cniHost) through() []string {
	const mounts = `mount --bind "$0/etc" /etc && mount --bind "$0/opt" /opt && mount --bind "$0/lib" /var/lib && exec "$@"`
	return []string{"nsenter", "--net=" + b.n.host.Path, "unshare", "-m", "--propagation", "private", "sh", "-c", mounts, b.dir}
}

// write writes a network's configuration; the first by name is ctr's.
func (b *cniHost) write(name, text string) {
	b.n.t.Helper()
	if err := os.WriteFile(filepath.Join(b.conf, name), []byte(text), 0o644); err != nil {
		b.n.t.Fatal(err)
	}
}

// socket is the agent's address.
func (b *cniHost) socket() string { return "unix://" + filepath.Join(b.n.dir, "run", "stellar.sock") }

// cnitool runs cnitool and returns what it printed.
func (b *cniHost) cnitool(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	argv := append(append(b.through(), filepath.Join(b.tools, "cnitool")), args...)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "CNI_PATH=/opt/cni/bin", "NETCONFPATH=/etc/cni/net.d")
	var out, problems strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &problems
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("cnitool %s: %w: %s %s", strings.Join(args, " "), err, out.String(), problems.String())
	}
	return out.String(), nil
}

// ran runs a container with `ctr run --cni` to its end and returns what its
// program saw at its first instruction.
func (b *cniHost) ran(id string) sight {
	b.n.t.Helper()
	out, err := b.n.containerd.Output(testx.Run{
		ID: id, Image: testx.ProbeName, Through: b.through(), Flags: []string{"--cni"}, Args: []string{"probe", "now"},
	})
	if err != nil {
		b.n.t.Fatalf("%v\n%s\n%s", err, out, b.n.tail())
	}
	return readSight(b.n.t, out)
}

// sight is what the probe says of the network it has.
type sight struct {
	Interfaces map[string]struct {
		MAC   string
		MTU   int
		Up    bool
		Addrs []string
	}
	Default []string
}

func readSight(t testing.TB, out string) sight {
	t.Helper()
	var s sight
	if err := json.Unmarshal([]byte(out), &s); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return s
}

// address is that of an interface that is up beside a default route; invalid if
// there is none.
func (s sight) address(ifname string) netip.Addr {
	dev := s.Interfaces[ifname]
	if !dev.Up || len(s.Default) == 0 {
		return netip.Addr{}
	}
	for _, a := range dev.Addrs {
		if p, err := netip.ParsePrefix(a); err == nil && p.Addr().Is4() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// callPlugin makes one call for the interface eth0 and returns the plugin's error.
func callPlugin(t testing.TB, plugin, conf, command, id, netns string) *cnicall.Error {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := cnicall.Call{Name: command, Command: command, Stdin: conf, Env: []string{
		"CNI_COMMAND=" + command, "CNI_CONTAINERID=" + id, "CNI_NETNS=" + netns, "CNI_IFNAME=eth0",
	}}
	answer, err := c.Run(ctx, plugin)
	if err != nil {
		return &cnicall.Error{Msg: err.Error()}
	}
	return answer.Error()
}
