package netsetup

import (
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/uplinks"
)

// syncPolicy updates Stellar's routing rules, and the nftables rules that mark replies. The caller must hold syncMu.
//
// A failure is not fatal, because containers can run without policy routing or conntrack labels. The error is logged
// once, and the next audit retries.
func (fw *forwarding) syncPolicy(c *nlx.Conn, h *hostState, opened []nlx.Link, replies []portforward.ReplyRoute) {
	var want []nlx.PolicyRule
	fw.state.sourceRoutes, want = fw.planPolicy(h, opened, fw.filters.networks.Load().subnets(false), fw.ports.remotes())
	want = append(want, portforward.PolicyRules(replies, h.Rules)...)
	relayRules, relayErr := fw.syncRelay(c, h)
	want = append(want, relayRules...)
	fw.warnPolicy(&fw.state.warned, errors.Join(relayErr, syncPolicyRules(c, h, want), fw.syncValidMark(h, fw.state.sourceRoutes, replies), fw.syncReplies()))
}

// planPolicy returns the source routes and Stellar's routing rules for one address family. subnets lists this node's
// subnets, beginning with the default network. remotes lists the transit addresses to which this node forwards ports.
func (fw *forwarding) planPolicy(h *hostState, opened []nlx.Link, subnets, remotes []netip.Prefix) ([]uplinks.SourceRoute, []nlx.PolicyRule) {
	foreign, opened := fw.withoutTunnel(h.uplinks), fw.withoutTunnel(opened)
	routes := h.SourceRoutes(foreign)
	want := uplinks.SourceRules(routes, slices.Concat(subnets, remotes))
	// Routing rules slow down every lookup, so they are omitted on a host with a single network card.
	if len(foreign) > 1 || len(opened) > 1 || slices.ContainsFunc(opened, isBridge) {
		want = slices.Concat(want, uplinks.TransitExceptions(remotes), uplinks.TransitRules(uplinks.Names(opened), subnets[0]))
	}
	return routes, want
}

func (fw *forwarding) withoutTunnel(links []nlx.Link) []nlx.Link {
	return slices.DeleteFunc(slices.Clone(links), func(l nlx.Link) bool { return l.Name == fw.cfg.Tunnel })
}

// warnPolicy logs a policy routing error. It stores the message in *last to avoid logging the same error twice in a
// row.
func (fw *forwarding) warnPolicy(last *string, err error) {
	if err == nil {
		*last = ""
	} else if err.Error() != *last {
		*last = err.Error()
		fw.log.Warn("policy routing for the uplinks failed, will retry", "err", brief(err))
	}
}

func isBridge(l nlx.Link) bool { return l.Kind == "bridge" }

func (fw *forwarding) syncReplies() error {
	routes := slices.Concat(fw.state.sourceRoutes, fw.state.sourceRoutes6)
	return fw.filters.rules.Update(func(node *noderules.Node) { node.SourceRoutes = routes })
}

// syncPolicyRules replaces Stellar's routing rules with want. It stops at the first error. Continuing could install a
// drop rule without the rules that exempt legitimate packets from it.
func syncPolicyRules(c *nlx.Conn, h *hostState, want []nlx.PolicyRule) error {
	add, remove := h.Diff(want)
	for _, r := range add {
		if err := c.PolicyRuleAdd(r); err != nil {
			return err
		}
	}
	for _, r := range remove {
		if err := c.PolicyRuleDel(r); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// syncValidMark maintains the sysctl src_valid_mark, which makes the reverse path filter consider packet marks.
//
// The interfaces of the given routes get the sysctl, unless the host has its own mark-based routing rules. On such a
// host, the sysctl would also affect unrelated traffic. If a network has an exit, all uplinks are treated alike. On all
// remaining interfaces, syncValidMark turns the sysctl off if Stellar has enabled it.
func (fw *forwarding) syncValidMark(h *hostState, routes []uplinks.SourceRoute, replies []portforward.ReplyRoute) error {
	needed := map[int]bool{}
	if loadOrZero(&fw.ports.applied).Spec.Exit.PolicyRouted {
		for _, l := range fw.withoutTunnel(h.uplinks) {
			needed[l.Index] = !h.RoutesByMark()
		}
	}
	for _, r := range replies {
		needed[r.Index] = !h.RoutesByMark()
	}
	for _, s := range routes {
		for _, a := range s.Arrivals {
			needed[a.Link.Index] = !h.RoutesByMark()
		}
	}
	var errs []error
	for _, l := range h.Links {
		from, to := uplinks.Opened, 0
		if needed[l.Index] {
			from, to = to, from
		}
		if int(l.IPv4[nlx.ConfSrcValidMark]) == from {
			errs = append(errs, fw.inHost(func() error {
				_, err := swapConf(l.Name, "src_valid_mark", from, to)
				return err
			}))
		}
	}
	return errors.Join(errs...)
}

// syncPolicy6 is syncPolicy for IPv6. syncMu is held.
func (fw *forwarding) syncPolicy6(c *nlx.Conn, h *hostState, opened []nlx.Link, prefix ula.Prefix) {
	var subnets []netip.Prefix
	for _, s := range fw.filters.networks.Load().subnets(false) {
		subnets = append(subnets, prefix.Subnet(s))
	}
	// Keep only the uplinks. If Stellar has enabled all.forwarding, the list also contains interfaces that belong to
	// other programs' containers and VMs.
	opened = slices.DeleteFunc(slices.Clone(opened), func(l nlx.Link) bool { return !hasLink(h.uplinks, l.Index) })
	var want []nlx.PolicyRule
	fw.state.sourceRoutes6, want = fw.planPolicy(h, opened, subnets, nil)
	for i := range want {
		want[i].IPv6 = true
	}
	fw.warnPolicy(&fw.state.warned6, errors.Join(syncPolicyRules(c, h, want), fw.syncReplies()))
}
