// Package kernelprobe asks the kernel for the features that Stellar needs, by trying each of them. That also works in
// a container, which cannot read its host's list of modules.
//
// The trials run in a temporary network namespace. The kernel loads modules for them, and nothing else changes.
// No result is cached, because an operator may load a module at any time.
//
// The package runs in the agent and in `stellar check`. Start reading at probe_linux.go.
package kernelprobe

import (
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// Result holds the outcome of the probes.
type Result struct {
	Missing []feature.Missing
	// Ptrace explains why this process cannot trace other processes. It is empty if tracing works.
	Ptrace string
	// InContainer is set if this process runs in a container, and so shares the host's kernel.
	InContainer bool
}

// Run checks whether the kernel supports ptrace and the wanted features. If some checks cannot be run, it returns an
// error together with the results of the other checks.
func Run(wanted func(feature.Feature) bool) (Result, error) {
	result := Result{Ptrace: hold.Permitted(), InContainer: feature.InContainer()}
	file, err := nsx.New()
	if err != nil {
		return result, err
	}
	defer file.Close()
	namespace := netns.NsHandle(file.Fd())
	conn, err := nlx.Dial(namespace, unix.NETLINK_ROUTE)
	if err != nil {
		return result, err
	}
	defer conn.Close()
	keeper := rules.New(int(namespace))
	defer keeper.Close()
	result.Missing, err = keeper.Probe(wanted)

	try := func(f feature.Feature, trial func() error) (works bool) {
		if !wanted(f) {
			return false
		}
		answer := trial()
		if isRefusal(answer) {
			result.Missing = append(result.Missing, feature.Missing{Feature: f, Err: answer})
		} else if answer != nil {
			err = errors.Join(err, fmt.Errorf("try %s: %w", f.Name, answer))
		}
		return answer == nil
	}
	try(feature.Veth, func() error { return tryEthernetLink(conn, "veth") })
	try(feature.Bridge, func() error { return tryEthernetLink(conn, "bridge") })
	try(feature.WireGuard, func() error { return conn.LinkAdd(newLink("wireguard")) })
	try(feature.PolicyRouting, func() error { return conn.PolicyRuleAdd(nlx.PolicyRule{Priority: 1, Lookup: true, Table: 1}) })
	try(feature.ConntrackNetlink, func() error { return tryConntrack(namespace) })
	if try(feature.Clsact, conn.AddClsact(loopbackIndex).Send) {
		filter := netlink.FilterAttrs{LinkIndex: loopbackIndex, Handle: 1, Parent: netlink.HANDLE_MIN_INGRESS, Priority: tcfilter.Priority, Protocol: unix.ETH_P_IP}
		try(feature.BPFClassifier, func() error { return conn.FilterAddClassicBPF(filter, tcfilter.DropLoopback()) })
	}
	try(feature.BPF, fastpath.TryBPF)
	return result, err
}

// isRefusal reports whether err means that the kernel lacks or denies a feature. It returns false for transient errors,
// such as a timeout or a lack of memory.
func isRefusal(err error) bool {
	switch code, _ := errors.AsType[unix.Errno](err); code {
	case unix.ENOENT, unix.EOPNOTSUPP, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT, unix.ENOSYS, unix.EINVAL, unix.EPERM, unix.EACCES:
		return true
	}
	return false
}

func newLink(kind string) *netlink.GenericLink {
	link := &netlink.GenericLink{LinkAttrs: netlink.NewLinkAttrs(), LinkType: kind}
	link.Name = kind
	return link
}

// tryEthernetLink probes a link driver by requesting a link with an invalid MAC address. Only the driver checks the
// address, so EADDRNOTAVAIL proves that the driver exists. No link is created, which avoids a slow deletion.
func tryEthernetLink(conn *nlx.Conn, kind string) error {
	link := newLink(kind)
	link.HardwareAddr = make(net.HardwareAddr, 6)
	if err := conn.LinkAdd(link); !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}

func tryConntrack(namespace netns.NsHandle) error {
	conn, err := nlx.Dial(namespace, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Flows()
	return err
}
