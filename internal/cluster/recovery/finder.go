package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// maxLeads is how many addresses a finder keeps besides the control nodes' addresses.
const maxLeads = 8

// finder lets a node without a leader find a restored server that has a new ID; see successor.go. An old backup may not
// know today's control nodes, so each survivor decides for itself: it accepts such a server only while it reaches no
// control node that could continue the cluster.
//
// The finder tries the addresses of the lost control nodes, of unknown servers that have called this node, of the
// voters that another survivor has found, and of `stellar cluster join`.
type finder struct {
	*Reclaimer

	mu      sync.Mutex  // guards what follows
	checked bool        // a round has ended since this node last had a leader
	reached string      // the name of a control node that has answered in the last round, or ""
	caller  ipam.NodeID // the last unknown server that has called this node
	leads   []string    // further addresses to try, newest first
}

// run searches whenever this node has no leader, until ctx ends.
func (f *finder) run(ctx context.Context) error {
	for f.member.Port != nil && chans.Wait(ctx, chans.TickWithin(askInterval)) {
		if f.hasLeader() || errors.Is(f.member.Fenced(), membership.ErrRemoved) {
			f.setReached("", false)
			continue
		}
		f.search(ctx)
	}
	return nil
}

func (f *finder) hasLeader() bool {
	return f.member.Current() && f.member.Store.QuickStats().Leader != ""
}

func (f *finder) setReached(name string, checked bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reached, f.checked = name, checked
}

// controlNode returns the name of a control node that this node reaches, which may be this node itself. noneLeft is true
// if this node knows that there is none, or if the other members have moved on to a later generation already.
func (f *finder) controlNode() (name string, noneLeft bool) {
	if _, left := f.member.LeftBehind(); left {
		return "", true
	}
	if f.hasLeader() {
		return f.member.NameOf(f.member.Store.QuickStats().Leader), false
	}
	if f.member.MayHoldCAKey(f.id.ID) && f.member.Removed() == nil {
		return f.id.Name, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reached, f.checked && f.reached == ""
}

// isUnknown reports whether neither the replica nor Raft's configuration has a node.
func (f *finder) isUnknown(id ipam.NodeID) bool {
	return f.member.Node(id).ID == "" && !f.member.InRaft(id)
}

// admit refuses an unknown server of a later generation while a control node is left. It never refuses Raft, because a
// restored server calls only the nodes that have asked for it, and a member that lags may not know its leader yet.
func (f *finder) admit(other peer.Peer) error {
	if other.Role != pki.RoleServer || other.Protocol == peer.Raft || !f.isUnknown(other.Node) {
		return nil
	}
	own := f.lastIncarnation()
	if own.Generation == 0 || membership.IncarnationOf(other.Generation).Compare(own) <= 0 {
		return nil
	}
	name, noneLeft := f.controlNode()
	switch {
	case name != "":
		return fmt.Errorf("%w: %s", peer.ErrControlNodeLeft, name)
	case other.Inbound:
		f.mu.Lock()
		defer f.mu.Unlock()
		f.caller = other.Node
	case other.Protocol == peer.Follow && !noneLeft:
		return errors.New("this node has not tried all control nodes yet")
	}
	return nil
}

// successors returns the addresses of the unknown servers that this node may rejoin.
func (f *finder) successors() map[ipam.NodeID]string {
	if _, noneLeft := f.controlNode(); !noneLeft {
		return nil
	}
	servers := f.member.Book.TypedServers()
	maps.DeleteFunc(servers, func(id ipam.NodeID, _ string) bool { return !f.isUnknown(id) })
	return servers
}

func (f *finder) addLead(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.leads, address) {
		f.leads = slices.Insert(f.leads[:min(len(f.leads), maxLeads-1)], 0, address)
	}
}

// noteVotersOf asks a member that has a later generation for its voters' addresses. Only a follower needs to, because a
// member of Raft is redirected when it rejoins.
func (f *finder) noteVotersOf(ctx context.Context, id ipam.NodeID, address string, s peerapi.Standing) {
	if !f.member.Follows() || s.Generation <= f.lastIncarnation().Generation {
		return
	}
	peers, _ := f.member.RelayTo(ctx, id, address).RaftPeers(ctx) // The next round asks again.
	for _, p := range peers {
		if p.Voter {
			f.addLead(peer.HostPort(p.Address))
		}
	}
}

// search is one round. It asks the control nodes, and identifies the nodes at all addresses that may have a restored server.
func (f *finder) search(ctx context.Context) {
	probe, err := f.newProbe()
	if err != nil {
		f.log.Debug("cannot search for a restored control node", "err", err)
		return
	}
	defer probe.Close()
	servers := f.servers()
	addresses := f.addresses(servers)
	found := make([]pki.Identity, len(addresses))
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var tasks sync.WaitGroup
	for i, address := range addresses {
		tasks.Go(func() { found[i], _ = probe.Identify(asking, address) })
	}
	f.setReached(f.askControlNodes(asking, servers), true)
	tasks.Wait()
	if _, noneLeft := f.controlNode(); !noneLeft {
		return
	}
	for i, server := range found {
		if err := f.approach(ctx, probe, server, addresses[i]); err != nil {
			f.log.Debug("cannot rejoin the node at a control node's address", "address", addresses[i], "err", err)
		}
	}
}

// newProbe returns a port that also talks to removed nodes, and that no node refuses for its generation.
func (f *finder) newProbe() (*peer.Port, error) {
	return peer.NewCaller(peer.Config{TLS: f.member.TLS})
}

// servers returns the addresses of the other control nodes.
func (f *finder) servers() map[ipam.NodeID]string {
	servers := f.member.Others()
	maps.DeleteFunc(servers, func(id ipam.NodeID, _ string) bool {
		m := f.member.Node(id)
		return m.Removed || m.Role != ipam.RoleServer && !f.member.Votes(id)
	})
	return servers
}

// addresses returns all addresses at which a restored server may answer.
func (f *finder) addresses(servers map[ipam.NodeID]string) []string {
	f.mu.Lock()
	all := slices.Concat(f.leads, f.member.Book.List(f.caller, nil))
	f.mu.Unlock()
	for id, address := range servers {
		all = append(all, f.member.Book.List(id, []string{peer.HostPort(address)})...)
	}
	all = slices.AppendSeq(all, maps.Values(f.member.Book.TypedServers()))
	slices.Sort(all)
	return slices.Compact(all)
}

// askControlNodes returns the name of a server that answers and has not moved on to a later generation, or "". A server
// without the CA's key does not count, because `stellar raft recover` refuses it.
func (f *finder) askControlNodes(ctx context.Context, servers map[ipam.NodeID]string) string {
	own, votersUnknown := f.lastIncarnation(), len(f.member.Voters()) == 0
	answered := make(chan string, len(servers))
	var tasks sync.WaitGroup
	for id, address := range servers {
		if !votersUnknown && !f.member.MayHoldCAKey(id) {
			continue
		}
		tasks.Go(func() {
			if s, err := f.member.Client(id, address).WhoAmI(ctx); err == nil && s.Generation <= own.Generation {
				answered <- f.member.NameOf(id)
			}
		})
	}
	tasks.Wait()
	close(answered)
	return <-answered
}

// approach takes the first step towards the node that has answered at an address. It remembers an unknown server, which
// Watch and the store then call. It tells a removed server of its removal, so that a restored one takes a new ID.
func (f *finder) approach(ctx context.Context, probe *peer.Port, server pki.Identity, address string) error {
	switch {
	case server.Role != pki.RoleServer:
	case f.member.Node(server.Node).Removed:
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		claim := f.ownClaim(false)
		claim.RecipientRemoved = true
		_, err := peerapi.NewClient(probe.HTTPClient(server.Node), "https://"+address, server.Name).Claim(ctx, claim)
		return err
	case f.isUnknown(server.Node) && f.member.Book.TypedServers()[server.Node] == "":
		f.log.Info("no known control node answers, but a new one does", "node", server.Name, "id", server.Node.Short(), "address", address)
		f.member.Book.Typed(server.Node, address, true)
		return f.member.Book.Save()
	}
	return nil
}

// CheckJoin prepares `stellar cluster join ADDRESS` on a member. If a server that was restored from a removed node's
// backup answers there, CheckJoin lets this node rejoin it, or returns why this node does not. It ignores any other address.
func (w *Watcher) CheckJoin(ctx context.Context, address string) error {
	if address == "" || w.member.Port == nil || w.member.Removed() != nil {
		return nil
	}
	f := w.finder
	probe, err := f.newProbe()
	if err != nil {
		return err
	}
	defer probe.Close()
	server, isRestored := f.identifyRestored(ctx, probe, address)
	if !isRestored {
		return nil
	}
	if !f.hasLeader() {
		f.search(ctx)
	}
	if name, _ := f.controlNode(); name != "" {
		return api.Errorf(api.CodeConflict, "%s", refusedRestore(server.Name, fmt.Sprintf("%v: %s", peer.ErrControlNodeLeft, name))).WithHint(refusedRestoreFix)
	}
	f.addLead(address)
	if err := f.approach(ctx, probe, server, address); api.CodeOf(err) == api.CodeConflict {
		return err
	}
	return nil // The next round of the search repeats what has failed.
}

// identifyRestored returns the node at an address. It also reports whether that node is a server from another
// incarnation of the cluster, and no member in this node's replica.
func (f *finder) identifyRestored(ctx context.Context, probe *peer.Port, address string) (server pki.Identity, isRestored bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	server, err := probe.Identify(ctx, address)
	isMember := !f.isUnknown(server.Node) && !f.member.Node(server.Node).Removed
	if err != nil || server.Role != pki.RoleServer || isMember {
		return server, false
	}
	s, err := peerapi.NewClient(probe.HTTPClient(server.Node), "https://"+address, server.Name).WhoAmI(ctx)
	theirs := membership.Incarnation{Generation: s.Generation, Life: s.Life}
	return server, err == nil && s.Life != 0 && theirs != f.lastIncarnation()
}
