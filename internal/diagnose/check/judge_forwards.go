package check

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/portforward"
)

// portForwards judges the forwarded ports in which this node has a part. A failed probe is reported only if no
// other finding explains it, so this comes late.
func (j *judgement) portForwards() {
	for _, l := range j.f.ForwardedTo.Listeners {
		if from, outside := outsider[l.Ports.Reach()]; outside && len(j.f.Arrivals) > 0 {
			j.forwardDropped(l.Destination, publish.ListenerLabel, j.f.Arrivals[0], from)
		}
	}
	for _, t := range j.f.ForwardedTo.Targets {
		j.forwardDropped(t.Destination, publish.TargetLabel, j.f.linkTo(t.From[0]), outsider[publish.Anyone])
	}
	for _, f := range j.f.PortForwards {
		p := f.Problem
		if p == nil || f.Node != j.f.Node && f.TargetNode != j.f.Node || p.Code == cause.AgentDown {
			continue
		}
		other := f.Node
		if other == j.f.Node {
			other = f.TargetNode
		}
		if p.Code == cause.PortSilent && j.has(append([]string{cause.PortDropped}, pathCauses...), other) {
			continue
		}
		j.add(p.Severity, p.Code, p.Subject, fmt.Sprintf("port %s of node %s: %s", f.Listen(), f.Node, p.Message), p.Mend)
	}
}

// forwardDropped reports the rules that drop a client's packets after this node has translated them.
func (j *judgement) forwardDropped(d portforward.Destination, label int, in string, client netip.Addr) {
	out := j.f.linkTo(d.Addr)
	if in == "" || out == "" {
		return
	}
	packet := j.f.packet(in, out, client, d.Addr)
	packet.Label = label
	j.dropsPort(d.Ports, packet, func(where, rule string) string {
		return fmt.Sprintf("%s drops connections to the forwarded port %d/%s: %s", where, d.Ports.HostPort, d.Ports.ProtocolName(), rule)
	})
}

// linkTo returns the interface of the main table's longest route to an address; "" if there is none.
func (f Facts) linkTo(a netip.Addr) string {
	var best nlx.TableRoute
	for _, r := range f.Tables {
		if r.Table == unix.RT_TABLE_MAIN && r.Dst.Contains(a) && r.Dst.Bits() > best.Dst.Bits() {
			best = r
		}
	}
	if !slices.ContainsFunc(f.Links, func(l nlx.Link) bool { return l.Index == best.Index }) {
		return ""
	}
	return f.LinkName(best.Index)
}
