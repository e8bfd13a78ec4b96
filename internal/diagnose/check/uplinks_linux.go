package check

import (
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/uplinks"
)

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
