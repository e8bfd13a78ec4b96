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
	// nowTimeout is how long another agent may take to say that it is there: longer than
	// a busy machine's pause, shorter than an operator's patience.
	nowTimeout = 3 * time.Second
	// nowMost bounds for how long all of them together are asked.
	nowMost = 8 * time.Second
)

// dialAddress returns where self can dial the agent of m; zero: nowhere, for m is behind a NAT.
// Its private address may belong to another machine here, and is of no use in a hint.
func dialAddress(s *ipam.State, self ipam.NodeID, m ipam.Node) netip.AddrPort {
	at, _ := netip.ParseAddrPort(m.Address)
	own, _ := s.Facts(self)
	switch f, _ := s.Facts(m.ID); {
	case f.LAN == own.LAN && at.Addr().Is4() && f.Link.Is4() && !f.Link.IsUnspecified():
		return netip.AddrPortFrom(f.Link, at.Port())
	case f.LAN != own.LAN && f.Hidden:
		return netip.AddrPort{}
	}
	return at
}

// localAddress returns the address of this host at which other nodes' connections arrive. Behind
// a NAT that is not the advertised one.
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

// peersOf returns the other nodes by name, as far as the state and the routes know them.
func peersOf(s *ipam.State, self ipam.NodeID, w routes.Wants) map[string]check.Peer {
	own, _ := s.Facts(self)
	out := map[string]check.Peer{}
	for m := range s.Nodes() {
		if m.ID == self || m.Removed || m.Role == ipam.RoleRouter {
			continue
		}
		f, _ := s.Facts(m.ID)
		q := check.Peer{Name: m.Name, Address: dialAddress(s, self, m), Server: m.Role == ipam.RoleServer}
		q.BehindNAT, q.CannotDial = f.Hidden && f.LAN != own.LAN, own.Hidden && f.LAN != own.LAN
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

// askPeers asks the agents of all other members what time it is, and meanwhile has the monitor
// probe the tunnels. It returns the peers by their names, and the monitor's results.
func (b *Backend) askPeers(ctx context.Context, p *parts, w routes.Wants) ([]check.Peer, monitor.Snapshot) {
	ctx, cancel := context.WithTimeout(ctx, nowMost)
	defer cancel()
	probed := make(chan monitor.Snapshot, 1)
	go func() {
		probed <- p.Monitored().Refresh(ctx, func(q monitor.Peer) bool { return byTunnel(routes.Path(q.Path)) })
	}()
	var peers map[string]check.Peer
	p.View(func(s *ipam.State) { peers = peersOf(s, b.id.ID, w) })
	unnamed := p.UnnamedVoters()
	for _, m := range unnamed {
		at, _ := netip.ParseAddrPort(m.Address) // zero for a DNS name
		peers[m.Name] = check.Peer{Name: m.Name, Address: at, Server: true}
	}
	var mu sync.Mutex // guards out
	var out []check.Peer
	ask := func(m ipam.Node) {
		q, known := peers[m.Name]
		if !known {
			return // it has just joined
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

// ask fills in what the agent of m says, or why it is silent.
func (p *parts) ask(ctx context.Context, m ipam.Node, q *check.Peer) {
	timeout := nowTimeout
	if q.BehindNAT && q.CannotDial {
		timeout *= 2 // the call passes a server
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
	case !isSilence(err): // an older agent answers, and does not know the question
	case q.Address.IsValid():
		q.Silent, q.Closed = err.Error(), check.Closed(ctx, q.Address)
	default:
		q.Silent = noConnection
	}
}

// noConnection replaces the error of a call to a node behind a NAT, which names its private address.
const noConnection = "it is behind a NAT, and has no working connection to this node or a server"

// isSilence reports whether a call has failed for want of an answer.
func isSilence(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeUnreachable || code == api.CodeTimeout
}

// dialAddressOf is dialAddress for this node.
func (b *Backend) dialAddressOf(p *parts, id ipam.NodeID) (at netip.AddrPort) {
	p.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		at = dialAddress(s, b.id.ID, m)
	})
	return at
}

// pathMTU returns the MTU of the route into the tunnel for an address, or mtu if that is less or
// there is no such route. The host tells senders of larger packets, so they are no fault.
func pathMTU(w routes.Wants, to netip.Addr, mtu int) int {
	for _, r := range w.Peers {
		if ula.From(w.IPv6).Subnet(r.Subnet).Contains(to) && w.Tunnel.MTU > 0 {
			mtu = min(mtu, cmp.Or(r.IPv6.MTU, w.Tunnel.MTU))
		}
		if r.Subnet.Contains(to) && byTunnel(r.Path) && w.Tunnel.MTU > 0 {
			if mtu = min(mtu, w.Tunnel.MTU); r.MTU > 0 {
				mtu = min(mtu, r.MTU)
			}
		}
	}
	return mtu
}
