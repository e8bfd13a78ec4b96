package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// The server that made a backup may have been removed or replaced since. The survivors refuse its ID for good, so the
// restored server becomes its successor: a node with a new ID, and with the name and the subnets of the backup's server.
//
// The restoring machine may be unable to dial any survivor that knows of the removal. It then starts with the backup's
// ID, and restores its own state again as soon as a survivor reports the removal. finder.go has the survivors' side.

// successorOf returns an identity with a new ID, which takes over the containers of id.
func successorOf(id membership.Identity) membership.Identity {
	id.ID, id.Former = ipam.NodeID(membership.RandomID()), append(slices.Clone(id.Former), id.ID)
	return id
}

// refusalGrace is how long a refusal must last before a restore fails. A survivor needs some seconds to notice that its
// control nodes are gone, and refuses a successor until then.
const refusalGrace = 8 * time.Second

// askAsSuccessor is findSurvivors for a successor. It repeats a refused query for refusalGrace.
func (l *Local) askAsSuccessor(ctx context.Context, b *Backup, id membership.Identity, generation uint64) (survivors, error) {
	deadline := time.Now().Add(refusalGrace)
	for {
		found, err := l.findSurvivors(ctx, b, id, generation)
		if err != nil || found.refusal == "" || time.Now().After(deadline) {
			return found, err
		}
		if !chans.Sleep(ctx, time.Second) {
			return found, ctx.Err()
		}
	}
}

// renewal is a request to restart the restored server with a new ID.
type renewal struct {
	rename bool // a surviving worker has the server's name
}

// requestRenewal makes renewID give this node a new ID, and reports whether the node may have one. Only a restored server
// may, while it is the only voter of a reclaim. So a worker cannot start a reclaim by reporting a removal.
func (w *Watcher) requestRenewal(r renewal) bool {
	record, _ := w.restored.get()
	leadsReclaim := w.member.Reclaiming() && w.member.Votes(w.id.ID) && w.member.Store.QuickStats().Voters == 1
	hasBackupID := w.id.Restored && !record.NewID
	mayRename := w.id.Restored && r.rename
	if !leadsReclaim || !hasBackupID && !mayRename {
		return false
	}
	if w.hasLostSubnet() {
		return false // The node could not start again before the reclaim ends.
	}
	select {
	case w.renewals <- r:
	default: // The survivor repeats its report if the pending request does not settle it.
	}
	return true
}

// renewID waits for a renewal, restores this node's state under a new ID, and restarts the node.
func (w *Watcher) renewID(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-w.renewals:
			id, err := w.stageSuccessor(ctx, r)
			if err != nil {
				w.log.Warn("cannot give the restored node a new ID, will retry", "err", err)
				continue
			}
			w.log.Info("the backup's node was removed after the backup: restarting with a new ID", "id", id.ID.Short(), "name", id.Name)
			w.member.StartAnew()
			return nil
		}
	}
}

// maxRenamedPrefix is how much of its name a renamed server keeps, so that the new name is still a host name.
const maxRenamedPrefix = 48

func (w *Watcher) stageSuccessor(ctx context.Context, r renewal) (membership.Identity, error) {
	f, err := takeBackup(ctx, w.member)
	if err != nil {
		return membership.Identity{}, err
	}
	b, err := openBackup(f)
	if err != nil {
		return membership.Identity{}, err
	}
	id := successorOf(w.local.identityFrom(b))
	if r.rename {
		id.Name = fmt.Sprintf("%.*s-%.4s", maxRenamedPrefix, id.Name, id.ID)
	}
	defer w.local.discardStaging()
	_, rival := w.restored.get()
	_, err = w.local.stageServer(ctx, b, id, survivors{generation: rival})
	return id, err
}

// Claim implements peerapi.Members. It first settles what the claim says about this node, which may have been restored
// from an old backup:
//   - If the caller has seen this node's removal, this node takes a new ID.
//   - A worker keeps the name that it got after the backup, so this node takes another name.
//   - A control node of this node's name is the lost machine, and stays out.
//   - A node keeps the subnet that it got after the backup. This node gives the subnet up only once it has started,
//     because it cannot start without one during a reclaim.
func (w *Watcher) Claim(ctx context.Context, c peerapi.Caller, claim peerapi.Claim) (peerapi.ClaimAnswer, error) {
	isNamesake := w.id.Restored && c.Name == w.id.Name && c.Node != w.id.ID
	claimsOwnSubnet := w.id.Restored && w.member.Leads() && w.holds(claim)
	switch {
	case isNamesake && c.Role == api.RoleServer:
		return peerapi.ClaimAnswer{}, api.Errorf(api.CodeConflict, "a restored control node has taken the place of %s", c.Name).
			WithHint("reset this machine: " + hint.AsRoot("stellar agent reset").Elsewhere().Quoted())
	case isNamesake || claim.RecipientRemoved:
		if w.requestRenewal(renewal{rename: isNamesake}) {
			return peerapi.ClaimAnswer{}, nil
		}
		return peerapi.ClaimAnswer{}, w.errNoRenewal()
	case claimsOwnSubnet && !w.hasClaimed():
		return peerapi.ClaimAnswer{}, nil
	}
	return w.takeClaim(ctx, c, claim)
}

func (w *Watcher) errNoRenewal() error {
	if record, _ := w.restored.get(); !w.id.Restored || record.NewID && w.member.Reclaiming() {
		return api.Errorf(api.CodeConflict, "node %s at %s was removed from the cluster", w.id.Name, w.member.Advertised()).
			WithHint("give the address of a control node that is a member")
	}
	return api.Errorf(api.CodeConflict, "node %s was restored from a backup that predates its removal, and the reclaim phase has ended", w.id.Name).
		WithHint(lateClaimHint)
}

// holds reports whether this node holds the claimed subnet.
func (w *Watcher) holds(claim peerapi.Claim) (held bool) {
	w.member.Store.View(func(s *ipam.State) {
		own, ok := s.SubnetIn(ipam.DefaultNetwork, w.id.ID)
		held = ok && own.Prefix == claim.Subnet
	})
	return held
}

// hasClaimed reports whether this node, as the leader, has received its own claim.
func (w *Watcher) hasClaimed() bool {
	_, claimed := w.claims.heard(w.member.Incarnation())[w.id.ID]
	return claimed
}

// hasLostSubnet reports whether this node is a restored server whose subnet a survivor has reclaimed.
func (rc *Reclaimer) hasLostSubnet() bool {
	var holds bool
	rc.member.Store.View(func(s *ipam.State) { _, holds = s.SubnetIn(ipam.DefaultNetwork, rc.id.ID) })
	return rc.id.Restored && rc.member.Leads() && !holds
}

// replaceLostSubnet restarts a restored server that has lost its subnet, so that it gets another. It does nothing while
// containers use that subnet. Call it after the reclaim.
func (w *Watcher) replaceLostSubnet(ctx context.Context) error {
	if _, remembered := w.member.Remembered(); !remembered {
		return nil // The node is starting or restarting.
	}
	if left, err := w.local.host.Leftovers(ctx); err != nil || len(left) > 0 {
		return err
	}
	// Without this file, the next start removes the former subnet's gateway from the host.
	if err := os.Remove(w.member.Path(membership.SubnetFile)); err != nil {
		return err
	}
	w.log.Info("a surviving node has the subnet of the backup's node: restarting with another subnet")
	w.member.StartAnew()
	return nil
}

// refusedRestoreFix is the fix for refusedRestore.
const refusedRestoreFix = "use the running control node, whose state is newer than the backup; if it has no leader, `stellar check` there prints the fix"

// refusedRestore describes a restore that a survivor has refused. refusal is a result of controlNodeRefusal.
func refusedRestore(name, refusal string) string {
	return fmt.Sprintf("the backup cannot be restored, because its node %s was removed since, and %s", name, refusal)
}

// controlNodeRefusal returns the text with which a survivor has refused a successor, or "" for any other error.
func controlNodeRefusal(err error) string {
	if refused, ok := errors.AsType[*peer.RefusedError](err); ok && errors.Is(err, peer.ErrControlNodeLeft) {
		return refused.Text
	}
	return ""
}

// giveUpIfRefused ends the restore if survivors have refused this successor for refusalGrace, and none has accepted it
// yet. Otherwise the successor would take the cluster over at the next outage of its control nodes.
func (w *Watcher) giveUpIfRefused(err error) {
	refusal := controlNodeRefusal(err)
	if refusal == "" {
		return
	}
	w.firstRefusal.CompareAndSwap(nil, new(time.Now()))
	if time.Since(*w.firstRefusal.Load()) < refusalGrace {
		return
	}
	err = w.updateRestore(func(r *restoreRecord) {
		isUndecided := !r.Accepted && r.Refusal == ""
		if r.Reclaiming && r.NewID && isUndecided {
			r.Refusal = refusal
		}
	})
	if err != nil {
		w.log.Warn("cannot record that the restore was refused, will retry", "err", err)
	}
	if record, _ := w.restored.get(); record.Refusal != "" {
		w.member.SetFence(membership.ErrRemoved, membership.Incarnation{})
	}
}

// admitAsSuccessor records that a survivor has connected to this successor, or refuses the survivor if the restore has
// failed. Probes, which have no generation, do not count.
func (w *Watcher) admitAsSuccessor(other peer.Peer) error {
	record, _ := w.restored.get()
	isSurvivor := other.Inbound && other.Generation != 0
	if record.NewID && !record.Accepted && isSurvivor {
		if err := w.updateRestore(func(r *restoreRecord) { r.Accepted = r.Refusal == "" }); err != nil {
			return fmt.Errorf("record the restore: %w", err)
		}
		record, _ = w.restored.get()
	}
	if record.Refusal != "" && other.Inbound {
		return errors.New(refusedRestore(w.id.Name, record.Refusal))
	}
	return nil
}
