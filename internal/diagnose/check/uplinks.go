package check

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/uplinks"
)

// uplinks reports an uplink that is down, or whose MTU is below the containers' MTU.
func (j *judgement) uplinks() {
	f := &j.f
	byDefault, _ := f.DefaultLink()
	var tooLarge []string
	largest := 0
	for _, e := range slices.Concat(f.Endpoints, f.Beside) {
		if l, _ := f.Link(e.HostIfname); l.MTU > byDefault.MTU {
			tooLarge, largest = appendOnce(tooLarge, f.nameOf(e.Owner.Namespace+"/"+e.Owner.ID)), max(largest, l.MTU)
		}
	}
	for _, found := range trace.UplinkFindings(f.hostFacts(), largest) {
		if found.Code == cause.PathMTU {
			found = affecting(found, "container", tooLarge)
		}
		j.record(found)
	}
}

// SourceRouted is a port that is published on a host address with source-based routing: a policy rule selects a
// separate routing table for packets from that address.
type SourceRouted struct {
	Uplink string
	Addr   netip.Addr
	Table  uint32
	Port   Published
	// Copyable is true if the agent can copy the host's policy rule, so that the rule also applies to containers'
	// replies.
	Copyable bool
	// Request and Reply are the kernel's route lookups for a remote client's packet and for the reply.
	Request, Reply nlx.Lookup
}

// uplinkHost converts the facts to the input of package uplinks. It also returns the uplinks that carry container
// traffic.
func (f Facts) uplinkHost() (uplinks.Host, []nlx.Link) {
	h := uplinks.Host{Links: f.Links, Addrs: f.Addrs, Rules: f.Rules}
	for _, r := range f.Tables {
		if r.Table == unix.RT_TABLE_MAIN {
			h.Routes = append(h.Routes, r.Route)
		}
	}
	return h, h.Select(f.Arrivals)
}

// forwarders returns the names of the uplinks on which IP forwarding must be on.
func (f Facts) forwarders() []string {
	_, links := f.uplinkHost()
	names := slices.Concat(f.Arrivals, uplinks.Names(links))
	slices.Sort(names)
	return slices.Compact(names)
}

// sourceTable returns the routing table that a policy rule selects for packets from a.Addr. It considers only tables
// that have a default route through a.Link, the uplink on which connections arrive. It ignores Stellar's own rules, such
// as an exit's.
func (f Facts) sourceTable(a uplinks.Arrival) (uint32, bool) {
	for _, r := range f.Rules {
		selectsAddress := r.Protocol != uplinks.Protocol && r.Lookup && r.Src.Contains(a.Addr)
		if selectsAddress && slices.ContainsFunc(f.Tables, func(t nlx.TableRoute) bool {
			return t.Table == r.Table && t.Default() && t.Index == a.Link.Index
		}) {
			return r.Table, true
		}
	}
	return 0, false
}

// The sourceRouting check covers hosts that choose an uplink by source address, as with `ip rule add from ADDRESS`. If
// a request reaches a published port through one uplink, the reply must leave through the same uplink. The check warns
// if it does not, or if the reverse path filter drops the request.
func (j *judgement) sourceRouting() {
	f := j.f
	for _, s := range f.SourceRouted {
		uplink, _ := f.Link(s.Uplink)
		// If the host has its own fwmark rule for the table, that rule may already route the replies correctly.
		ownMarks := slices.ContainsFunc(f.Rules, func(r nlx.PolicyRule) bool {
			selectsByMark := r.Mask != 0 && !r.Src.IsValid()
			return r.Protocol != uplinks.Protocol && r.Table == s.Table && selectsByMark
		})
		port := fmt.Sprintf("the published port %s of container %s", s.Port.Range, s.Port.Who)
		switch {
		case f.ForwardingOff(s.Uplink): // Disabled forwarding has its own finding.
		case s.Reply.Err != nil || s.Reply.Index != uplink.Index:
			if ownMarks {
				continue
			}
			how := "have no route"
			if s.Reply.Err == nil {
				how = "leave by " + f.LinkName(s.Reply.Index)
			}
			why, fix := "Stellar's copy of the host's rule for that address is missing or comes too late", cause.Fix{Text: cause.FixRestart()}
			if !s.Copyable {
				why, fix = "Stellar follows only rules that select by addresses alone", cause.FixPolicyRule(fmt.Sprintf("from %s lookup %d", s.Addr, s.Table))
				fix.Caveat.Effect = "the rule names today's address, so replace it when " + s.Uplink + " gets another one"
			}
			j.warnFix(cause.RouteRule, s.Uplink, fmt.Sprintf("replies of %s to clients that call %s on %s %s: %s", port, s.Addr, s.Uplink, how, why), fix)
		case s.Request.Err != nil:
			j.warnFix(cause.RPFilter, s.Uplink, fmt.Sprintf("the reverse path filter of %s drops packets for %s at %s", s.Uplink, port, s.Addr),
				cause.FixSysctl(cause.Sysctl(s.Uplink, "src_valid_mark"), 1))
		}
	}
}

// The sourceRouting step fills in Facts.SourceRouted. It looks for uplinks that have their own routing table, selected
// by a rule such as `from ADDRESS lookup TABLE`. For each one, it picks a published port and asks the kernel how a
// request and its reply would be routed.
func (c *collector) sourceRouting() {
	f := c.f
	h, links := f.uplinkHost()
	routes := h.SourceRoutes(links)
	marking := !f.FiltersRead || slices.ContainsFunc(f.Filters.Chains, func(c *firewall.Chain) bool { return c.Table == layout.Table && c.Name == layout.ReplyMarks })
	for _, a := range h.Arrivals(links) {
		table, routed := f.sourceTable(a)
		i := slices.IndexFunc(f.Published, func(p Published) bool { return p.Reach() != publish.Host && (!p.Host.IsValid() || p.Host == a.Addr) })
		if !routed || i < 0 {
			continue
		}
		s := SourceRouted{Uplink: a.Link.Name, Addr: a.Addr, Table: table, Port: f.Published[i]}
		var mark uint32
		for _, r := range routes {
			if slices.ContainsFunc(r.Arrivals, func(b uplinks.Arrival) bool { return b.Addr == a.Addr && b.Link.Index == a.Link.Index }) {
				s.Copyable = true
				if marking {
					mark = r.Mark
				}
			}
		}
		hostLink, ok := f.Link(s.Port.HostIfname)
		if !ok {
			continue
		}
		if hostLink.MasterIndex != 0 {
			hostLink.Index = hostLink.MasterIndex
		}
		s.Request = f.Route(nlx.Query{Dst: s.Port.Address, Src: remoteClient, In: a.Link.Index, Mark: mark}).Lookup
		s.Reply = f.Route(nlx.Query{Dst: remoteClient, Src: s.Port.Address, In: hostLink.Index, Mark: mark}).Lookup
		f.SourceRouted = append(f.SourceRouted, s)
	}
}
