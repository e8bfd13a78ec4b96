package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/routes"
)

// silentPeer reports why a peer's agent does not answer. onLink is true if the peer's host answers ARP.
//
// The cause follows from two observations. The first is whether the machine is alive: it answers ARP, or the liveness
// monitor reaches it through the tunnel. The second is how the agent's TCP port responds. Despite its name, p.Closed
// means that the port does not respond at all.
//
//	machine  TCP port            cause
//	alive    no response         a firewall
//	alive    connection refused  the agent is stopped
//	silent   no response         the machine is off, disconnected or at another address
//	silent   connection refused  the agent is stopped and has not set up its tunnel
//
// A peer behind a NAT has no port to dial, so only the machine's response counts. A rule of this host's own firewall
// takes precedence over all these causes.
func (j *judgement) silentPeer(p Peer, onLink bool) {
	tunnelDown := j.f.tunnelDown(p)
	alive := onLink || p.Monitor.State == monitor.Alive && !tunnelDown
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
	case p.Closed && alive:
		how, report := "by the tunnel", j.warn
		if onLink {
			how = "on the link"
		}
		message := fmt.Sprintf("node %s answers %s, but not at %s (tcp): a firewall on one of the nodes or between them probably blocks the port", p.Name, how, p.Address)
		if p.Voter && j.f.leaderless() {
			message, report = message+"; so this node has no leader", j.error
		}
		report(cause.PortFiltered, p.Name, message, fmt.Sprintf("on node %s: stellar check; if that finds no cause, open %d/tcp in the provider's firewall", p.Name, p.Address.Port()))
	case p.Closed:
		what := fmt.Sprintf("does not answer at %s (tcp)", p.Address)
		if tunnelDown {
			what = fmt.Sprintf("answers neither at %s (tcp) nor by the tunnel", p.Address)
		}
		j.error(cause.PeerUnreachable, p.Name, fmt.Sprintf("node %s %s: the machine is off or has another address, its uplink is down, or %s%s", p.Name, what, p.firewallCause(), j.f.relayed(p)),
			cause.FixPeer(p.Name)+p.movedMend())
	case p.Calling.IsValid():
		j.error(cause.PeerUnreachable, p.Name, fmt.Sprintf("the handshakes of node %s arrive from %s, but neither its agent nor the tunnel answers: a firewall on one of the nodes or between them drops the packets", p.Name, p.Calling),
			cause.FixPacketsLost(p.Name))
	case p.BehindNAT && tunnelDown:
		j.error(cause.PeerUnreachable, p.Name, fmt.Sprintf("node %s, which is behind a NAT, answers neither by its agent nor by the tunnel: the machine is off, its uplink is down, or a provider's firewall drops its packets", p.Name), cause.FixPeer(p.Name))
	case p.BehindNAT && alive:
		j.warn(cause.AgentDown, p.Name, fmt.Sprintf("the machine of node %s answers by the tunnel, its agent does not: it is stopped, or a firewall keeps it from the servers' port; its containers keep their networks", p.Name), cause.FixPeerAgent(p.Name))
	default:
		j.refusingPeer(p, tunnelDown)
	}
}

// refusingPeer reports a peer whose machine refuses the connection to its agent, or lets it hang.
//
// A ban by fail2ban refuses connections too. It is a likely cause if this node is behind a NAT, because all machines of
// a home share one public address. Only the peer can tell a ban from a stopped agent.
func (j *judgement) refusingPeer(p Peer, tunnelDown bool) {
	reason, fix := p.Silent, cause.FixPeerAgent(p.Name)
	if p.CannotDial && !p.BehindNAT {
		reason += "; the agent is stopped, or " + p.firewallCause()
		fix = fmt.Sprintf("on node %s: stellar check", p.Name)
	}
	if tunnelDown {
		j.error(cause.AgentDown, p.Name, fmt.Sprintf("the agent of node %s does not answer at %s, and its tunnel is down: %s%s", p.Name, p.Address, reason, j.f.relayed(p)), fix+p.movedMend())
		return
	}
	j.warn(cause.AgentDown, p.Name, fmt.Sprintf("the agent of node %s does not answer: %s; its containers keep their networks", p.Name, reason), fix)
}

// firewallCause says how a firewall can silence a peer that this node dials, as the last item of a list of causes.
func (p Peer) firewallCause() string {
	if p.CannotDial {
		return fmt.Sprintf("the firewall of node %s closes the port or bans this node's public address", p.Name)
	}
	return "a firewall closes the port"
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

// relayed lists the unreachable nodes that depend on the given relay, as text to append to a message. It returns "" if
// there are none.
func (f Facts) relayed(relay Peer) string {
	var names []string
	for _, p := range f.Peers {
		if p.Monitor.Relay == relay.Name && p.Monitor.State != monitor.Alive {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; it is the relay to " + strings.Join(names, ", ")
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
		t.Message += j.f.relayed(p)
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
