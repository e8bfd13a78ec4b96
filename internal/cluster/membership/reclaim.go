package membership

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// After a restore or a recovery each node tells the leader who it is, which makes it a member
// with its subnet of the first network. It then proposes whatever else the state lacks of its
// holdings, and tells the leader that it is done. The leader keeps what was refused for the
// operator to see.

// claimMemory is for how long a refused claim is shown that is not repeated.
const claimMemory = 30 * time.Second

// lateClaimHint is for a node that joined after a backup and returns after the reclaim.
const lateClaimHint = "to take it back with all that it holds, start another reclaim on a server: `stellar raft snapshot save FILE`, " +
	"then `stellar raft snapshot restore FILE`; otherwise empty its data directory and join again"

// claimNote is what became of one node's claim.
type claimNote struct {
	name   string
	subnet string
	err    error // nil: it stands
	at     time.Time
	// As in peerapi.Claim.
	pending bool
	problem string
	unknown []string
	clients []string
}

// claims are those that this node, while it leads, has heard in one era.
type claims struct {
	mu   sync.Mutex // guards what follows
	era  era
	of   map[ipam.NodeID]claimNote
	told toldClaim // this node's own, as last accepted
}

// toldClaim is a claim that a leader has accepted in an era.
type toldClaim struct {
	era    era
	leader ipam.NodeID
	term   uint64 // a leader that has restarted has forgotten it
	claim  peerapi.Claim
}

func (c *claims) note(at era, id ipam.NodeID, n claimNote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil || c.era != at {
		c.era, c.of = at, map[ipam.NodeID]claimNote{}
	}
	if was, ok := c.of[id]; ok && was.err == nil && !was.pending && n.err == nil && n.pending && n.problem == "" {
		return // an earlier claim that arrived late
	}
	n.at = time.Now()
	c.of[id] = n
}

// heard returns the claims of the era, without refusals that were not repeated.
func (c *claims) heard(at era) map[ipam.NodeID]claimNote {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[ipam.NodeID]claimNote{}
	for id, n := range c.of {
		if c.era == at && (n.err == nil || time.Since(n.at) < claimMemory) {
			out[id] = n
		}
	}
	return out
}

// Claim implements peerapi.Members.
func (n *Member) Claim(ctx context.Context, c peerapi.Caller, claim peerapi.Claim) (peerapi.ClaimAnswer, error) {
	stats, now := n.Store.Stats(), n.era()
	out := peerapi.ClaimAnswer{Generation: now.generation, Life: now.life, Leader: stats.Leader, LeaderAddress: stats.LeaderAddress}
	if stats.State != "leader" {
		return out, nil
	}
	if err := n.fence.get(); err != nil {
		return out, api.Errorf(api.CodeConflict, "the node that was asked is fenced itself: %w", err)
	}
	err := n.enter(ctx, c, claim)
	if api.CodeOf(err) == api.CodeNoLeader || api.CodeOf(err) == api.CodeUnknownOutcome {
		return out, err
	}
	n.claims.note(now, c.Node, claimNote{
		name: c.Name, subnet: subnetText(claim.Subnet), err: err,
		pending: claim.Pending, problem: claim.Problem, unknown: strings.Fields(claim.UnknownMembers), clients: strings.Fields(claim.MissingClients),
	})
	if err != nil {
		n.log.Warn("a node's claim is refused", "node", c.Name, "id", c.Node.Short(), "subnet", subnetText(claim.Subnet), "epoch", claim.Epoch, "err", err)
		return out, err
	}
	if claim.Empty && c.Raft && !n.inRaft(c.Node) {
		if err := n.Store.AddServer(ctx, c.Node, peer.RaftAddress(c.Node, claim.Address)); err != nil {
			return out, Outcome(err)
		}
		n.log.Info("a node that was left behind is back", "node", c.Name, "id", c.Node.Short(), "subnet", subnetText(claim.Subnet))
	}
	out.Accepted = true
	return out, nil
}

// enter has the state say what the node claims. A node that it does not know, for it
// joined after what was restored, is taken in during the re-claim: its certificate is
// as good as ever.
func (n *Member) enter(ctx context.Context, c peerapi.Caller, claim peerapi.Claim) error {
	key := ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: claim.Subnet}
	known, held, reclaim := false, false, false
	n.Store.View(func(s *ipam.State) {
		cl, _ := s.Cluster()
		reclaim = cl.Reclaim
		_, known = s.Node(c.Node)
		sub, ok := s.Subnet(key)
		held = ok && sub.State == ipam.Held && sub.Node == c.Node && sub.Epoch == claim.Epoch
	})
	if !known && !reclaim {
		return api.Errorf(api.CodeConflict, "node %s is not known, and the re-claim has ended", c.Name).
			WithHint(lateClaimHint)
	}
	if !known {
		if err := n.removePredecessor(ctx, c); err != nil {
			return err
		}
	}
	role := ipam.RoleNode
	if c.Role == api.RoleServer {
		role = ipam.RoleServer
	}
	if err := n.ensure(ctx, ipam.RegisterNode{
		Node: c.Node, Name: claim.Name, MachineID: claim.MachineID, Address: claim.Address, Version: ipam.Version(claim.Version), Mode: claim.Mode, Role: role,
	}); err != nil {
		return err
	}
	if held || !claim.Subnet.IsValid() {
		return nil
	}
	return n.ensure(ctx, ipam.ClaimHeld{Fence: ipam.Fence{Subnet: key, Node: c.Node, Epoch: claim.Epoch}})
}

// removePredecessor removes the member that has the name in an unknown node's certificate. The
// state knows all that came before it, so that member was replaced or removed after the backup. One
// that has claimed in this era is alive, and keeps its name.
func (n *Member) removePredecessor(ctx context.Context, c peerapi.Caller) error {
	var former ipam.Node
	n.Store.View(func(s *ipam.State) { former, _ = s.NodeByName(c.Name) })
	if _, alive := n.claims.heard(n.era())[former.ID]; alive || former.ID == "" || former.ID == c.Node || n.inRaft(former.ID) {
		return nil
	}
	n.log.Warn("a node has taken the place of a member of the backup, which is removed", "node", c.Name, "id", c.Node.Short(), "former", former.ID.Short())
	return n.ensure(ctx, ipam.RemoveNode{Node: former.ID, Force: true})
}

func subnetText(p netip.Prefix) string {
	if !p.IsValid() {
		return "no subnet"
	}
	return p.String()
}

// ownClaim is what this node holds: what it serves, or last served.
func (n *Member) ownClaim(empty bool) peerapi.Claim {
	m := n.member()
	c := peerapi.Claim{Name: m.Name, MachineID: m.MachineID, Address: m.Address, Version: string(m.Version), Empty: empty, Pending: true}
	c.Mode, _ = n.modeToJoin()
	if h, ok := n.Remembered(); ok {
		c.Subnet, c.Epoch = h.Subnet.Prefix, h.Subnet.Epoch
	}
	return c
}

// report brings back what this node holds while the re-claim lasts, and keeps the leader told how
// far that is.
func (n *Member) report(ctx context.Context) {
	var generation uint64
	var reclaim bool
	n.Store.View(func(s *ipam.State) { generation, reclaim = s.Generation() })
	if !reclaim {
		n.dropHoldings(generation)
		return
	}
	if n.Store.Stats().Leader == "" || n.fence.get() != nil {
		return
	}
	commands, unknown, clients := n.lacking()
	claim := n.ownClaim(false)
	claim.UnknownMembers = truncate(strings.Join(unknown, " "), peerapi.MaxClaimText)
	claim.MissingClients = truncate(strings.Join(clients, " "), peerapi.MaxClaimText)
	if len(commands) > 0 {
		member := false
		n.Store.View(func(s *ipam.State) { _, member = s.Node(n.id.ID) })
		if !member && !n.tell(ctx, claim) {
			return
		}
		if err := n.bringBack(ctx, commands); err != nil {
			if refusal, ok := errors.AsType[*reclaimRefusal](err); ok {
				claim.Problem = truncate(refusal.Error(), peerapi.MaxClaimText)
			}
			n.log.Debug("not all is reclaimed yet", "err", err)
			n.tell(ctx, claim)
			return
		}
	}
	claim.Pending = false
	n.holdingsAreBack()
	n.tell(ctx, claim)
}

// truncate cuts a text after the last word that fits into size bytes.
func truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	return text[:max(0, strings.LastIndexByte(text[:size+1], ' '))]
}

// tell sends a claim to the leader, unless that has accepted the same one in this era. It reports
// whether the claim stands.
func (n *Member) tell(ctx context.Context, claim peerapi.Claim) bool {
	now, stats := n.era(), n.Store.Stats()
	told := toldClaim{now, stats.Leader, stats.Term, claim}
	n.claims.mu.Lock()
	same := n.claims.told == told
	n.claims.mu.Unlock()
	if same {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var a peerapi.ClaimAnswer
	var err error
	if stats.State == "leader" {
		own := peerapi.Caller{Node: n.id.ID, Name: n.id.Name, Role: api.RoleServer}
		a, err = n.Claim(ctx, own, claim) // who leads is a server
	} else if n.Port != nil {
		a, err = n.client(stats.Leader, stats.LeaderAddress).Claim(ctx, claim)
	}
	if err != nil || !a.Accepted {
		n.log.Debug("the claim was not taken yet", "err", err)
		return false
	}
	n.claims.mu.Lock()
	n.claims.told = told
	n.claims.mu.Unlock()
	if h, ok := n.Remembered(); ok {
		h.Generation, h.Life = now.generation, now.life
		if err := n.rememberSubnet(h); err != nil {
			n.log.Warn("the new generation is not remembered", "err", err)
		}
	}
	return true
}

// lived is the latest era that this node was part of.
func (n *Member) lived() era {
	own := n.era()
	if h, ok := n.Remembered(); ok && own.compare(era{h.Generation, h.Life}) < 0 {
		return era{h.Generation, h.Life}
	}
	return own
}

func (n *Member) Reclaiming() (yes bool) {
	n.Store.View(func(s *ipam.State) { _, yes = s.Generation() })
	return yes
}

// errNotTakenBack is why a node that was left behind still is.
var errNotTakenBack = errors.New("not taken back")
