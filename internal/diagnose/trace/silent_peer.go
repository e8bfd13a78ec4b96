package trace

import (
	"fmt"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// SilentPeer describes a node whose agent does not answer. The cause follows from two observations: whether the machine
// is alive, and how the agent's TCP port responds.
//
//	machine  TCP port            cause
//	alive    no response         a firewall
//	alive    connection refused  the agent is stopped
//	silent   no response         the machine is off, disconnected or at another address
//	silent   connection refused  the agent is stopped and has not set up its tunnel
//
// A peer behind a NAT has no port to dial, so only the machine's response counts.
type SilentPeer struct {
	Name    string
	Address netip.AddrPort // where this node dials it; zero if that is not known
	Reason  string         // the error of the call

	PortSilent bool // the port has not even refused the connection
	OnLink     bool // the machine answers ARP
	Alive      bool // the machine answers ARP or the tunnel's probes
	TunnelDown bool
	Calling    netip.Addr // the source of its handshakes, if they arrive

	BehindNAT    bool     // this node cannot dial the peer
	CannotDial   bool     // the peer cannot dial this node
	BlocksLeader bool     // the peer is a voter, and this node has no leader
	Relayed      []string // the unreachable nodes for which the peer is the relay
	MovedFix     string   // is appended to the fix if the peer may have a new address
}

// Findings returns what check reports about the peer.
func (s SilentPeer) Findings() []api.CheckFinding {
	p := &path{f: &Facts{}}
	p.add(whatPeer, s.Name, s.verdict())
	return p.findings
}

func (s SilentPeer) verdict() verdict {
	switch {
	case s.PortSilent && s.Alive:
		return s.portFiltered()
	case s.PortSilent:
		what := "does not answer " + s.atPort()
		if s.TunnelDown {
			what = "answers neither " + s.atPort() + " nor by the tunnel"
		}
		return broken(cause.PeerUnreachable, cause.FixPeer(s.Name)+s.MovedFix,
			"node %s %s: the machine is off or has another address, its uplink is down, or %s%s",
			s.Name, what, s.firewallCause(), RelayNote(s.Relayed))
	case s.Calling.IsValid():
		return broken(cause.PeerUnreachable, cause.FixPacketsLost(s.Name),
			"the handshakes of node %s arrive from %s, but neither its agent nor the tunnel answers: "+
				"a firewall on one of the nodes or between them drops the packets", s.Name, s.Calling)
	case s.BehindNAT && s.TunnelDown:
		return broken(cause.PeerUnreachable, cause.FixPeer(s.Name),
			"node %s, which is behind a NAT, answers neither on its agent's port nor through the tunnel: "+
				"the machine is off, its uplink is down, or a provider's firewall drops its packets", s.Name)
	case s.BehindNAT && s.Alive:
		return broken(cause.AgentDown, cause.FixPeerAgent(s.Name),
			"the machine of node %s answers through the tunnel, but its agent does not: the agent is stopped, "+
				"or a firewall keeps it from the control nodes' port; its containers keep their networks", s.Name).asWarning()
	}
	return s.agentDown()
}

func (s SilentPeer) portFiltered() verdict {
	how := "by the tunnel"
	if s.OnLink {
		how = "on the link"
	}
	fix := fmt.Sprintf("on node %s: stellar check; if that finds no cause, open %d/tcp in the provider's firewall",
		s.Name, s.Address.Port())
	v := broken(cause.PortFiltered, fix, "node %s answers %s, but not %s: "+
		"a firewall on one of the nodes or between them probably blocks the port", s.Name, how, s.atPort())
	if !s.BlocksLeader {
		return v.asWarning()
	}
	v.detail += "; so this node has no leader"
	return v
}

// agentDown evaluates a machine that refuses the connection to its agent, or lets it hang.
//
// A ban by fail2ban refuses connections too. It is a likely cause if this node is behind a NAT, because all machines of
// a home share one public address. Only the peer can tell a ban from a stopped agent.
func (s SilentPeer) agentDown() verdict {
	reason, fix := s.Reason, cause.FixPeerAgent(s.Name)
	if s.CannotDial && !s.BehindNAT {
		reason += "; the agent is stopped, or " + s.firewallCause()
		fix = cause.OnNode(s.Name, "stellar check")
	}
	if s.TunnelDown {
		return broken(cause.AgentDown, fix+s.MovedFix, "the agent of node %s does not answer %s, and its tunnel is down: %s%s",
			s.Name, s.atPort(), reason, RelayNote(s.Relayed))
	}
	return broken(cause.AgentDown, fix,
		"the agent of node %s does not answer: %s; its containers keep their networks", s.Name, reason).asWarning()
}

func (s SilentPeer) atPort() string {
	if !s.Address.IsValid() {
		return "at its port"
	}
	return fmt.Sprintf("at %s (tcp)", s.Address)
}

// firewallCause says how a firewall can silence the peer, as the last item of a list of causes.
func (s SilentPeer) firewallCause() string {
	if s.CannotDial {
		return fmt.Sprintf("the firewall of node %s closes the port or bans this node's public address", s.Name)
	}
	return "a firewall closes the port"
}

// RelayNote ends a message about a node with the unreachable nodes for which it is the relay.
func RelayNote(relayed []string) string {
	if len(relayed) == 0 {
		return ""
	}
	return "; it is the relay to " + strings.Join(relayed, ", ")
}
