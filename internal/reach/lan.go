package reach

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/backoff"
	"stellar.io/stellar/internal/nlx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/linkproof"
)

// proofTime is how long each side sends and counts.
const proofTime = 300 * time.Millisecond

// After a switch has dropped the packets of containers it is asked again, ever more rarely:
// somebody may have changed the provider's settings.
const (
	againMin = 10 * time.Second
	againMax = 10 * time.Minute
)

// proofs says when links that have failed a proof are tried again.
type proofs map[string]struct {
	next     time.Time
	failures int
}

func (p proofs) due(lan string, now time.Time) bool { return !now.Before(p[lan].next) }

// failed notes a verdict, and reports whether it is the first.
func (p proofs) failed(lan string, now time.Time) bool {
	proof := p[lan]
	proof.next = now.Add(backoff.Delay(proof.failures, againMin, againMax))
	proof.failures++
	p[lan] = proof
	return proof.failures == 1
}

// neighbour is a member that may be on this node's link.
type neighbour struct {
	ipam.Node
	lan  string
	link netip.Addr
}

// findLAN says on which link this node is. A link has the name that its first member gave
// it, and that of the cluster's first node is empty. A node takes the name of another's
// only by proof; until then it is on a link of its own, which costs a tunnel and nothing
// else. Of two names for one link the lesser wins, so that all come to the same.
func (w *Ways) findLAN(ctx context.Context, was ipam.Facts) string {
	mine := was.LAN
	if was.Link != w.cfg.Link {
		mine = string(w.cfg.Self) // new here, or moved
	}
	var others []neighbour
	first := true
	w.cluster.View(func(s *ipam.State) { others, first = neighbours(s, w.cfg.Self) })
	if first && !was.Link.IsValid() {
		return ""
	}
	tried := map[string]int{}
	for _, o := range others {
		if o.lan >= mine || tried[o.lan] >= 3 || !w.proofs.due(o.lan, time.Now()) || ctx.Err() != nil {
			continue
		}
		index, onLink := w.onLink(o.link)
		if !onLink {
			continue
		}
		tried[o.lan]++
		passes, err := w.prove(ctx, o, index)
		if err != nil {
			w.log.Debug("no verdict about a link", "node", o.Name, "at", o.link, "err", err)
			continue
		}
		if passes {
			return o.lan
		}
		w.mu.Lock()
		for _, same := range others {
			if same.lan == o.lan {
				w.dropped[same.Name] = true
			}
		}
		w.mu.Unlock()
		if w.proofs.failed(o.lan, time.Now()) {
			w.log.Info("the switch drops packets of containers: they take the tunnel", "to", o.Name)
		}
	}
	return mine
}

// neighbours returns the other members with their links, by the links' names. first: none
// of them was there before self.
func neighbours(s *ipam.State, self ipam.NodeID) (out []neighbour, first bool) {
	own, _ := s.Node(self)
	first = true
	for m := range s.Nodes() {
		if m.Removed || m.ID == self || m.Role == ipam.RoleRouter {
			continue
		}
		first = first && m.Joined > own.Joined
		f, _ := s.Facts(m.ID)
		at := f.Link
		if !at.IsValid() {
			a, _ := netip.ParseAddrPort(m.Address)
			at = a.Addr()
		}
		if at.Is4() {
			out = append(out, neighbour{m, f.LAN, at})
		}
	}
	slices.SortStableFunc(out, func(a, b neighbour) int { return cmp.Compare(a.lan, b.lan) })
	return out, first
}

// onLink asks the kernel whether it would send to an address without a router.
func (w *Ways) onLink(a netip.Addr) (index int, ok bool) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return 0, false
	}
	defer c.Close()
	l, err := c.LookupRoute(nlx.Query{Dst: a})
	return l.Index, err == nil && l.Err == nil && l.Type == unix.RTN_UNICAST && l.Index != 0 && !l.Routed && (w.device == nil || l.Index != w.device.Index())
}

// prove has both sides send each other packets of their subnets. An error is no verdict:
// whoever has the address here may be another machine than the member.
func (w *Ways) prove(ctx context.Context, o neighbour, index int) (passes bool, err error) {
	var nonce linkproof.Nonce
	_, _ = rand.Read(nonce[:]) // never fails
	ctx, cancel := context.WithTimeout(ctx, time.Second+proofTime)
	defer cancel()
	// The member's certificate answers at the address, by which the kernel also learns the
	// hardware address.
	ask, stop := context.WithCancel(ctx)
	defer stop()
	type answer struct {
		heard int
		err   error
	}
	asked := make(chan answer, 1)
	go func() {
		heard, err := w.cluster.ProveLink(ctx, o.Node, o.link, nonce)
		asked <- answer{heard, err}
		stop()
	}()
	heard, err := w.exchange(ask, o, index, nonce, false)
	if got := <-asked; got.err != nil || err != nil {
		return false, cmp.Or(got.err, err)
	} else {
		return got.heard > 0 && heard > 0, nil
	}
}

// Answer does this node's part of another's proof.
func (w *Ways) Answer(ctx context.Context, other ipam.NodeID, nonce [16]byte) (heard int, err error) {
	var others []neighbour
	w.cluster.View(func(s *ipam.State) { others, _ = neighbours(s, w.cfg.Self) })
	i := slices.IndexFunc(others, func(o neighbour) bool { return o.ID == other })
	if i < 0 {
		return 0, fmt.Errorf("%s has no address here", other.Short())
	}
	index, onLink := w.onLink(others[i].link)
	if !onLink {
		return 0, fmt.Errorf("%s is on no link of this node", others[i].link)
	}
	ctx, cancel := context.WithTimeout(ctx, proofTime)
	defer cancel()
	return w.exchange(ctx, others[i], index, nonce, true)
}

func (w *Ways) exchange(ctx context.Context, o neighbour, index int, nonce linkproof.Nonce, enough bool) (int, error) {
	var to netip.Addr
	w.cluster.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(o.ID) {
			if sub.Network == ipam.DefaultNetwork {
				to = sub.Prefix.Addr()
			}
		}
	})
	if !to.IsValid() {
		return 0, fmt.Errorf("%s has no subnet", o.Name)
	}
	mac, err := hardware(ctx, index, o.link)
	if err != nil {
		return 0, err
	}
	return linkproof.Exchange{Interface: index, MAC: mac, From: w.cfg.Subnet.Addr(), To: to, Nonce: nonce}.Run(ctx, enough)
}

// hardware waits until the kernel knows who has an address on a link.
func hardware(ctx context.Context, index int, a netip.Addr) (net.HardwareAddr, error) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for {
		list, err := c.Neighbours(unix.AF_INET)
		if err != nil {
			return nil, err
		}
		for _, n := range list {
			if n.LinkIndex == index && nlx.IP(n.IP) == a && len(n.HardwareAddr) > 0 {
				return n.HardwareAddr, nil
			}
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("nobody has %s on the link", a)
		case <-time.After(5 * time.Millisecond):
		}
	}
}
