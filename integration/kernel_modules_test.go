//go:build release && kernels

package integration

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// newModulesNode returns a node without containerd, and the modules that Stellar needs. It loads those modules, and
// keeps the kernel from loading any by itself until the test ends.
func newModulesNode(t *testing.T, host *testx.NetNS) (n *node, modules []string) {
	t.Helper()
	if parameters, err := os.ReadFile("/proc/cmdline"); err != nil || !strings.Contains(string(parameters), "stellar.throwaway_modules=1") {
		t.Fatal("this test unloads kernel modules, so it runs only in the job `modules` of packaging/kernels.sh")
	}
	dir := t.TempDir()
	n = &node{t: t, name: "a", host: host, dir: dir, log: filepath.Join(dir, "agent.log")}
	modules = strings.Fields(`nft_ct nft_chain_nat nft_nat nft_masq nft_fib_ipv4 nft_fib_ipv6 nft_reject_ipv4
		nft_reject_ipv6 nft_socket nft_meta_bridge nf_conntrack_netlink veth bridge wireguard sch_ingress cls_bpf`)
	if exec.Command("modinfo", "nft_counter").Run() == nil { // Since Linux 5.17 it is a part of nf_tables.
		modules = append(modules, "nft_counter")
	}
	n.loadModules(modules...)
	const loaderSetting = "/proc/sys/kernel/modprobe"
	loader, err := os.ReadFile(loaderSetting)
	if err := errors.Join(err, os.WriteFile(loaderSetting, []byte("\n"), 0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(n.stopAgent(syscall.SIGTERM), os.WriteFile(loaderSetting, loader, 0)); err != nil {
			t.Error(err)
		}
	})
	return n, modules
}

func (n *node) loadModules(names ...string) {
	n.t.Helper()
	if out, err := exec.Command("modprobe", append([]string{"-a"}, names...)...).CombinedOutput(); err != nil {
		n.t.Fatalf("modprobe: %v\n%s", err, out)
	}
}

// removeModule unloads a module. The last probe's namespace may use it until the kernel has destroyed that namespace.
func (n *node) removeModule(name string) {
	n.t.Helper()
	n.eventually(name+" is unloaded", func() error { return unloadModule(name) })
}

// unloadModule unloads a module after those that depend on it.
func unloadModule(name string) error {
	holders, err := os.ReadDir(filepath.Join("/sys/module", name, "holders"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, holder := range holders {
		err = errors.Join(err, unloadModule(holder.Name()))
	}
	return errors.Join(err, unix.DeleteModule(name, unix.O_NONBLOCK))
}

var modprobeCommand = regexp.MustCompile("`(?:sudo )?modprobe (\\w+)`")

// checkNamesModules expects `stellar check` to ask for exactly these modules.
func (n *node) checkNamesModules(want ...string) {
	n.t.Helper()
	var out strings.Builder
	check, start := n.host.Command(binary, "-a", "unix://"+filepath.Join(n.dir, "run", "stellar.sock"), "--timeout", "5m", "check")
	check.Stdout, check.Stderr = &out, &out
	if err := start(); err != nil {
		n.t.Fatal(err)
	}
	exit := check.Wait() // The absence of containerd is always a finding.
	var got []string
	for _, match := range modprobeCommand.FindAllStringSubmatch(out.String(), -1) {
		got = append(got, match[1])
	}
	n.t.Logf("check names %q", got)
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) || !strings.Contains(out.String(), cause.ContainerdDown) {
		n.t.Errorf("want %q; %v:\n%s", want, exit, &out)
	}
}

// TestModulesAreNamed removes each module in turn, and expects its name from `stellar check` before `cluster init`.
func TestModulesAreNamed(t *testing.T) {
	host := testx.NewNetNS(t)
	// At first no module is loaded. One that the kernel can load is not missing.
	(&node{t: t, host: host, dir: t.TempDir()}).checkNamesModules()

	n, modules := newModulesNode(t, host)
	dependents := map[string][]string{"bridge": {"nft_meta_bridge"}}
	for _, module := range append(modules, "nf_tables") {
		n.removeModule(module)
		removed := append(dependents[module], module)
		n.checkNamesModules(removed...)
		n.loadModules(removed...)
	}
}

// TestModulesMissingOnMember: `cluster init` refuses a kernel without an essential module. A node that is a member
// all the same can leave and be reset, and it comes up once the module is there.
func TestModulesMissingOnMember(t *testing.T) {
	n, modules := newModulesNode(t, testx.NewLAN(t, 1).Hosts[0])
	becomeMemberWithout := func(module string) {
		n.removeModule(module)
		n.refuses(5, "modprobe "+module, "cluster", "init")
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		n.startAgent("--init")
		n.awaitStatus("this node attaches no containers", "modprobe "+module)
		n.checkNamesModules(module)
	}
	n.startAgent()
	becomeMemberWithout("nf_tables")
	n.cli("cluster", "leave", "--yes")
	n.cli("agent", "reset", "--yes")
	n.loadModules(modules...)

	becomeMemberWithout("nft_masq")
	n.loadModules("nft_masq")
	n.eventually("the agent has set the host up", func() error {
		if log := n.tail(); !strings.Contains(log, "the kernel accepts the host's network") {
			return errors.New(log)
		}
		return nil
	})
	n.awaitStatus("addresses OK")
	n.awaitStatus("network OK")
}
