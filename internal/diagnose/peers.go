package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// nowTimeout limits a quick call to another agent or to a local daemon. It is long enough for a busy machine, and
	// short enough for an interactive command.
	nowTimeout = 3 * time.Second
	// askPeersTimeout limits the total time for calling all other agents.
	askPeersTimeout = 8 * time.Second
)

// dialAddress returns the address at which node self can dial the agent of node m. It returns zero if m is behind
// another NAT, because m's private address may belong to a different machine on this LAN.
func dialAddress(s *ipam.State, self ipam.NodeID, m ipam.Node) netip.AddrPort {
	at, _ := netip.ParseAddrPort(m.Address)
	own, _ := s.Facts(self)
	f, _ := s.Facts(m.ID)
	hasLinkAddress := f.Link.Is4() && !f.Link.IsUnspecified()
	switch {
	case f.LAN == own.LAN && at.Addr().Is4() && hasLinkAddress:
		return netip.AddrPortFrom(f.Link, at.Port())
	case !f.AcceptsFrom(own.LAN):
		return netip.AddrPort{}
	}
	return at
}

// localAddress returns the local address at which other nodes' connections arrive. Behind a NAT, it differs from the
// advertised address.
func localAddress(advertised, listen netip.AddrPort) netip.AddrPort {
	if !advertised.IsValid() || hostaddr.InterfaceOf(advertised.Addr()) != "" {
		return advertised
	}
	if listen.Addr().IsUnspecified() {
		listen = netip.AddrPortFrom(hostaddr.Outward(), listen.Port())
	}
	if !listen.IsValid() {
		return advertised
	}
	return listen
}

// byTunnel reports whether a path leads through WireGuard.
func byTunnel(p routes.Path) bool { return p == routes.Tunnel || p == routes.Relay }

// peersOf describes the other nodes from the cluster's state and the desired routes. The map's key is the node's name.
func peersOf(s *ipam.State, self ipam.NodeID, w routes.Wants) map[string]check.Peer {
	own, _ := s.Facts(self)
	out := map[string]check.Peer{}
	for m := range s.Nodes() {
		if m.ID == self || m.Removed || m.Role == ipam.RoleRouter {
			continue
		}
		f, _ := s.Facts(m.ID)
		q := check.Peer{Name: m.Name, Address: dialAddress(s, self, m), Server: m.Role == ipam.RoleServer, TunnelPort: f.Port}
		q.BehindNAT, q.CannotDial = !f.AcceptsFrom(own.LAN), !own.AcceptsFrom(f.LAN)
		out[m.Name] = q
	}
	for _, r := range w.Peers {
		q, known := out[r.Node]
		switch {
		case !known || r.Quarantined:
			continue
		case slices.ContainsFunc(w.Others, r.Subnet.Overlaps):
			q.Others = append(q.Others, r.Subnet)
		default:
			q.Subnet, q.Tunnel = r.Subnet, byTunnel(r.Path)
		}
		out[r.Node] = q
	}
	return out
}

// askPeers calls every other agent to check that it answers and to read its clock. Concurrently, the monitor probes the
// tunnels. askPeers returns the peers sorted by name, and the monitor's results.
func (b *Backend) askPeers(ctx context.Context, p *parts, w routes.Wants) ([]check.Peer, monitor.Snapshot) {
	ctx, cancel := context.WithTimeout(ctx, askPeersTimeout)
	defer cancel()
	probed := make(chan monitor.Snapshot, 1)
	go func() {
		probed <- p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return byTunnel(routes.Path(q.Path)) })
	}()
	var peers map[string]check.Peer
	p.View(func(s *ipam.State) { peers = peersOf(s, b.id.ID, w) })
	unnamed := p.UnnamedVoters()
	for _, m := range unnamed {
		at, _ := netip.ParseAddrPort(m.Address) // The result is zero if the address is a DNS name.
		peers[m.Name] = check.Peer{Name: m.Name, Address: at, Server: true}
	}
	var mu sync.Mutex // guards out
	var out []check.Peer
	ask := func(m ipam.Node) {
		q, known := peers[m.Name]
		if !known {
			return // The node joined after the peers were listed.
		}
		if p.Address().IsValid() && m.Address != "" && ctx.Err() == nil {
			p.ask(ctx, m, &q)
		}
		mu.Lock()
		defer mu.Unlock()
		out = append(out, q)
	}
	var voterCalls sync.WaitGroup
	for _, m := range unnamed {
		voterCalls.Go(func() { ask(m) })
	}
	p.EachPeer(ask)
	voterCalls.Wait()
	snapshot, voters, endpoints := <-probed, p.Voters(), p.Ways.Endpoints()
	for i := range out {
		q := &out[i]
		q.Voter, q.From = slices.Contains(voters, q.Name), endpoints[q.Name].Addr()
		if q.Tunnel {
			q.Monitor = snapshot.ByName(q.Name)
		}
	}
	slices.SortFunc(out, func(a, b check.Peer) int { return strings.Compare(a.Name, b.Name) })
	return out, snapshot
}

// ask calls the agent of node m. It records the node's clock offset and MAC addresses in q, or the reason why the agent
// did not answer.
func (p *parts) ask(ctx context.Context, m ipam.Node, q *check.Peer) {
	timeout := nowTimeout
	if q.BehindNAT && q.CannotDial {
		timeout *= 2 // A server relays the call.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	q.Asked = true
	before := time.Now()
	there, macs, err := p.RelayTo(ctx, m.ID, m.Address).Now(ctx)
	took := time.Since(before)
	switch {
	case err == nil:
		q.Ahead, q.Within, q.MACs = there.Sub(before.Add(took/2)), took/2, macs
	case !isSilence(err): // The agent has answered with an error.
	case q.Address.IsValid():
		q.Silent, q.Closed = err.Error(), check.Closed(ctx, q.Address)
	default:
		q.Silent = noConnection
	}
}

// noConnection is shown when a call to a node behind a NAT fails. The original error would mislead, because it names
// the node's private address.
const noConnection = "it is behind a NAT, and has no working connection to this node or a control node"

// isSilence reports whether a call has failed because the other agent did not answer.
func isSilence(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeUnreachable || code == api.CodeTimeout
}

// dialAddressOf returns the address at which this node can dial the given node, or zero if it cannot.
func (b *Backend) dialAddressOf(p *parts, id ipam.NodeID) (at netip.AddrPort) {
	p.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		at = dialAddress(s, b.id.ID, m)
	})
	return at
}

// pathMTU lowers mtu to the tunnel's MTU if the destination is reached through the tunnel. The tunnel's smaller MTU is
// not a fault, because the host announces it to senders by ICMP.
func pathMTU(w routes.Wants, to netip.Addr, mtu int) int {
	for _, r := range w.Peers {
		if ula.From(w.IPv6).Subnet(r.Subnet).Contains(to) && w.Tunnel.MTU > 0 {
			mtu = min(mtu, cmp.Or(r.IPv6.MTU, w.Tunnel.MTU))
		}
		if r.Subnet.Contains(to) && byTunnel(r.Path) && w.Tunnel.MTU > 0 {
			mtu = min(mtu, w.Tunnel.MTU)
			if r.MTU > 0 {
				mtu = min(mtu, r.MTU)
			}
		}
	}
	return mtu
}
