package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Probe is the result of sending test packets from a temporary endpoint.
type Probe struct {
	Network string
	Peer    string // the node that has the Target, or "" if Target is the DNS server
	Target  netip.Addr
	Problem string // empty if the probe was answered
}

// Unsent explains why probes could not be sent.
type Unsent struct {
	Peer   string // the node that provided no probe endpoint, or "" if the cause is on this node
	Reason string
	// Excused suppresses the finding. It is set if probes cannot be expected to work, for example because the agent is
	// down.
	Excused bool
}

// String formats the reason as a note for api.CheckReport.
func (u Unsent) String() string {
	if u.Peer == "" {
		return "probes: " + u.Reason
	}
	return fmt.Sprintf("probes to node %s: %s", u.Peer, u.Reason)
}

var (
	// localCauses are the codes of faults that keep containers from reaching their own host.
	localCauses = cause.Codes(cause.Local)
	// pathCauses are the codes of faults that can explain a failed probe to any other node.
	pathCauses = cause.Codes(cause.Local | cause.OnPath)
)

// MaySettle reports whether any finding may disappear by itself once a change in progress has finished.
func MaySettle(found []api.CheckFinding) bool {
	return slices.ContainsFunc(found, func(f api.CheckFinding) bool {
		agentRetries := f.Code == cause.Endpoint && f.Severity == api.SeverityWarning
		return cause.KindOf(f.Code).Is(cause.Transient) || agentRetries
	})
}

// The probes check adds an error for each failed probe, unless an earlier finding already explains the failure. It must
// therefore run after the other checks.
func (j *judgement) probes() {
	for _, p := range j.f.Probes {
		switch {
		case p.Problem == "":
		case p.Peer == "":
			if !j.has(append([]string{cause.DNSUnreachable, cause.CheckDNS}, localCauses...), "") {
				j.error(cause.DNSUnreachable, j.f.Node, fmt.Sprintf("containers of network %s resolve no names: a query to the DNS server at %s failed (%s)%s", p.Network, p.Target, p.Problem, j.f.dnsWarning()),
					cause.FixDNS(DNSServerFails(j.f.Status)))
			}
		case j.relayIsDown(p.Peer):
		case !j.has(pathCauses, p.Peer) && !(p.Target.Is6() && j.has([]string{cause.IPv6Host}, "")):
			j.error(cause.PacketsLost, p.Peer, fmt.Sprintf("containers of network %s do not reach those of node %s: a probe to %s failed (%s)", p.Network, p.Peer, p.Target, p.Problem),
				cause.FixPacketsLost(p.Peer))
		}
	}
}

// relayIsDown reports whether the peer is reached through a relay node that is down. It judges by the findings so far.
//
// A relay that does not answer has either an error or a warning, and only an error counts. A warning means that just
// the relay's agent is stopped, so its kernel still forwards the traffic.
func (j *judgement) relayIsDown(peer string) bool {
	i := slices.IndexFunc(j.f.Peers, func(p Peer) bool { return p.Name == peer })
	if i < 0 || j.f.Peers[i].Monitor.Relay == "" {
		return false
	}
	return slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
		isSilent := f.Code == cause.PeerUnreachable || f.Code == cause.AgentDown
		return f.Subject == j.f.Peers[i].Monitor.Relay && isSilent && f.Severity == api.SeverityError
	})
}

// unsent warns about probes that could not be sent. It omits the warning if there is already an error, or another
// finding about the same peer.
func (j *judgement) unsent() {
	if slices.ContainsFunc(j.found, func(f api.CheckFinding) bool { return f.Severity == api.SeverityError }) {
		return
	}
	for _, u := range j.f.Unsent {
		if !u.Excused && !j.has(nil, u.Peer) {
			node := cmp.Or(u.Peer, j.f.Node)
			j.warn(cause.NotProbed, node, "cannot send "+u.String(), cause.FixNotProbed(node))
		}
	}
}

// DNSServerFails reports whether the agent's status shows a problem of the DNS server.
func DNSServerFails(status []api.Check) bool {
	return slices.ContainsFunc(status, func(c api.Check) bool {
		return c.Name == cause.CheckDNS && c.State != api.OK && !c.Serving
	})
}

// dnsWarning returns the agent's warning about the DNS server as a suffix for a message, or "" if there is no warning.
func (f Facts) dnsWarning() string {
	if i := slices.IndexFunc(f.Status, func(c api.Check) bool { return c.Name == cause.CheckDNS && c.State == api.Warn }); i >= 0 {
		return "; " + f.Status[i].Reason
	}
	return ""
}

// has reports whether an earlier finding has one of the codes or is about the given peer. A finding about the peer's
// clock does not count.
func (j *judgement) has(codes []string, peer string) bool {
	return slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
		aboutPeer := peer != "" && f.Subject == peer && f.Code != cause.Clock
		return isCause(f, codes) || aboutPeer
	})
}

// isCause reports whether the finding f can explain another failure. codes lists the possible causes of that failure. A
// warning about an optional kernel feature never counts, because nothing fails without such a feature.
func isCause(f api.CheckFinding, codes []string) bool {
	optionalFeature := f.Code == cause.Kernel && f.Severity == api.SeverityWarning
	return slices.Contains(codes, f.Code) && !optionalFeature
}

// ExplainAcross filters the combined findings of several nodes. It removes the finding of a failed probe if the probe's
// destination has reported a fault that explains the failure.
func ExplainAcross(found []api.CheckFinding) []api.CheckFinding {
	return slices.DeleteFunc(slices.Clone(found), func(f api.CheckFinding) bool {
		return slices.ContainsFunc(found, func(fault api.CheckFinding) bool { return explainsProbe(fault, f) })
	})
}

// explainsProbe reports whether a fault explains the finding of a failed probe.
func explainsProbe(fault, probe api.CheckFinding) bool {
	switch probe.Code {
	case cause.PacketsLost:
		return fault.Node == probe.Subject && isCause(fault, pathCauses)
	case cause.PortSilent:
		isOtherFaultOfPort := fault.Subject == probe.Subject && fault.Code != cause.PortSilent
		closesPort := fault.Severity == api.SeverityError || fault.Code == cause.PortDropped
		return isOtherFaultOfPort && closesPort
	}
	return false
}
