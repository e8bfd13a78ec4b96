package membership

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// An infrastructure router is a member that learns where the nodes' subnets are, and nothing
// else: it has no replicated state. Any server tells it.

// subnetsPause is how long changes are collected before a router is told of them, and
// subnetsLook how often a server asks itself whether it still may tell.
const subnetsPause, subnetsLook = 10 * time.Millisecond, time.Second

// routerWatch is what a server knows of the routers that it tells.
type routerWatch struct {
	mu      sync.Mutex // guards what follows
	told    map[ipam.NodeID]int
	changed chan struct{} // closed at the next change; nil: nobody waits
}

// next returns a channel that is closed when the subnets may have changed.
func (w *routerWatch) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	return w.changed
}

// applied is called for each entry.
func (w *routerWatch) applied(deltas []ipam.Delta) {
	if len(deltas) > 0 && !slices.ContainsFunc(deltas, func(d ipam.Delta) bool {
		switch d.(type) {
		case ipam.SubnetPut, ipam.NodePut, ipam.NetworkPut, ipam.NetworkRemoved, ipam.ClusterPut:
			return true
		}
		return false
	}) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

func (w *routerWatch) count(id ipam.NodeID, by int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.told == nil {
		w.told = map[ipam.NodeID]int{}
	}
	if w.told[id] += by; w.told[id] == 0 {
		delete(w.told, id)
	}
}

// stats are the routers that this server tells, as followers are told of.
func (w *routerWatch) stats() (out []raftstore.FollowerStat) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range w.told {
		out = append(out, raftstore.FollowerStat{Node: id})
	}
	return out
}

// WatchSubnets implements peerapi.Routing.
func (n *Member) WatchSubnets(ctx context.Context, c peerapi.Caller, send func(peerapi.Subnets) error) error {
	n.routers.count(c.Node, 1)
	defer n.routers.count(c.Node, -1)
	tick := time.NewTicker(subnetsLook)
	defer tick.Stop()
	var last peerapi.Subnets
	for first := true; ; first = false {
		changed := n.routers.next()
		if !n.current() {
			return api.Errorf(api.CodeNoLeader, "what %s knows may be old", n.id.Name)
		}
		var now peerapi.Subnets
		n.Store.View(func(s *ipam.State) { now = subnetsOf(s) })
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
			time.Sleep(subnetsPause)
		}
	}
}

func same(a, b peerapi.Subnets) bool {
	return a.Network == b.Network && slices.Equal(a.Others, b.Others) && slices.Equal(a.Subnets, b.Subnets) && slices.Equal(a.Servers, b.Servers)
}

// subnetsOf is what a router is told: the subnets of all networks. It is pure.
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

// admitRouter makes a router a member and signs its certificate. This node leads.
func (n *Member) admitRouter(ctx context.Context, r peerapi.JoinRequest, key [32]byte, now time.Time) (answer peerapi.JoinAnswer, err error) {
	if r.Replace != "" {
		return answer, api.Errorf(api.CodeInvalid, "a router takes no node's place").WithHint("leave --replace out")
	}
	ca, err := n.caKey(ctx)
	if err != nil {
		return answer, api.Errorf(api.CodeNoLeader, "sign: %w", err).WithHint("try again")
	}
	n.enrolling.Lock()
	defer n.enrolling.Unlock()
	command := ipam.JoinRouter{
		RegisterNode: ipam.RegisterNode{Node: r.Node, Name: r.Name, MachineID: r.MachineID, Address: r.Address, Version: ipam.Version(r.Version), Mode: r.Mode},
		TokenID:      r.TokenID, SecretHash: sha256.Sum256(r.Secret[:]), KeyHash: key, Now: now.Unix(),
	}
	var known, again bool
	n.Store.View(func(s *ipam.State) { known, again, err = command.Judge(s) })
	if err != nil {
		return answer, err
	}
	if known && !again {
		if id, err := n.tls.VerifyProof(pki.Proof{Certificate: r.Certificate, Signature: r.Proof}, r.CSR); err != nil || id.Node != r.Node {
			return answer, api.Errorf(api.CodeDenied, "%s is a member, and the machine that asks has not shown that member's key", r.Name).
				WithHint("stellar node rm " + r.Name + ", then join again")
		}
	}
	der, err := ca.Sign(r.CSR, pki.Identity{Cluster: ca.Cluster(), Node: r.Node, Name: r.Name, Role: ipam.RoleRouter}, now, certLife)
	if err != nil {
		return answer, api.Errorf(api.CodeInvalid, "sign: %w", err)
	}
	if !again {
		results, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{command}})
		if err != nil {
			return answer, Outcome(err)
		}
		if results[0].Err != nil {
			return answer, results[0].Err
		}
	}
	answer = n.answerTo(joining{command: ipam.JoinNode{RegisterNode: ipam.RegisterNode{Role: ipam.RoleRouter}}})
	answer.Cluster, answer.Chain, answer.CA = ca.Cluster(), [][]byte{der}, n.tls.Roots()[0].Raw
	return answer, nil
}
