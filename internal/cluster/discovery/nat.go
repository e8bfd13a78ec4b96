package discovery

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

const (
	// findMeTimeout bounds a dial-back, including its TLS handshake.
	findMeTimeout = 8 * time.Second
	// publishInterval is the time between attempts to write this node's address to the replicated state.
	publishInterval = 500 * time.Millisecond
	// publishTimeout bounds one attempt to publish the address.
	publishTimeout = 3 * time.Second
)

// FindMe implements peerapi.Linked.
func (d *Discovery) FindMe(ctx context.Context, c peerapi.Caller, address string) (string, error) {
	from := peer.From(ctx)
	var slow atomic.Bool // set if TCP connected but the TLS handshake timed out
	at := candidates.DialBack(ctx, address, from, func(ctx context.Context, at string) error {
		conn, err := candidates.Connect(ctx, at, candidates.ProbeTimeout)
		if err != nil {
			return err
		}
		_ = conn.Close()
		if err = d.member.Port.Reaches(ctx, c.Node, at); candidates.IsTimeout(err) {
			slow.Store(true)
		}
		return err
	})
	if at == "" && (slow.Load() || ctx.Err() != nil) {
		return "", api.Errorf(api.CodeTimeout, "the handshake with %s has timed out", c.Name)
	}
	return at, nil
}

// ConfigurePort creates the prober and connects it to the port that is about to open.
func (d *Discovery) ConfigurePort(c *peer.Config) {
	d.setOwnCandidates()
	d.prober = candidates.NewProber(candidates.ProberConfig{
		Own: d.member.OfferedAddress(), Advertise: d.member.AdvertiseCandidate(), Status: d.member.NATStatus(), Logger: d.log,
		Servers: d.member.Servers, FindMe: d.findMe, Role: d.raftRole, MayPublish: d.mayPublish, Resolve: candidates.Resolve, Changed: d.statusChanged,
	})
	c.OnObserved, c.OnDialled = d.prober.Observed, d.prober.Dialled
	c.Own = func() []string { return *d.ownCandidates.Load() }
}

// setOwnCandidates updates the addresses that this node announces on each new connection.
func (d *Discovery) setOwnCandidates() {
	own := []string{d.member.Advertised().String(), d.member.LocalAddress().String()}
	if name := d.member.AdvertiseCandidate(); candidates.IsName(name) {
		own = append(own, name)
	}
	own = slices.Compact(own)
	d.ownCandidates.Store(&own)
}

func (d *Discovery) findMe(ctx context.Context, server ipam.NodeID, address netip.AddrPort) (netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, findMeTimeout)
	defer cancel()
	if address.Addr().IsUnspecified() {
		address = d.member.LocalAddress()
	}
	reached, err := d.member.Client(server, d.member.RaftPeer(server).Address).FindMe(ctx, address.String())
	at, _ := netip.ParseAddrPort(reached) // zero if the server could not reach this node
	return at, err
}

func (d *Discovery) raftRole() candidates.Role {
	switch {
	case d.member.Follows():
		return candidates.Follower
	case d.member.Leads():
		return candidates.Leader
	}
	return candidates.Member
}

// mayPublish reports whether it is safe to publish addr in place of an address that currently works.
func (d *Discovery) mayPublish(addr netip.Addr) (ok bool) {
	d.member.Read(func(s replica.View) {
		// If this node has no link address, other nodes use its published address as the next hop.
		f, _ := s.Facts(d.id.ID)
		ok = s.CaughtUp && f.Link.IsValid() && !membership.InSubnet(s.State, addr)
	})
	return ok
}

func (d *Discovery) statusChanged(old, now candidates.Status) {
	if err := d.member.SaveNATStatus(now); err != nil {
		d.log.Warn("cannot save the NAT status", "err", err)
		return
	}
	d.setOwnCandidates()
	if old.Hidden != now.Hidden {
		d.log.Info("the NAT status has changed", "behind_nat", now.Hidden, "address", d.member.Advertised())
		d.member.StartAnew()
		return
	}
	chans.Notify(d.republish)
}

// keepPublished writes this node's address into the state whenever the prober has changed it.
func (d *Discovery) keepPublished(ctx context.Context) error {
	for chans.Wait(ctx, d.republish) && replica.AwaitCatchUp(ctx, d.member) {
		for !d.publishAddress(ctx) && chans.Sleep(ctx, publishInterval) {
		}
	}
	return nil
}

func (d *Discovery) publishAddress(ctx context.Context) (done bool) {
	address := d.member.Registration().Address
	if address == "" || address == d.member.Node(d.id.ID).Address || d.member.CutOff() != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	if err := d.member.Ensure(ctx, ipam.UpdateNode{Node: d.id.ID, Address: address}); err != nil {
		d.log.Debug("the new address is not published yet", "err", err)
		return false
	}
	d.log.Info("published a new address", "address", address)
	return true
}

// maxOfferTargets limits how many members a node behind a NAT stays connected to. If the cluster has more dialable
// members than this, the node connects only to the servers.
const maxOfferTargets = 64

// offerConnections lets other members send requests to this node if they cannot dial it. The node opens idle
// connections in advance and offers them for the members to use. See peer.Port.Offer.
func (d *Discovery) offerConnections(ctx context.Context) error {
	targets := d.unreachedMembers
	if d.member.Hidden() {
		targets = d.offerTargets
	}
	var offering sync.WaitGroup
	defer offering.Wait()
	stops := map[ipam.NodeID]context.CancelFunc{}
	for {
		want := targets()
		for id := range want {
			if stops[id] == nil {
				one, stop := context.WithCancel(ctx)
				stops[id] = stop
				offering.Go(func() { d.member.Port.Offer(one, id, func() string { return d.member.RaftPeer(id).Address }) })
			}
		}
		for id, stop := range stops {
			if !want[id] {
				stop()
				delete(stops, id)
			}
		}
		if !chans.Wait(ctx, chans.NextTick(time.Second)) {
			return nil
		}
	}
}

// unreachedMembers returns those of offerTargets that are in a LAN from which this node cannot be dialled.
func (d *Discovery) unreachedMembers() map[ipam.NodeID]bool {
	var own ipam.Facts
	d.member.Store.View(func(s *ipam.State) { own, _ = s.Facts(d.id.ID) })
	if own.UnreachedFrom == "" {
		return nil
	}
	out := d.offerTargets()
	d.member.Store.View(func(s *ipam.State) {
		maps.DeleteFunc(out, func(id ipam.NodeID, _ bool) bool {
			theirs, _ := s.Facts(id)
			return own.AcceptsFrom(theirs.LAN)
		})
	})
	return out
}

// offerTargets returns the members that a hidden node stays connected to. These are all dialable members, or
// only the servers if the count exceeds maxOfferTargets.
func (d *Discovery) offerTargets() map[ipam.NodeID]bool {
	out := map[ipam.NodeID]bool{}
	// Start with Raft's configuration, because the replica may be empty until a leader reaches this node.
	for _, id := range d.member.Servers() {
		out[id] = true
	}
	d.member.Store.View(func(s *ipam.State) {
		servers := maps.Clone(out)
		for m := range s.Nodes() {
			f, _ := s.Facts(m.ID)
			isPeer := !m.Removed && m.ID != d.id.ID
			dialable := !f.Hidden && m.Role != ipam.RoleRouter
			if !isPeer || !dialable {
				continue
			}
			out[m.ID] = true
			servers[m.ID] = m.Role == ipam.RoleServer
		}
		if len(out) > maxOfferTargets {
			maps.DeleteFunc(out, func(id ipam.NodeID, _ bool) bool { return !servers[id] })
		}
	})
	return out
}
