package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/routes"
)

// silentPeer reports why a peer's agent does not answer. onLink is true if the peer's host answers ARP. A rule of this
// host's own firewall takes precedence over the causes that trace.SilentPeer names.
func (j *judgement) silentPeer(p Peer, onLink bool) {
	tunnelDown := j.f.tunnelDown(p)
	serverDown := p.BehindNAT && !j.f.canAsk(p) && !tunnelDown
	relayDown := p.Monitor.RelayDown && !p.Address.IsValid()
	rule, blocked := j.f.ruleBlockingAgent(p)
	switch {
	case blocked:
		j.report(rule)
	case p.BehindNAT && j.f.blockedCallsOf(p).tcp:
		// This host's firewall keeps the peer from connecting, and the ports check names the rule.
	case serverDown, relayDown:
		// The server or relay that leads to this peer is down, and has its own finding.
	default:
		j.recordAll(trace.SilentPeer{
			Name: p.Name, Address: p.Address, Reason: p.Silent, PortSilent: p.Closed, Calling: p.Calling,
			OnLink: onLink, Alive: onLink || p.Monitor.State == monitor.Alive && !tunnelDown, TunnelDown: tunnelDown,
			BehindNAT: p.BehindNAT, CannotDial: p.CannotDial, BlocksLeader: p.Voter && j.f.leaderless(),
			Relayed: j.f.relayed(p), MovedFix: p.movedMend(),
		}.Findings())
	}
}

// movedMend returns extra advice to append to a suggested fix. A server may be unreachable because its address has
// changed, so the advice shows how to join it at the new address. The result is "" if p is not a server.
func (p Peer) movedMend() string {
	if !p.Server {
		return ""
	}
	return fmt.Sprintf("; if %s has a new address, here: stellar cluster join ADDRESS", p.Name)
}

// tunnelDown reports whether the WireGuard tunnel to the peer is down. If the peer has never answered a probe, its
// firewall may just be dropping probes. In that case, missed probes count only if the peer's agent does not answer
// either.
func (f Facts) tunnelDown(p Peer) bool {
	neverAnswered := p.Monitor.State == monitor.Unknown && p.Monitor.Unanswered > 0
	whollySilent := neverAnswered && p.Silent != ""
	udpFiltered := slices.ContainsFunc(f.Tunnels, func(t cause.Finding) bool { return t.Code == cause.UDPFiltered && t.Subject == p.Name })
	return p.Monitor.State == monitor.Dead || whollySilent || udpFiltered
}

// canAsk reports whether this node has a way to call a peer behind a NAT. If both nodes are behind NATs, the call needs
// a working server.
func (f Facts) canAsk(p Peer) bool {
	isWorkingServer := func(q Peer) bool { return q.Server && q.Asked && q.Silent == "" }
	return !p.CannotDial || slices.ContainsFunc(f.Peers, isWorkingServer)
}

// relayed returns the unreachable nodes that depend on a relay.
func (f Facts) relayed(relay Peer) (names []string) {
	for _, p := range f.Peers {
		if p.Monitor.Relay == relay.Name && p.Monitor.State != monitor.Alive {
			names = append(names, p.Name)
		}
	}
	return names
}

// tunnels reports the problems of the paths to nodes on other links. It blames a silent tunnel on blocked UDP only if
// the peer's agent answers and this host has a route to the peer.
func (j *judgement) tunnels() {
	for _, t := range j.f.Tunnels {
		if t.Code == cause.UDPFiltered {
			j.silentTunnel(t)
		} else {
			j.report(t)
		}
	}
}

// silentTunnel reports the finding t, unless there is a more exact cause.
func (j *judgement) silentTunnel(t cause.Finding) {
	if i := slices.IndexFunc(j.f.Peers, func(p Peer) bool { return p.Name == t.Subject }); i >= 0 {
		p := j.f.Peers[i]
		unrouted := slices.ContainsFunc(j.f.Routes, func(r routes.Status) bool { return r.Node == p.Name && r.State != routes.OK })
		if p.Silent != "" || unrouted || j.f.blockedCallsOf(p).udp {
			return
		}
		if rule, blocked := j.f.ruleBlockingTunnel(p); blocked {
			j.report(rule)
			return
		}
		t = j.f.beyondOwnFirewall(t, p)
		t.Message += trace.RelayNote(j.f.relayed(p))
	}
	if j.f.leaderless() {
		t.Message += "; if that node has rebooted, its tunnels return with the leader"
	}
	j.report(t)
}

func (f Facts) leaderless() bool {
	return slices.ContainsFunc(f.Status, func(c api.Check) bool { return c.Name == api.CheckLeader && c.State != api.OK })
}

// leaderMend returns the fix for a cluster without a leader. It mentions recovery last, because a recovery splits the
// cluster if the missing voters are still running.
func (f Facts) leaderMend() string {
	var silent []string
	for _, p := range f.Peers {
		if p.Voter && p.Silent != "" && p.Address.IsValid() {
			silent = append(silent, fmt.Sprintf("%s (%s, tcp)", p.Name, p.Address))
		}
	}
	if len(silent) == 0 {
		return "stellar raft peers shows who answers"
	}
	fix := "start the machine and the agent of " + strings.Join(silent, " and of ") + ", and open that port"
	if f.Takeover != "" {
		fix += "; " + f.Takeover
	}
	return fix
}
