package recovery

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// A restored or recovered state may be out of date, so a subnet that looks free may be in use. The cluster therefore
// enters a reclaim phase, during which it allocates no new subnets.
//
// Each node sends the leader a claim, which registers the node and its subnet in the default network. The node then
// adds back any other networks, subnets and revocations that were lost, and reports that it is done. The leader
// remembers refused claims for `stellar status`.

// Reclaimer reports this node's subnets and networks to the leader after a recovery. On the leader, it also processes
// the claims of all nodes.
type Reclaimer struct {
	member   *membership.Member
	id       membership.Identity
	log      *slog.Logger
	holdings *holdings
	claims   claims
	accepted acceptedClaim // this node's last accepted claim; used only by Watch's goroutine
}

// claimMemory is how long a refused claim stays in the status report after the node last sent it.
const claimMemory = 30 * time.Second

// lateClaimHint tells the operator how to readmit a node that is missing from a restored backup. It is shown if the
// node reconnects too late, when the cluster has stopped accepting unknown nodes.
const lateClaimHint = "to readmit the node with its subnets, start another reclaim on a control node: `stellar raft snapshot save FILE`, " +
	"then `stellar raft snapshot restore FILE`; otherwise empty its data directory and join again"

// claimNote is a node's claim and its result.
type claimNote struct {
	peerapi.Claim
	name string // from the node's certificate
	err  error  // nil if the claim was accepted
	at   time.Time
}

// claims is the leader's record of what each node has reported since the last restore or recovery. It keeps one claim
// per node, and starts afresh after the next recovery.
type claims struct {
	mu sync.Mutex // guards what follows
	at membership.Incarnation
	of map[ipam.NodeID]claimNote
}

// acceptedClaim is a claim together with the leader that accepted it.
type acceptedClaim struct {
	at     membership.Incarnation
	leader ipam.NodeID
	term   uint64 // included because a restarted leader forgets all claims
	claim  peerapi.Claim
}

func (c *claims) note(at membership.Incarnation, id ipam.NodeID, n claimNote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil || c.at != at {
		c.at, c.of = at, map[ipam.NodeID]claimNote{}
	}
	was, ok := c.of[id]
	wasComplete := ok && was.err == nil && !was.Pending
	isInProgress := n.err == nil && n.Pending && n.Problem == ""
	if wasComplete && isInProgress {
		return // an earlier claim that arrived late
	}
	n.at = time.Now()
	c.of[id] = n
}

// heard returns the claims received during the given incarnation. It omits refused claims that are older than
// claimMemory.
func (c *claims) heard(at membership.Incarnation) map[ipam.NodeID]claimNote {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[ipam.NodeID]claimNote{}
	for id, n := range c.of {
		if c.at == at && (n.err == nil || time.Since(n.at) < claimMemory) {
			out[id] = n
		}
	}
	return out
}

// takeClaim registers a node and its subnet, if this node is the leader.
func (rc *Reclaimer) takeClaim(ctx context.Context, c peerapi.Caller, claim peerapi.Claim) (peerapi.ClaimAnswer, error) {
	stats, now := rc.member.Store.QuickStats(), rc.member.Incarnation()
	out := peerapi.ClaimAnswer{Generation: now.Generation, Life: now.Life, Leader: stats.Leader, LeaderAddress: stats.LeaderAddress}
	if stats.State != "leader" {
		return out, nil
	}
	if err := rc.member.Fenced(); err != nil {
		return out, api.Errorf(api.CodeConflict, "the contacted control node is itself fenced: %w", err)
	}
	err := rc.registerClaim(ctx, c, claim)
	if api.CodeOf(err) == api.CodeNoLeader || api.CodeOf(err) == api.CodeUnknownOutcome {
		return out, err
	}
	rc.claims.note(now, c.Node, claimNote{Claim: claim, name: c.Name, err: err})
	if err != nil {
		rc.log.Warn("a node's claim is refused", "node", c.Name, "id", c.Node.Short(), "subnet", subnetText(claim.Subnet), "epoch", claim.Epoch, "err", err)
		return out, err
	}
	if claim.Empty && c.Raft && !rc.member.InRaft(c.Node) {
		if err := rc.member.Store.AddServer(ctx, c.Node, peer.RaftAddress(c.Node, claim.Address)); err != nil {
			return out, membership.Outcome(err)
		}
		rc.log.Info("a fenced node has rejoined", "node", c.Name, "id", c.Node.Short(), "subnet", subnetText(claim.Subnet))
	}
	out.Accepted = true
	return out, nil
}

// ExcuseFromReclaim lets the reclaim phase end without a member whose machine was reinstalled, and so holds nothing. It
// returns an error until the phase has ended, because no member can be replaced before that.
func (rc *Reclaimer) ExcuseFromReclaim(id ipam.NodeID) error {
	if !rc.member.Reclaiming() {
		return nil
	}
	rc.claims.note(rc.member.Incarnation(), id, claimNote{name: rc.member.NameOf(id)})
	return api.Errorf(api.CodeNotInitialized, "the restored cluster still waits for other nodes").WithHint("`stellar status` on that control node names them")
}

// registerClaim adds the remote node c and its claimed subnet to the replicated state.
//
// A restored state does not know the nodes that joined after the backup was taken. Their certificates are accepted as
// proof of membership, but only until the reclaim phase ends.
func (rc *Reclaimer) registerClaim(ctx context.Context, c peerapi.Caller, claim peerapi.Claim) error {
	key := ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: claim.Subnet}
	known, held, reclaim := false, false, false
	rc.member.Store.View(func(s *ipam.State) {
		cl, _ := s.Cluster()
		reclaim = cl.Reclaim
		_, known = s.Node(c.Node)
		sub, ok := s.Subnet(key)
		matchesClaim := ok && sub.Node == c.Node && sub.Epoch == claim.Epoch
		held = matchesClaim && sub.State == ipam.Held
	})
	if !known && !reclaim {
		return api.Errorf(api.CodeConflict, "node %s is unknown, and the reclaim phase has ended", c.Name).
			WithHint(lateClaimHint)
	}
	if !known {
		if err := rc.removePredecessor(ctx, c); err != nil {
			return err
		}
	}
	role := ipam.RoleNode
	if c.Role == api.RoleServer {
		role = ipam.RoleServer
	}
	if err := rc.member.Ensure(ctx, ipam.RegisterNode{
		Node: c.Node, Name: claim.Name, MachineID: claim.MachineID, Address: claim.Address, Version: ipam.Version(claim.Version), Mode: claim.Mode, Role: role,
	}); err != nil {
		return err
	}
	if held || !claim.Subnet.IsValid() {
		return nil
	}
	return rc.member.Ensure(ctx, ipam.ClaimHeld{Fence: ipam.Fence{Subnet: key, Node: c.Node, Epoch: claim.Epoch}})
}

// removePredecessor removes an obsolete member that has the same name as the remote node c.
//
// Suppose that machine "web" was replaced after the backup was taken. The restored state then lists the old "web"
// instead of the new one, and only the name links the two. The old member is kept if it is in Raft or has sent a claim
// since the restore, because it is then still in use.
func (rc *Reclaimer) removePredecessor(ctx context.Context, c peerapi.Caller) error {
	var former ipam.Node
	rc.member.Store.View(func(s *ipam.State) { former, _ = s.NodeByName(c.Name) })
	_, alive := rc.claims.heard(rc.member.Incarnation())[former.ID]
	hasPredecessor := former.ID != "" && former.ID != c.Node
	if !hasPredecessor || alive || rc.member.InRaft(former.ID) {
		return nil
	}
	rc.log.Warn("a node has replaced a member from the backup; removing the old member", "node", c.Name, "id", c.Node.Short(), "former", former.ID.Short())
	return rc.member.Ensure(ctx, ipam.RemoveNode{Node: former.ID, Force: true})
}

func subnetText(p netip.Prefix) string {
	if !p.IsValid() {
		return "no subnet"
	}
	return p.String()
}

// ownClaim returns this node's record and the subnet that it last held.
func (rc *Reclaimer) ownClaim(empty bool) peerapi.Claim {
	m := rc.member.Registration()
	c := peerapi.Claim{Name: m.Name, MachineID: m.MachineID, Address: m.Address, Version: string(m.Version), Empty: empty, Pending: true}
	c.Mode, _ = rc.member.ModeToJoin()
	if h, ok := rc.member.Remembered(); ok && !rc.hasLostSubnet() {
		c.Subnet, c.Epoch = h.Subnet.Prefix, h.Subnet.Epoch
	}
	return c
}

// report does this node's part of the reclaim phase that follows a recovery. It proposes the networks, subnets and
// revocations that the recovery lost, and then tells the leader whether this node is done. Once the phase has ended,
// report only deletes the saved data.
func (rc *Reclaimer) report(ctx context.Context) {
	var generation uint64
	var reclaim bool
	rc.member.Store.View(func(s *ipam.State) { generation, reclaim = s.Generation() })
	if !reclaim {
		rc.dropHoldings(generation)
		return
	}
	if rc.member.Store.QuickStats().Leader == "" || rc.member.Fenced() != nil {
		return
	}
	commands, unknown, clients := rc.findMissing()
	claim := rc.ownClaim(false)
	claim.UnknownMembers = truncate(strings.Join(unknown, " "), peerapi.MaxClaimText)
	claim.MissingClients = truncate(strings.Join(clients, " "), peerapi.MaxClaimText)
	if len(commands) > 0 {
		if rc.member.Node(rc.id.ID).ID == "" && !rc.sendClaim(ctx, claim) {
			return
		}
		if err := rc.proposeHoldings(ctx, commands); err != nil {
			if refusal, ok := errors.AsType[*reclaimRefusal](err); ok {
				claim.Problem = truncate(refusal.Error(), peerapi.MaxClaimText)
			}
			rc.log.Debug("not all is reclaimed yet", "err", err)
			rc.sendClaim(ctx, claim)
			return
		}
	}
	claim.Pending = false
	rc.holdingsAreBack()
	rc.sendClaim(ctx, claim)
}

// truncate cuts a text after the last word that fits into size bytes.
func truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	return text[:max(0, strings.LastIndexByte(text[:size+1], ' '))]
}

// sendClaim sends a claim to the leader and reports whether it was accepted. It skips the call if the leader has
// already accepted an identical claim.
func (rc *Reclaimer) sendClaim(ctx context.Context, claim peerapi.Claim) bool {
	now, stats := rc.member.Incarnation(), rc.member.Store.QuickStats()
	sent := acceptedClaim{now, stats.Leader, stats.Term, claim}
	if rc.accepted == sent {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var a peerapi.ClaimAnswer
	var err error
	if stats.State == "leader" {
		own := peerapi.Caller{Node: rc.id.ID, Name: rc.id.Name, Role: api.RoleServer}
		a, err = rc.takeClaim(ctx, own, claim)
	} else if rc.member.Port != nil {
		a, err = rc.member.Client(stats.Leader, stats.LeaderAddress).Claim(ctx, claim)
	}
	if err != nil || !a.Accepted {
		rc.log.Debug("the claim was not taken yet", "err", err)
		return false
	}
	rc.accepted = sent
	if h, ok := rc.member.Remembered(); ok {
		h.Generation, h.Life = now.Generation, now.Life
		if err := rc.member.RememberSubnet(h); err != nil {
			rc.log.Warn("cannot save the new generation", "err", err)
		}
	}
	return true
}
