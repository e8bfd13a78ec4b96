package check

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// explain removes the findings that are consequences of another finding.
func explain(host string, found []api.CheckFinding) []api.CheckFinding {
	all := hostFindings{host: host, found: found}
	return slices.DeleteFunc(slices.Clone(found), func(f api.CheckFinding) bool {
		return all.repeatsRouteRule(f) || all.explains(f)
	})
}

// hostFindings are all findings of one host.
type hostFindings struct {
	host  string
	found []api.CheckFinding
}

// has reports whether a finding has the code and the subject. An empty subject matches every subject.
func (h hostFindings) has(code, subject string) bool {
	return slices.ContainsFunc(h.found, func(f api.CheckFinding) bool {
		return f.Code == code && (subject == "" || f.Subject == subject)
	})
}

// repeatsRouteRule reports whether an earlier finding names the same policy rule. One rule can divert many routes.
func (h hostFindings) repeatsRouteRule(f api.CheckFinding) bool {
	sameFix := func(o api.CheckFinding) bool { return o.Code == f.Code && o.Mend == f.Mend }
	return f.Code == cause.RouteRule && h.found[slices.IndexFunc(h.found, sameFix)] != f
}

// divertsSubnet reports whether a policy rule takes the packets for a subnet from the tunnel. Such a rule takes the
// monitor's probes too.
func (h hostFindings) divertsSubnet() bool {
	return slices.ContainsFunc(h.found, func(f api.CheckFinding) bool {
		_, err := netip.ParsePrefix(f.Subject)
		return f.Code == cause.RouteRule && err == nil
	})
}

// explains reports whether f is a consequence of another finding.
func (h hostFindings) explains(f api.CheckFinding) bool {
	uplinkIsDown := h.has(cause.UplinkDown, "")
	hostIsCutOff := uplinkIsDown || h.has(cause.NodeAddress, "")
	switch f.Code {
	case cause.NoLeader: // The fix of this finding, a recovery, would do harm.
		return hostIsCutOff || h.has(cause.PortFiltered, "")
	case cause.NodeAddress, cause.AddressDuplicate, cause.Neighbour, cause.RouteMissing, cause.RouteForeign, cause.RouteRule, cause.RPFilter,
		cause.Clock, cause.DNSUpstream, cause.IPv6Peer:
		return uplinkIsDown
	case cause.NotAdjacent:
		lacksWireGuard := h.has(cause.WireGuard, f.Subject) || h.has(cause.WireGuard, h.host)
		return uplinkIsDown || lacksWireGuard || h.has(cause.NoRelay, f.Subject)
	case cause.PeerUnreachable:
		tunnelFails := h.has(cause.NoRelay, f.Subject) || h.has(cause.WireGuard, "")
		peerIsOffLink := h.has(cause.NotAdjacent, f.Subject) && !tunnelFails
		return hostIsCutOff || peerIsOffLink
	case cause.AgentDown:
		isPeersAgent := f.Severity == api.SeverityWarning
		addressIsWrong := h.has(cause.AddressDuplicate, f.Subject) || h.has(cause.Neighbour, f.Subject)
		peerIsUnreachable := h.has(cause.NotAdjacent, f.Subject) || h.has(cause.PeerUnreachable, f.Subject)
		return (uplinkIsDown && isPeersAgent) || addressIsWrong || peerIsUnreachable
	case cause.DefaultRoute:
		return f.Subject == h.host && hostIsCutOff
	case cause.Forwarding, cause.PathMTU:
		return h.has(cause.BridgeMissing, "")
	case cause.TunnelKey, cause.NoRelay, cause.WireGuard:
		return hostIsCutOff
	case cause.UDPFiltered:
		return hostIsCutOff || h.has(cause.PeerUnreachable, f.Subject) || h.divertsSubnet()
	case cause.HostRoute:
		return h.has(cause.GatewayMissing, "")
	}
	return false
}
