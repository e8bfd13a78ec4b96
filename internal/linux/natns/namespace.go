package natns

import (
	"errors"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/linux/rules"
)

// table is the name of the nftables table inside a namespace.
const table = "stellar-external"

// Namespace is an open network namespace.
type Namespace struct{ file *os.File }

// Close releases the descriptor. The namespace stays mounted.
func (ns *Namespace) Close() error { return ns.file.Close() }

func (ns *Namespace) handle() netns.NsHandle { return netns.NsHandle(ns.file.Fd()) }

// Range is a range of TCP or UDP ports, including both ends.
type Range struct {
	Protocol    uint8
	First, Last uint16
}

// Translation says which ports of a namespace lead to the same ports of a target. Pings lead to the target too. With the
// zero Translation, nothing passes.
type Translation struct {
	Target netip.Addr
	Ports  []Range
}

// Equal reports whether two translations are the same.
func (t Translation) Equal(other Translation) bool {
	return t.Target == other.Target && slices.Equal(t.Ports, other.Ports)
}

// Translate makes the namespace forward what t lists, and nothing else. Open connections go on if t still has their
// target and port, and end otherwise. Translate is idempotent, and needs no interface in the namespace.
func (ns *Namespace) Translate(t Translation) error {
	keeper := rules.New(int(ns.handle()))
	defer keeper.Close()
	if err := keeper.Section(table, func() {}, rules.IPv4).Sync(t.tables(), nil); err != nil {
		return err
	}
	if err := nsx.Do(ns.handle(), ignorePings); err != nil {
		return err
	}
	// Forwarding follows the table, so that the namespace never forwards without a filter.
	if err := nsx.Do(ns.handle(), enableForwarding); err != nil {
		return err
	}
	conntrack, err := nlx.Dial(ns.handle(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer conntrack.Close()
	_, err = conntrack.DeleteFlowsIf(t.outdates)
	return err
}

// ignorePings keeps the calling thread's namespace from answering the pings that it does not translate: those by IPv6,
// and those to a closed service. An answer would make the target look reachable.
func ignorePings() error {
	if err := os.WriteFile("/proc/sys/net/ipv4/icmp_echo_ignore_all", []byte("1"), 0); err != nil {
		return err
	}
	err := os.WriteFile("/proc/sys/net/ipv6/icmp/echo_ignore_all", []byte("1"), 0)
	if errors.Is(err, os.ErrNotExist) { // The kernel has no IPv6.
		return nil
	}
	return err
}

// enableForwarding lets the calling thread's namespace forward. Packets leave by the interface at which they arrived,
// so the kernel would also send ICMP redirects, which tell clients to bypass the namespace.
func enableForwarding() error {
	const dir = "/proc/sys/net/ipv4/"
	interfaces, err := os.ReadDir(dir + "conf")
	if err != nil {
		return err
	}
	for _, name := range interfaces {
		err := os.WriteFile(dir+"conf/"+name.Name()+"/send_redirects", []byte("0"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) { // An interface may have been deleted meanwhile.
			return err
		}
	}
	return os.WriteFile(dir+"ip_forward", []byte("1"), 0)
}

// tables returns the namespace's ruleset. The chain "forward" checks each packet against the target and the ports, so a
// connection ends with its port even if its conntrack entry stays.
func (t Translation) tables() []rules.Table {
	const dnatPriority, snatPriority = -100, 100
	const echoReply, echoRequest = 0, 8
	translated, target := rules.ConnStatus.Has(rules.StatusTranslated), t.Target.AsSlice()
	var dnat, forward []rules.Rule
	pass := func(what string, request, reply rules.Expr) {
		dnat = append(dnat, rules.NewRule(what, request, rules.SendToAddr(t.Target)))
		forward = append(forward,
			rules.NewRule("requests", rules.Destination.Is(target...), request, translated, rules.Accept()),
			rules.NewRule("replies", rules.Source.Is(target...), reply, translated, rules.Accept()))
	}
	for _, r := range t.Ports {
		protocol, count := rules.Protocol.Is(r.Protocol), int(r.Last-r.First)+1
		toPort, fromPort := rules.DestPort.Between(r.First, count), rules.SourcePort.Between(r.First, count)
		pass("listed ports", slices.Concat(protocol, toPort), slices.Concat(protocol, fromPort))
	}
	if t.Target.IsValid() {
		pass("pings", slices.Concat(rules.IsICMP(), rules.ICMPType.Is(echoRequest)), slices.Concat(rules.IsICMP(), rules.ICMPType.Is(echoReply)))
	}
	forward = append(forward,
		rules.NewRule("ICMP errors", rules.IsICMP(), rules.ConnState.Has(rules.StateRelated), translated, rules.Accept()),
		rules.NewRule("everything else", rules.Count(), rules.Drop()))
	masquerade := []rules.Rule{rules.NewRule("replies return to the namespace", translated, rules.Masquerade())}
	return []rules.Table{{Family: rules.IPv4, IPv4Only: true, Chains: []rules.Chain{
		{Name: "prerouting", Type: rules.NAT, Hook: rules.Prerouting, Priority: dnatPriority, Rules: dnat},
		{Name: "forward", Type: rules.Filter, Hook: rules.Forward, Rules: forward},
		{Name: "postrouting", Type: rules.NAT, Hook: rules.Postrouting, Priority: snatPriority, Rules: masquerade},
	}}}
}

// outdates reports whether t would translate a tracked connection differently. A UDP client or a ping that keeps
// sending would otherwise stay with the former target, or stay untranslated.
func (t Translation) outdates(f nlx.Flow) bool {
	listed := slices.ContainsFunc(t.Ports, func(r Range) bool {
		return r.Protocol == f.Protocol && r.First <= f.Dst.Port() && f.Dst.Port() <= r.Last
	})
	mayBePing := f.Protocol == unix.IPPROTO_ICMP && t.Target.IsValid()
	if listed || mayBePing {
		return f.ReplySrc.Addr() != t.Target
	}
	return f.ReplySrc.Addr() != f.Dst.Addr()
}

// ProbeSource returns the source for probes from inside the namespace. It is valid until Close.
func (ns *Namespace) ProbeSource() probe.Source { return probe.In(int(ns.handle())) }
