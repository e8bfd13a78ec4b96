package reach

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// enoughTries is the number of unanswered handshakes or probes after which a peer is reported as unreachable.
const enoughTries = 4

// recentAnswer is how long a probe reply counts as proof that a tunnel works, even if handshakes have failed. It is
// shorter than the time needed for enoughTries handshake attempts.
const recentAnswer = 2 * time.Second

// The type known is a snapshot of this node's peers, tunnels and recent errors. It is the input for diagnosing
// connectivity problems.
type known struct {
	self      string // this node's name
	port      uint16 // the tunnel's UDP port
	peers     []routes.Peer
	contacts  []tunnel.Contact
	monitored map[string]monitor.Peer // by node name
	lack      error                   // why the WireGuard device does not exist
	trouble   error                   // why the WireGuard device could not be configured
	unknown   error                   // why this node's key could not be published
	now       time.Time

	encrypt    bool
	keyless    bool                // the state lacks this node's key
	overdue    map[string]peerPath // peers for which the grace period of encrypt has ended
	enforceErr error               // why unencrypted packets could not be blocked
	saveErr    error               // why the applied paths are not on disk
}

// Findings returns the problems that prevent traffic to nodes on other links. It ignores a new tunnel's initial handshake
// delay. An unresponsive tunnel is reported as cause.UDPFiltered, which the caller can refine if it knows that the peer is
// down.
func (w *Ways) Findings(peers []routes.Peer, monitored monitor.Snapshot) []cause.Finding {
	k := known{port: w.cfg.Tunnel.Port, lack: w.lack, now: time.Now(), monitored: map[string]monitor.Peer{}}
	for _, p := range monitored {
		k.monitored[p.Name] = p
	}
	w.cluster.View(func(s *ipam.State) {
		m, _ := s.Node(w.cfg.Self)
		f, _ := s.Facts(w.cfg.Self)
		k.self, k.keyless = m.Name, f.Key == [32]byte{}
	})
	k.peers = slices.Clone(peers)
	for i := range k.peers {
		if p := &k.peers[i]; p.Bare && p.Path == routes.Direct && p.Address.IsValid() {
			if _, onLink := w.onLink(p.Address); !onLink && !connected(p.Address) {
				p.SameLAN, p.Why = false, routes.WhyNoTunnel
			}
		}
	}
	if w.device != nil {
		k.contacts, k.trouble = w.device.Contacts(), w.device.Err()
	}
	w.mu.Lock()
	k.unknown = w.unknown
	k.encrypt, k.overdue, k.enforceErr, k.saveErr = w.applied.Encrypt, w.applied.overdue(k.now), w.enforceErr, w.saveErr
	router := w.router
	w.mu.Unlock()
	return append(k.judge(), router...)
}

// Endpoints returns the tunnel endpoint at which each peer was last heard, keyed by node name.
//
// The device forgets the handshake of a silent peer when it resets the session. The endpoint of a peer behind a NAT
// still counts then, because only the peer's own packets can have set it.
func (w *Ways) Endpoints() map[string]netip.AddrPort {
	out, contacts := map[string]netip.AddrPort{}, w.Contacts()
	w.cluster.View(func(s *ipam.State) {
		for _, c := range contacts {
			m, _ := s.NodeByName(c.Node)
			if f, _ := s.Facts(m.ID); !c.Handshake.IsZero() || f.Hidden && c.Endpoint.IsValid() {
				out[c.Node] = c.Endpoint
			}
		}
	})
	return out
}

// connected reports whether an address lies within the prefix of one of this host's interfaces. If such an address is
// unreachable, the cause is a wrong route rather than a missing tunnel.
func connected(a netip.Addr) bool {
	addrs, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(addrs, func(n net.Addr) bool {
		p, err := netip.ParsePrefix(n.String())
		return err == nil && p.Contains(a)
	})
}

// judge returns the problems with this node's tunnels and with the enforcement of encryption. It has no side effects.
func (k known) judge() (out []cause.Finding) {
	if k.enforceErr != nil {
		out = append(out, cause.Finding{Code: cause.Guard, Subject: k.self, Message: k.enforceErr.Error(), Mend: hint.AgentLog().String() + "; the agent retries automatically"})
	}
	if k.encrypt && k.saveErr != nil {
		out = append(out, cause.Finding{
			Code: cause.DataDir, Subject: k.self, Message: "encrypt=always is not saved, and may not hold after a reboot without a leader: " + k.saveErr.Error(),
			Mend: "make the data directory writable; the agent retries automatically",
		})
	}
	return append(out, k.tunnelFindings()...)
}

// wireGuardRemedy is the fix for tunnel.ErrUnsupported on this node.
func wireGuardRemedy() string {
	return feature.Remedy(feature.InContainer(), feature.Missing{Feature: feature.WireGuard}) + "; then, on this node: " + cause.FixRestart()
}

// fixNoWireGuard is the fix for a node that has published no tunnel key.
func fixNoWireGuard(node string) string {
	return fmt.Sprintf("on node %s, or on its host if it is a container: modprobe wireguard; then restart that node's agent", node)
}

// JoinWarnings returns the warnings to show after this node has joined a cluster. It warns if the node needs a tunnel
// but has no WireGuard.
func (w *Ways) JoinWarnings() []string {
	if w.lack == nil || !w.needsTunnel() {
		return nil
	}
	return []string{"this node has no WireGuard, so its containers cannot reach all other nodes; `stellar check` shows the fix"}
}

// needsTunnel reports whether this node can reach some member only through WireGuard. It consults the host's routes,
// because the paths of a new member are not settled yet.
func (w *Ways) needsTunnel() bool {
	var encrypt bool
	var addresses []netip.Addr
	w.cluster.View(func(s *ipam.State) {
		encrypt = s.Setting(ipam.SettingEncrypt) == ipam.EncryptAlways
		encrypt = encrypt || slices.ContainsFunc(routes.PeersOf(s, w.cfg.Self), func(p routes.Peer) bool { return p.Distrusted })
		ownRouter, _ := s.RouterOf(w.cfg.Self)
		for n := range s.Nodes() {
			router, _ := s.RouterOf(n.ID)
			isPeer := n.ID != w.cfg.Self && !n.Removed && n.Role != ipam.RoleRouter
			isRouted := ownRouter.IsValid() && router.IsValid()
			if isPeer && !isRouted {
				addresses = append(addresses, s.LinkOf(n))
			}
		}
	})
	return encrypt || slices.ContainsFunc(addresses, func(a netip.Addr) bool {
		_, onLink := w.onLink(a)
		return !onLink && !connected(a)
	})
}

// tunnelFindings checks each peer that needs WireGuard, and returns the problems found. Examples are a missing key, a
// missing relay, and a tunnel that does not answer.
func (k known) tunnelFindings() (out []cause.Finding) {
	var beyond []string // the peers that are reachable only through a tunnel
	seen := map[string]bool{}
	for _, p := range k.peers {
		if p.Quarantined || seen[p.Node] {
			continue
		}
		seen[p.Node] = true
		_, overdue := k.overdue[p.Node]
		awaitsTunnel := (k.encrypt || p.Distrusted) && p.Path == routes.NoPath && k.lack == nil
		switch {
		case awaitsTunnel && k.keyless:
			return []cause.Finding{{
				Code: cause.TunnelKey, Subject: k.self, Message: "the other nodes do not have this node's tunnel key yet",
				Mend: "stellar status; publishing the key needs a leader, and the key must not be a copy of another node's",
			}}
		case awaitsTunnel && !overdue: // The peer has just joined.
		case p.Path == routes.NoPath && p.Why == routes.WhyNoRelay:
			out = append(out, cause.Finding{
				Code: cause.NoRelay, Subject: p.Node, Message: fmt.Sprintf("neither this node nor %s accepts inbound connections, and no node can relay", p.Node),
				Mend: "join a machine with a public address",
			})
		case p.Path == routes.NoPath, p.Why == routes.WhyNoTunnel && !p.SameLAN:
			why := "is not on this node's LAN"
			if k.encrypt {
				why = "encrypt=always forbids plain text"
			} else if p.Distrusted {
				why = "encrypt=auto forbids plain text on a link with public addresses"
			}
			if k.lack == nil {
				out = append(out, cause.Finding{
					Code: cause.WireGuard, Subject: p.Node, Message: fmt.Sprintf("node %s has no WireGuard, and %s", p.Node, why),
					Mend: fixNoWireGuard(p.Node),
				})
			}
			beyond = append(beyond, p.Node)
		case p.Path == routes.Relay:
			m := k.monitored[p.Node]
			pathIsDead := m.Path == string(p.Path) && m.State == monitor.Dead
			if pathIsDead && !m.RelayDown && k.trouble == nil {
				out = append(out, cause.Finding{
					Code: cause.UDPFiltered, Subject: p.Node, Message: fmt.Sprintf("node %s does not answer through the relay %s, although the relay answers", p.Node, m.Relay),
					Mend: fmt.Sprintf("on node %s: stellar check; its network must allow outbound UDP to the tunnel port of %s", p.Node, m.Relay),
				})
			}
		case p.Path == routes.Tunnel:
			beyond = append(beyond, p.Node)
			if f, silent := k.silent(p); silent && k.trouble == nil {
				out = append(out, f)
			} else if !silent && k.overdue[p.Node].Plain.Path != "" {
				out = append(out, cause.Finding{
					Code: cause.AgentDown, Subject: p.Node, Message: fmt.Sprintf("node %s has not confirmed %s: this node drops its unencrypted packets", p.Node, k.setting()),
					Mend: cause.FixPeerAgent(p.Node),
				})
			}
		}
	}
	return append(out, k.localTunnelFindings(beyond)...)
}

// setting names the setting that forbids plain packets to a peer.
func (k known) setting() string {
	if k.encrypt {
		return "encrypt=" + ipam.EncryptAlways
	}
	return "encrypt=" + ipam.EncryptAuto
}

// localTunnelFindings returns the problems with this node's WireGuard device and key. The argument lists the peers that
// are reachable only through a tunnel. If there are none, nothing is reported.
func (k known) localTunnelFindings(beyond []string) (out []cause.Finding) {
	if len(beyond) == 0 {
		return nil
	}
	if err := cmp.Or(k.lack, k.trouble); err != nil {
		f := cause.Finding{Code: cause.WireGuard, Subject: k.self, Message: fmt.Sprintf("no tunnel to %s: %v", strings.Join(beyond, ", "), err), Mend: wireGuardRemedy()}
		if !errors.Is(err, tunnel.ErrUnsupported) {
			f.Mend = cause.FixRestart()
		}
		if errors.Is(err, tunnel.ErrPortTaken) {
			f.Code, f.Mend = cause.PortTaken, hint.AsRoot(fmt.Sprintf("ss -lnup sport %d", k.port)).String()+" names the other program"
		}
		out = append(out, f)
	}
	if errors.Is(k.unknown, ipam.ErrInvalid) {
		out = append(out, cause.Finding{
			Code: cause.TunnelKey, Subject: k.self, Message: "the cluster rejects this node's tunnel key: " + k.unknown.Error(),
			Mend: hint.AsRoot("rm /var/lib/stellar/" + KeyFile).Then(hint.Restart(hint.Agent)).On("the cloned machine").String(),
		})
	}
	return out
}

// silent reports whether the tunnel to p is unresponsive, and returns the finding. It normally relies on the peer monitor.
// If the peer has never answered a probe, perhaps because its firewall drops probes, it checks for a WireGuard handshake
// instead.
func (k known) silent(p routes.Peer) (f cause.Finding, yes bool) {
	i := slices.IndexFunc(k.contacts, func(c tunnel.Contact) bool { return c.Node == p.Node })
	if i < 0 {
		return f, false
	}
	c, m := k.contacts[i], k.monitored[p.Node]
	if m.Path != string(p.Path) {
		m = monitor.Peer{} // The monitor's result is for the previous path.
	}
	_, overdue := k.overdue[p.Node]
	timedOut := c.Tries >= enoughTries || m.Unanswered >= enoughTries || overdue
	noHandshake := !c.Alive(k.now) && timedOut
	// Require a measured round trip, because the Alive state may date from before the path changed.
	answers := m.State == monitor.Alive && m.RTT > 0 && m.Unanswered == 0
	// An idle peer is probed rarely, so the tunnel may have broken since the last reply. If handshakes keep failing,
	// trust only a recent reply.
	answers = answers && (c.Tries < enoughTries || m.Silence < recentAnswer)
	if answers || m.State != monitor.Dead && !noHandshake {
		return f, false
	}
	at := "only that node can start the handshake, and it has not"
	if c.Endpoint.IsValid() {
		at = "no reply from " + c.Endpoint.String() + " (udp)"
	}
	return cause.Finding{
		Code: cause.UDPFiltered, Subject: p.Node, Message: fmt.Sprintf("node %s does not answer through the tunnel: %s", p.Node, at),
		Mend: fmt.Sprintf("open %d/udp in the firewalls of both nodes and between them", k.port),
	}, true
}
