package testx

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// netnsDir is where ip(8) looks for namespaces by name.
const netnsDir = "/run/netns"

// NetNS is a throw-away network namespace with lo up. It is pinned by a mount
// and by an open descriptor until the test ends.
type NetNS struct {
	Name string // for ip -n NAME
	Path string // /run/netns/NAME
	FD   int
	// UserNS is the path of the user namespace that owns this namespace. It is empty for the test's own.
	UserNS string
	file   *os.File
}

// NewNetNS makes a namespace that lives as long as the test.
func NewNetNS(t TB) *NetNS {
	t.Helper()
	return pinNetNS(t, "add")
}

// pinNetNS returns the namespace that `ip netns VERB NAME ARGS` mounts.
func pinNetNS(t TB, verb string, args ...string) *NetNS {
	t.Helper()
	need.Root(t)
	need.Programs(t, "ip", "nft", "nsenter", "sysctl")
	ns, err := newNetNS(t, verb, args)
	if err != nil {
		t.Fatalf("make network namespace: %v", err)
	}
	t.Cleanup(func() {
		if err := ns.Close(); err != nil {
			t.Logf("remove network namespace: %v", err)
		}
	})
	ns.Run(t, "ip", "link", "set", "lo", "up")
	return ns
}

func newNetNS(log Logger, verb string, args []string) (*NetNS, error) {
	sweepNetNS(log)
	name := fmt.Sprintf("%s%d-%s-%s", dirPrefix, os.Getpid(), pidNamespace(), strings.ToLower(rand.Text()[:8]))
	ns := &NetNS{Name: name, Path: filepath.Join(netnsDir, name), FD: -1}
	// The first `ip netns add` on a machine bind-mounts netnsDir onto itself. A namespace that was mounted there earlier
	// could then no longer be unmounted, so call ip(8) instead of mounting the namespace directly.
	out, err := exec.Command("ip", append([]string{"netns", verb, name}, args...)...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("ip netns %s: %w: %s", verb, err, bytes.TrimSpace(out))
	}
	if ns.file, err = os.Open(ns.Path); err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	ns.FD = int(ns.file.Fd())
	return ns, nil
}

// Close unpins the namespace; it dies with its last process. It is idempotent.
func (ns *NetNS) Close() error {
	if ns.file != nil {
		ns.file.Close()
	}
	return removeNetNS(ns.Path)
}

func removeNetNS(path string) error {
	var err error
	for err == nil { // there may be several, one over the other, when a mount namespace was copied meanwhile
		err = unix.Unmount(path, unix.MNT_DETACH)
	}
	if !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// sweepNetNS removes what dead processes of this PID namespace have left.
func sweepNetNS(log Logger) {
	left, _ := filepath.Glob(filepath.Join(netnsDir, dirPrefix+"*-"+pidNamespace()+"-*"))
	for _, path := range left {
		pid, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(path), dirPrefix), "-")
		n, err := strconv.Atoi(pid)
		if err != nil || syscall.Kill(n, 0) == nil {
			continue
		}
		log.Logf("removed namespace %s: %v", path, removeNetNS(path))
	}
}

// Do runs fn with the namespace as the current one; see nsx.Do.
func (ns *NetNS) Do(fn func() error) error { return nsx.Do(netns.NsHandle(ns.FD), fn) }

// Command prepares a program and returns how to start it inside the namespace.
func (ns *NetNS) Command(name string, args ...string) (cmd *exec.Cmd, start func() error) {
	if takesXtablesLock.MatchString(name) {
		args = append([]string{"-w"}, args...)
	}
	cmd = exec.Command(name, args...)
	return cmd, func() error { return ns.Do(cmd.Start) }
}

// takesXtablesLock matches the programs that may belong to legacy iptables. All network namespaces share its lock, and
// without -w it fails while another test holds that lock.
var takesXtablesLock = regexp.MustCompile(`(^|/)ip6?tables(-legacy)?(-restore)?$`)

// WithoutNamespaceWarning removes a warning from a program's output. `ip` prints that warning if another test creates or
// deletes a named namespace while it lists links.
func WithoutNamespaceWarning(output string) string {
	return strings.ReplaceAll(output, "Error: Peer netns reference is invalid.\n", "")
}

// Output runs a program inside the namespace and returns all that it printed; see WithoutNamespaceWarning.
func (ns *NetNS) Output(name string, args ...string) (string, error) {
	cmd, start := ns.Command(name, args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	printed := WithoutNamespaceWarning(out.String())
	if err != nil {
		return printed, fmt.Errorf("%s in %s: %w: %s", cmd, ns.Name, err, strings.TrimSpace(printed))
	}
	return printed, nil
}

// Run is Output for programs that must succeed.
func (ns *NetNS) Run(t TB, name string, args ...string) string {
	t.Helper()
	out, err := ns.Output(name, args...)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return out
}

// Sleeper starts a process that does nothing inside the namespace and returns
// its pid. It ends with the test.
func Sleeper(t TB, ns *NetNS) int {
	t.Helper()
	pid, _ := StartSleeper(t, ns)
	return pid
}

// StartSleeper is Sleeper that can be ended earlier; kill returns when the
// process has gone and may be called again. With a nil namespace the process is
// the only thing that holds a namespace of its own, as a container's init does.
func StartSleeper(t TB, ns *NetNS) (pid int, kill func()) {
	t.Helper()
	need.Root(t)
	cmd := exec.Command("sleep", "infinity")
	start := cmd.Start
	if ns == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	} else {
		start = func() error { return ns.Do(cmd.Start) }
	}
	if err := start(); err != nil {
		t.Fatalf("start sleeper: %v", err)
	}
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
	kill = func() {
		_ = cmd.Process.Kill()
		<-done
	}
	t.Cleanup(kill)
	return cmd.Process.Pid, kill
}

// LAN is some hosts on one Ethernet: host i has 192.0.2.(i+1)/24 on eth0 and its
// default route by Outside, which has 192.0.2.254 and knows of no other network.
type LAN struct {
	Outside *NetNS
	Hosts   []*NetNS
	Routers map[int]*NetNS // of homes, by their host
	// PublicSwitch is true if the hosts share a switch with public addresses. A cluster takes plain routes there only
	// with encrypt=remote.
	PublicSwitch bool
}

// NewLAN makes a LAN of hosts; it ends with the test.
func NewLAN(t TB, hosts int) *LAN {
	t.Helper()
	lan := &LAN{Outside: NewNetNS(t), PublicSwitch: true}
	lan.Outside.Run(t, "ip", "link", "add", "lan", "type", "bridge")
	lan.Outside.Run(t, "ip", "address", "add", "192.0.2.254/24", "dev", "lan")
	lan.Outside.Run(t, "ip", "link", "set", "lan", "up")
	for i := range hosts {
		host := NewNetNS(t)
		port := "port" + strconv.Itoa(i+1)
		lan.Outside.Run(t, "ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", host.Name)
		lan.Outside.Run(t, "ip", "link", "set", port, "master", "lan", "up")
		host.Run(t, "ip", "address", "add", fmt.Sprintf("192.0.2.%d/24", i+1), "dev", "eth0")
		host.Run(t, "ip", "link", "set", "eth0", "up")
		host.Run(t, "ip", "route", "add", "default", "via", "192.0.2.254")
		lan.Hosts = append(lan.Hosts, host)
	}
	for _, host := range lan.Hosts {
		waitCarrier(t, host, "eth0")
	}
	return lan
}

// NewSites makes hosts that are each on a link of their own, as machines of several
// providers are: host i has 192.0.2.(i+1)/32 on eth0 and reaches the others by the router
// Outside, 192.0.2.254, which knows of no other network. The hosts in homes are behind a
// router that has that address and translates theirs, which is 192.168.1.2/24 in each home.
func NewSites(t TB, hosts int, homes ...int) *LAN {
	t.Helper()
	lan := &LAN{Outside: NewNetNS(t), Routers: map[int]*NetNS{}}
	lan.Outside.Run(t, "sysctl", "-qw", "net.ipv4.ip_forward=1")
	for i := range hosts {
		host := NewNetNS(t)
		edge, uplink := host, "eth0"
		if slices.Contains(homes, i) {
			edge, uplink = NewNetNS(t), "wan"
		}
		port, address := "port"+strconv.Itoa(i+1), fmt.Sprintf("192.0.2.%d/32", i+1)
		lan.Outside.Run(t, "ip", "link", "add", port, "type", "veth", "peer", "name", uplink, "netns", edge.Name)
		lan.Outside.Run(t, "ip", "address", "add", "192.0.2.254/32", "dev", port)
		lan.Outside.Run(t, "ip", "link", "set", port, "up")
		lan.Outside.Run(t, "ip", "route", "add", address, "dev", port)
		edge.Run(t, "ip", "address", "add", address, "dev", uplink)
		edge.Run(t, "ip", "link", "set", uplink, "up")
		edge.Run(t, "ip", "route", "add", "192.0.2.254", "dev", uplink)
		edge.Run(t, "ip", "route", "add", "default", "via", "192.0.2.254")
		if edge != host {
			home(t, edge, host)
			lan.Routers[i] = edge
		}
		lan.Hosts = append(lan.Hosts, host)
	}
	for _, host := range lan.Hosts {
		waitCarrier(t, host, "eth0")
	}
	return lan
}

// home puts host behind the router edge.
func home(t TB, edge, host *NetNS) {
	t.Helper()
	edge.Run(t, "sysctl", "-qw", "net.ipv4.ip_forward=1")
	edge.Run(t, "nft", "add table ip home; add chain ip home out { type nat hook postrouting priority 100; }; add rule ip home out oifname wan masquerade; "+
		"add chain ip home in { type filter hook forward priority 0; }; add rule ip home in iifname wan ct state new drop")
	edge.Run(t, "ip", "link", "add", "lan", "type", "veth", "peer", "name", "eth0", "netns", host.Name)
	edge.Run(t, "ip", "address", "add", "192.168.1.1/24", "dev", "lan")
	edge.Run(t, "ip", "link", "set", "lan", "up")
	host.Run(t, "ip", "address", "add", "192.168.1.2/24", "dev", "eth0")
	host.Run(t, "ip", "link", "set", "eth0", "up")
	host.Run(t, "ip", "route", "add", "default", "via", "192.168.1.1")
}

// waitCarrier waits until the kernel has acted on a link's carrier, which it does a
// moment after both ends are up: from then on the link looks the same.
func waitCarrier(t TB, ns *NetNS, link string) {
	t.Helper()
	for end := time.Now().Add(wait.Timeout); ; time.Sleep(time.Millisecond) {
		out := ns.Run(t, "ip", "-o", "link", "show", "dev", link)
		if strings.Contains(out, " state UP ") {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("no carrier: %s", out)
		}
	}
}
