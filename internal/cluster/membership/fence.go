package membership

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

var (
	// errRemoved, errOutdated and errDrained are why a node binds no new address.
	errRemoved  = errors.New("node was removed from the cluster")
	errOutdated = errors.New("the cluster was restored or recovered without this node")
	errDrained  = errors.New("node is draining (end it with `stellar node drain --off`)")
)

// CheckName is the name of status's check of it.
const CheckName = "membership"

const (
	// askEvery is how often a node that hears no leader asks the others why.
	askEvery = 2 * time.Second
	// askTimeout bounds one round of asking.
	askTimeout = 2 * time.Second
	// silence is for how long a leader may be silent before that is asked.
	silence = 3 * time.Second
)

// Barred says why this node binds no new address, nil when it may.
func (n *Member) Barred() error {
	if err := n.cutOff(); err != nil {
		return err
	}
	if err := n.ownRecord(); err != nil {
		return err
	}
	return n.contact.expired()
}

// cutOff says why this node is no member of the cluster any more, nil while it is.
func (n *Member) cutOff() error {
	if err := n.fence.get(); err != nil {
		return err
	}
	if err := n.ownRecord(); errors.Is(err, errRemoved) {
		return err
	}
	if n.Store.Stats().State == "removed" {
		return errRemoved
	}
	return nil
}

// Removed wraps errRemoved when the node is a member no more, for good. Its subnet
// may be another node's, so that a container of its own that is started anew must not
// get the address that it had.
func (n *Member) Removed() error {
	if err := n.cutOff(); errors.Is(err, errRemoved) {
		return err
	}
	return nil
}

// ownRecord is what the node's own replica says against new addresses.
func (n *Member) ownRecord() (err error) {
	n.Store.View(func(s *ipam.State) {
		switch m, _ := s.Node(n.id.ID); {
		case m.Removed:
			err = errRemoved
		case m.Draining:
			err = errDrained
		}
	})
	return err
}

// checkMembership says whether the node is a member in good standing.
func (n *Member) checkMembership(add addCheck) {
	const name = CheckName
	if err := n.cutOff(); err != nil {
		add(name, api.Err, err.Error()+": no new endpoints, running containers keep their networks; "+n.wayBack(err))
		return
	}
	if n.Holder != nil {
		if _, err := n.Holder.Status(); errors.Is(err, holder.ErrFenced) {
			add(name, api.Err, err.Error()+": no new endpoints, running containers keep their networks")
			return
		}
	}
	if err := n.ownRecord(); err != nil {
		add(name, api.Warn, err.Error()+": no new endpoints")
		return
	}
	if err := n.contact.expired(); err != nil {
		add(name, api.Err, err.Error()+": no new endpoints until a leader is heard, running containers keep their networks")
		return
	}
	add(name, api.OK, "")
}

// Watch asks the other nodes what this one is to them: all of them when no
// leader is heard, for a node that was removed while it was away hears of it only so;
// and, on the leader, those that neither answer Raft nor follow a server. Nodes that were
// left behind by a recovery may be many enough to elect a leader among themselves.
func (n *Member) Watch(ctx context.Context) error {
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	select {
	case <-n.replaced: // that is reviewed now
	default:
	}
	for {
		n.review(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-n.replaced: // after a restore what this node holds is claimed at once
		}
	}
}

// review is one round of Watch.
func (n *Member) review(ctx context.Context) {
	if errors.Is(n.fence.get(), errRemoved) {
		return
	}
	if n.superseded.Load() {
		n.standing(errSuperseded, era{})
		return
	}
	n.outlive()
	n.report(ctx)
	led, leads := n.led()
	if led {
		n.rememberPeers()
		n.contact.heard(max(0, n.Store.Stats().LastContact))
	}
	if led && !leads {
		n.standing(nil, era{})
		return
	}
	others := n.others()
	if leads {
		for _, other := range n.Store.Peers() {
			if other.State != api.RaftSilent {
				delete(others, other.ID)
			}
		}
		for id := range n.whoFollows(ctx).heard {
			delete(others, id)
		}
	}
	n.ask(ctx, others) // that nobody speaks against it takes no fence away: they may be off
}

// led reports whether a leader was heard lately, and whether this node is it.
func (n *Member) led() (led, leads bool) {
	s := n.Store.Stats()
	leads = s.State == "leader"
	return leads || (s.State == "follower" || s.State == "following") && s.Leader != "" && s.LastContact >= 0 && s.LastContact < silence+s.BeatSlack, leads
}

// standing notes what the cluster thinks of this node.
func (n *Member) standing(err error, since era) {
	if !n.fence.set(err, since) || err == nil {
		return
	}
	n.log.Warn("fenced: no new endpoints, running containers keep their networks", "reason", err)
	n.opts.Fenced(err)
	if n.Port == nil {
		return
	}
	for id := range n.others() { // what admit would not let in any more
		n.Port.DropNode(id)
	}
}

// ask asks other nodes at once what this one is to them, and reports whether one has
// said that it is no member. What one of them says for certain holds; silence says
// nothing.
func (n *Member) ask(ctx context.Context, others map[ipam.NodeID]string) (against bool) {
	if n.Port == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	own := n.lived()
	var tasks sync.WaitGroup
	var said atomic.Bool
	for id, address := range others {
		tasks.Go(func() {
			c := n.client(id, address)
			s, err := c.WhoAmI(ctx)
			if err == nil && n.supersededBy(s) {
				n.superseded.Store(true)
				return
			}
			if err == nil && s.Membership != peerapi.Removed { // without a leader it may know nobody yet
				n.announce(ctx, c)
			}
			since, verdict := judge(s, err, own)
			if errors.Is(verdict, errOutdated) && n.noteRival(since) {
				return
			}
			if verdict != nil {
				said.Store(true)
				n.standing(verdict, since)
				if err == nil && errors.Is(verdict, errOutdated) {
					n.comeBack(ctx, c, since)
				}
			}
		})
	}
	tasks.Wait()
	return said.Load()
}

// judge reads another node's answer to WhoAmI; nil: it says nothing against us. since
// is the era that this node is no part of.
func judge(s peerapi.Standing, err error, own era) (since era, verdict error) {
	theirs := era{s.Generation, s.Life}
	refused, _ := errors.AsType[*peer.RefusedError](err)
	switch {
	case errors.Is(err, ipam.ErrNodeRemoved):
		return era{}, errRemoved
	case errors.Is(err, peer.ErrGeneration) && refused != nil:
		return eraOf(refused.Generation), errOutdated
	case err != nil:
		return era{}, nil
	case s.Membership == peerapi.Removed:
		return era{}, errRemoved
	case s.Membership == peerapi.Unknown && theirs.compare(own) > 0 && own != era{}:
		return theirs, errOutdated
	}
	return era{}, nil
}

// others are the other nodes' addresses: the members that the replica knows, and
// those of the Raft configuration, which is known before anything is applied.
func (n *Member) others() map[ipam.NodeID]string {
	out := map[ipam.NodeID]string{}
	for _, other := range n.Store.Peers() {
		out[other.ID] = other.Address
	}
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			if !m.Removed && m.Address != "" && m.Role != ipam.RoleRouter {
				out[m.ID] = m.Address
			}
		}
	})
	delete(out, n.id.ID)
	return out
}

// outdated reports whether another node belongs to a life of the cluster that a
// restore or a recovery has ended. One that lags behind in Raft does not. Generation
// 0 is a node that has not read its state yet: it may ask as one that has just joined,
// but who calls for Raft, to have a vote or to lead, is known to Raft or of the past.
func (n *Member) outdated(other peer.Peer) bool {
	if !other.Raft && other.Protocol != peer.Raft {
		return false // a follower is where its server was, and is sent what is newer
	}
	if !other.Inbound || eraOf(other.Generation).compare(n.era()) >= 0 || other.Generation == 0 && other.Protocol != peer.Raft {
		return false
	}
	return !n.inRaft(other.Node)
}

// inRaft reports whether a node belongs to Raft's configuration.
func (n *Member) inRaft(id ipam.NodeID) bool {
	listed, _ := n.Store.Member(id)
	return listed
}
