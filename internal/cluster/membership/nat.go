package membership

import (
	"context"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// This file connects candidates.Prober, which decides this node's public address and NAT status,
// to the cluster. A hidden node follows a server, dials the others, and is asked over the
// connections that it has made (offer.go).

const (
	// statusFile is inside the data directory.
	statusFile = "reached.json"
	// findMeTimeout covers a dial-back with its handshake.
	findMeTimeout = 8 * time.Second
	// publishInterval is between two attempts to write this node's address into the state.
	publishInterval = 500 * time.Millisecond
)

func (n *Self) statusPath() string { return filepath.Join(n.opts.Config.DataDir, statusFile) }

func (n *Self) natStatus() candidates.Status { return candidates.LoadStatus(n.statusPath()) }

// Hidden reports whether the others cannot dial this node.
func (n *Self) Hidden() bool { return n.natStatus().Hidden }

// resolveAdvertised looks up the configured name, if there is one, and stores its address.
func (n *Self) resolveAdvertised(ctx context.Context) {
	name := n.opts.Config.AdvertiseCandidate()
	if !candidates.IsName(name) {
		return
	}
	old := n.natStatus()
	now := old.Resolved(ctx, n.ListenAddress(), name, candidates.Resolve)
	if now.Name != name {
		n.log.Warn("the advertised name has no address yet: publishing the host's own", "name", name)
	}
	if now != old {
		n.saveStatus(now)
	}
}

func (n *Self) saveStatus(s candidates.Status) (saved bool) {
	err := s.Save(n.statusPath())
	if err != nil {
		n.log.Warn("the NAT status is not stored", "err", err)
	}
	return err == nil
}

// rememberDialBack stores what the leader found before it admitted this node.
func (n *Self) rememberDialBack(a peerapi.JoinAnswer, own netip.AddrPort) error {
	if a.Reached == "" && !a.Hidden {
		return nil // it did not try
	}
	s := n.natStatus()
	if n.opts.Config.Advertise == "" {
		s.At, _ = netip.ParseAddrPort(a.Reached)
		s.Name = ""
	}
	s.Own, s.Hidden = own, a.Hidden
	return s.Save(n.statusPath())
}

// dialBackJoiner dials a machine that wants to join, and has the request say what was found.
func (n *Member) dialBackJoiner(ctx context.Context, r *peerapi.JoinRequest, j joining) error {
	if len(r.Callback) != candidates.NonceSize {
		return nil
	}
	from := r.From
	if !from.IsValid() {
		from = peer.JoinerOf(ctx)
	}
	at := candidates.FindJoiner(ctx, r.Address, from, r.Callback, j.command.Role == ipam.RoleServer)
	switch {
	case at != "":
		r.Address = at
	case ctx.Err() != nil: // the joiner has gone, which says nothing about its port
		return ctx.Err()
	default:
		n.log.Info("a joining machine cannot be called: it will follow a server", "node", r.Name, "address", r.Address, "from", from)
		r.Hidden, r.Follow = true, true
	}
	return nil
}

// FindMe implements peerapi.Linked.
func (n *Member) FindMe(ctx context.Context, c peerapi.Caller, address string) (string, error) {
	from, _ := peer.From(ctx)
	var slow atomic.Bool // a port is open, but its handshake has not ended
	at := candidates.DialBack(ctx, address, from, func(ctx context.Context, at string) error {
		conn, err := candidates.Connect(ctx, at, candidates.ProbeTimeout)
		if err != nil {
			return err
		}
		_ = conn.Close()
		if err = n.Port.Reaches(ctx, c.Node, at); candidates.IsTimeout(err) {
			slow.Store(true)
		}
		return err
	})
	if at == "" && (slow.Load() || ctx.Err() != nil) {
		return "", api.Errorf(api.CodeTimeout, "the handshake with %s has timed out", c.Name)
	}
	return at, nil
}

// newProber returns the prober of a node that listens at n.listens.
func (n *Member) newProber() *candidates.Prober {
	n.setOwnCandidates()
	return candidates.NewProber(candidates.ProberConfig{
		Own: n.listens, Advertise: n.opts.Config.AdvertiseCandidate(), Status: n.natStatus(), Logger: n.log,
		Servers: n.servers, FindMe: n.findMe, Role: n.raftRole, MayPublish: n.mayPublish, Resolve: candidates.Resolve, Changed: n.statusChanged,
	})
}

// setOwnCandidates sets what this node announces in each greeting.
func (n *Member) setOwnCandidates() {
	own := []string{n.advertised().String(), n.localAddress().String()}
	if name := n.opts.Config.AdvertiseCandidate(); candidates.IsName(name) {
		own = append(own, name)
	}
	own = slices.Compact(own)
	n.ownCandidates.Store(&own)
}

func (n *Member) findMe(ctx context.Context, server ipam.NodeID, address netip.AddrPort) (netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, findMeTimeout)
	defer cancel()
	if address.Addr().IsUnspecified() {
		address = n.localAddress()
	}
	reached, err := n.client(server, n.peerOf(server).Address).FindMe(ctx, address.String())
	at, _ := netip.ParseAddrPort(reached) // zero for nowhere
	return at, err
}

func (n *Member) raftRole() candidates.Role {
	switch {
	case n.follows():
		return candidates.Follower
	case n.Store.Stats().State == "leader":
		return candidates.Leader
	}
	return candidates.Member
}

// mayPublish reports whether addr may replace an address at which members reach this node.
func (n *Member) mayPublish(addr netip.Addr) (ok bool) {
	n.Store.View(func(s *ipam.State) {
		// Without a link address, the published one is the others' next hop.
		f, _ := s.Facts(n.id.ID)
		ok = n.CaughtUp() && f.Link.IsValid() && !inSubnet(s, addr)
		if self, _ := s.Node(n.id.ID); hasPublic(self) {
			return
		}
		for m := range s.Nodes() { // earlier versions dial only the published address
			ok = ok && (m.Removed || m.Version.Level() >= candidatesLevel)
		}
	})
	return ok
}

// candidatesLevel is the first level whose nodes dial all candidates.
const candidatesLevel = 3

func (n *Member) statusChanged(old, now candidates.Status) {
	if !n.saveStatus(now) {
		return
	}
	n.setOwnCandidates()
	if old.Hidden != now.Hidden {
		n.log.Info("the NAT status has changed", "behind_nat", now.Hidden, "address", n.advertised())
		n.StartAnew()
		return
	}
	select {
	case n.republish <- struct{}{}:
	default:
	}
}

// keepPublished writes this node's address into the state whenever the prober has changed it.
func (n *Member) keepPublished(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.republish:
		case <-retry:
		}
		if retry = nil; !n.publishAddress(ctx) {
			retry = time.After(publishInterval)
		}
	}
}

func (n *Member) publishAddress(ctx context.Context) (done bool) {
	if !n.CaughtUp() {
		return false
	}
	address := n.member().Address
	if address == "" || address == n.addressOf(n.id.ID) || n.cutOff() != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, claimPatience)
	defer cancel()
	if err := n.ensure(ctx, ipam.UpdateNode{Node: n.id.ID, Address: address}); err != nil {
		n.log.Debug("the new address is not published yet", "err", err)
		return false
	}
	n.log.Info("published a new address", "address", address)
	return true
}
