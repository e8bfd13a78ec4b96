package reach

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/linkproof"
)

const (
	// In a link proof, one node asks another to exchange test packets over their direct link. proofTime is how long the
	// second node keeps sending and counting these packets.
	proofTime = 300 * time.Millisecond
	// linkDialTimeout limits a direct connection attempt on the link. callTimeout limits an RPC, which may be relayed by a server.
	linkDialTimeout = time.Second
	callTimeout     = 3 * time.Second
	// pathProbeTimeout limits the probe of a direct path. It is short, because a lost probe costs only a link proof.
	pathProbeTimeout = 300 * time.Millisecond
)

var errOffLink = errors.New("not on any link of this node")

// linkProber performs the network probes for lanKeeper.
type linkProber interface {
	// onLink reports whether the kernel reaches the address directly, without a router.
	onLink(a netip.Addr) bool
	// resolve returns the hardware address that answers an ARP request, or nil. If want is set, only that hardware address is asked.
	resolve(ctx context.Context, a netip.Addr, want net.HardwareAddr) net.HardwareAddr
	// pathAnswers sends one probe between the two nodes' own subnets, by the route that containers use, and reports
	// whether o has answered. If that route is not direct, it sends nothing, and isDirect is false.
	pathAnswers(ctx context.Context, o neighbour) (answers, isDirect bool)
	// dial reports whether the host at o's link address presents o's certificate.
	dial(ctx context.Context, o neighbour) bool
	// agentAnswers reports whether o's agent answers an RPC, either directly or through a server.
	agentAnswers(ctx context.Context, o neighbour) bool
	// prove tests whether container traffic can pass directly between this node and o. Both nodes send test packets
	// that carry addresses from their container subnets. The result is true if packets arrive in both directions. An
	// error means that the result is unknown.
	//
	// If mac is nil, this node cannot send packets, so the result is false. The call still shows whether o's agent
	// answers.
	prove(ctx context.Context, o neighbour, mac net.HardwareAddr) (bool, error)
}

// hostProber implements linkProber on the real network.
type hostProber struct{ w *Ways }

func (p hostProber) onLink(a netip.Addr) bool {
	_, ok := p.w.onLink(a)
	return ok
}

func (p hostProber) resolve(ctx context.Context, a netip.Addr, want net.HardwareAddr) net.HardwareAddr {
	index, ok := p.w.onLink(a)
	if !ok {
		return nil
	}
	mac, _ := resolveMAC(ctx, index, a, want) // Treat any error as a missing reply.
	return mac
}

func (p hostProber) pathAnswers(ctx context.Context, o neighbour) (answers, isDirect bool) {
	p.w.mu.Lock()
	path := p.w.applied.Peers[o.Name].Path
	p.w.mu.Unlock()
	if path != routes.Direct {
		return false, false
	}
	var to netip.Addr
	p.w.cluster.View(func(s *ipam.State) { to = SubnetAddress(s, o.ID) })
	ctx, cancel := context.WithTimeout(ctx, pathProbeTimeout)
	defer cancel()
	return monitor.Answers(ctx, monitor.Target{Addr: netip.AddrPortFrom(to, monitor.ProbePort), Source: p.w.cfg.Source}), true
}

func (p hostProber) dial(ctx context.Context, o neighbour) bool {
	ctx, cancel := context.WithTimeout(ctx, linkDialTimeout)
	defer cancel()
	return p.w.cluster.DialLink(ctx, o.Node, o.link) == nil
}

func (p hostProber) agentAnswers(ctx context.Context, o neighbour) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	at, err := netip.ParseAddrPort(o.Address)
	if err == nil {
		_, err = p.w.cluster.RoutesTo(ctx, o.ID, at, o.Name)
	}
	return err == nil
}

func (p hostProber) prove(ctx context.Context, o neighbour, mac net.HardwareAddr) (bool, error) {
	var nonce linkproof.Nonce
	_, _ = rand.Read(nonce[:]) // never fails
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var exchange sync.WaitGroup
	var heard int
	var sendErr error
	if index, ok := p.w.onLink(o.link); ok && mac != nil {
		exchange.Go(func() { heard, sendErr = p.w.exchange(ctx, o, index, mac, nonce, false) })
	}
	heardThere, err := p.w.cluster.ProveLink(ctx, o.Node, o.link, nonce)
	cancel()
	exchange.Wait()
	return heard > 0 && heardThere > 0, errors.Join(err, sendErr)
}

// Answer performs this node's half of a link test that another node has requested. In the test, both nodes send packets
// directly to each other. Answer returns how many of the other node's packets arrived. The count is 0 if the two nodes
// do not share a link.
func (w *Ways) Answer(ctx context.Context, other ipam.NodeID, nonce [16]byte) (heard int, err error) {
	var others []neighbour
	w.cluster.View(func(s *ipam.State) { others, _ = neighbours(s, w.cfg.Self) })
	i := slices.IndexFunc(others, func(o neighbour) bool { return o.ID == other })
	if i < 0 {
		return 0, fmt.Errorf("%s has no address here", other.Short())
	}
	heard, err = w.answer(ctx, others[i], nonce)
	if err != nil && !errors.Is(err, errOffLink) && !errors.Is(err, errNoARPReply) {
		return 0, err
	}
	select {
	case w.answered <- answered{other, heard > 0}:
	default:
	}
	return heard, nil
}

func (w *Ways) answer(ctx context.Context, o neighbour, nonce linkproof.Nonce) (heard int, err error) {
	index, ok := w.onLink(o.link)
	if !ok {
		return 0, errOffLink
	}
	mac, err := resolveMAC(ctx, index, o.link, nil)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, proofTime)
	defer cancel()
	return w.exchange(ctx, o, index, mac, nonce, true)
}

func (w *Ways) exchange(ctx context.Context, o neighbour, index int, mac net.HardwareAddr, nonce linkproof.Nonce, enough bool) (int, error) {
	var to ipam.Subnet
	var ok bool
	w.cluster.View(func(s *ipam.State) { to, ok = s.SubnetIn(ipam.DefaultNetwork, o.ID) })
	if !ok {
		return 0, fmt.Errorf("%s has no subnet", o.Name)
	}
	return linkproof.Exchange{Interface: index, MAC: mac, From: w.cfg.Subnet.Addr(), To: to.Prefix.Addr(), Nonce: nonce}.Run(ctx, enough)
}

// onLink reports whether a can be a next hop, meaning that its route uses neither a gateway nor the tunnel. It also
// returns the index of the link.
func (w *Ways) onLink(a netip.Addr) (index int, ok bool) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return 0, false
	}
	defer c.Close()
	l, err := c.LookupNextHop(a)
	if err != nil || l.Err != nil {
		return l.Index, false
	}
	isDirect := l.Type == unix.RTN_UNICAST && l.Index != 0 && !l.Routed
	usesTunnel := w.device != nil && l.Index == w.device.Index()
	return l.Index, isDirect && !usesTunnel
}
