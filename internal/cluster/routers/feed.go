package routers

import (
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// batchDelay is how long changes are collected before they are sent, and recheckInterval how often a
// server checks that its state is current.
const batchDelay, recheckInterval = 10 * time.Millisecond, time.Second

// Replica is a server's copy of the replicated cluster state. A Feed reads the subnets from it.
type Replica interface {
	View(func(*ipam.State))
	// Current reports whether the state is up to date.
	Current() bool
}

// Feed runs on a server and streams the list of subnets to routers.
type Feed struct {
	Server  string // this node's name
	Replica Replica

	mu      sync.Mutex // guards what follows
	streams map[ipam.NodeID]int
	changed chan struct{} // closed at the next change; nil if no stream is waiting
}

// next returns a channel that is closed when the subnets may have changed.
func (f *Feed) next() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

// Applied must be called after each log entry. It wakes the streams if the subnets may have changed.
func (f *Feed) Applied(deltas []ipam.Delta) {
	if len(deltas) > 0 && !slices.ContainsFunc(deltas, func(d ipam.Delta) bool {
		switch d.(type) {
		case ipam.SubnetPut, ipam.NodePut, ipam.NetworkPut, ipam.NetworkRemoved, ipam.ClusterPut:
			return true
		}
		return false
	}) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

func (f *Feed) count(id ipam.NodeID, by int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.streams == nil {
		f.streams = map[ipam.NodeID]int{}
	}
	f.streams[id] += by
	if f.streams[id] == 0 {
		delete(f.streams, id)
	}
}

// Routers returns the routers that are currently connected.
func (f *Feed) Routers() (out []raftstore.FollowerStat) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.streams {
		out = append(out, raftstore.FollowerStat{Node: id})
	}
	return out
}

// WatchSubnets implements peerapi.Routing.
func (f *Feed) WatchSubnets(ctx context.Context, c peerapi.Caller, send func(peerapi.Subnets) error) error {
	f.count(c.Node, 1)
	defer f.count(c.Node, -1)
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	var last peerapi.Subnets
	for first := true; ; first = false {
		changed := f.next()
		if !f.Replica.Current() {
			return api.Errorf(api.CodeNoLeader, "the state of control node %s may be stale", f.Server)
		}
		var now peerapi.Subnets
		f.Replica.View(func(s *ipam.State) { now = subnetsOf(s) })
		if first || !same(last, now) {
			if err := send(now); err != nil {
				return err
			}
			last = now
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		case <-changed:
			time.Sleep(batchDelay)
		}
	}
}

func same(a, b peerapi.Subnets) bool {
	return a.Network == b.Network && slices.Equal(a.Others, b.Others) && slices.Equal(a.Subnets, b.Subnets) && slices.Equal(a.Servers, b.Servers)
}

// subnetsOf builds the message for routers, which lists the subnets of all networks and the servers.
func subnetsOf(s *ipam.State) (out peerapi.Subnets) {
	if ranges := s.Ranges(); len(ranges) > 0 {
		out.Network, out.Others = ranges[0], ranges[1:]
	}
	for sub := range s.Subnets() {
		if m, ok := s.Node(sub.Node); ok && sub.State == ipam.Held {
			out.Subnets = append(out.Subnets, peerapi.SubnetAt{Subnet: sub.Prefix, Node: m.Name, Link: s.LinkOf(m)})
		}
	}
	slices.SortFunc(out.Subnets, func(a, b peerapi.SubnetAt) int { return a.Subnet.Compare(b.Subnet) })
	for m := range s.Nodes() {
		if !m.Removed && m.Role == ipam.RoleServer {
			out.Servers = append(out.Servers, peerapi.MemberInfo{ID: m.ID, Name: m.Name, Address: m.Address, Role: m.Role.String()})
		}
	}
	return out
}
