package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

const (
	// SubnetFile is inside the data directory: what the cluster has last confirmed.
	SubnetFile = "subnet.json"
	// claimTimeout bounds the answer to one claim, and the time for which a node with a stored subnet
	// waits for the cluster to confirm it.
	claimTimeout = 3 * time.Second
	// claimInterval is the longest time between two claims.
	claimInterval = time.Second
	// leaderPoll is how often a node that has no leader looks for one between two claims.
	leaderPoll = 2 * time.Millisecond
)

// Assignment is the subnet that the cluster has confirmed to this node, the network it lies
// in, and the address for other nodes at which that was.
type Assignment struct {
	Network ipam.Network `json:"network"`
	Subnet  ipam.Subnet  `json:"subnet"`
	Address string       `json:"address,omitempty"`
	// Generation and Life are the Incarnation of that confirmation.
	Generation uint64 `json:"generation,omitempty"`
	Life       uint32 `json:"life,omitempty"`
}

// AwaitSubnet waits until the node is a member and holds a subnet, which it asks for as
// often as it takes. A node that held one before goes on with that one when no leader
// answers, or when it has been removed: what runs here needs its gateway and routes.
// later is then true, and ConfirmSubnet goes on asking.
func (n *Member) AwaitSubnet(ctx context.Context) (h Assignment, later bool, err error) {
	defer func() { n.assigned = h }()
	before, known := n.Remembered()
	if known && n.cannotReachLeader(ctx) {
		n.log.Info("using the previous subnet until the host has an address", "subnet", before.Subnet.Prefix)
		return before, true, nil
	}
	deadline := time.Now().Add(claimTimeout)
	for attempt := 0; ; attempt++ {
		h, err := n.claimOnce(ctx, 0)
		switch {
		case err == nil:
			return h, false, n.RememberSubnet(h)
		case errors.Is(err, ipam.ErrNodeRemoved):
			n.SetFence(ErrRemoved, Incarnation{})
		case refused(err):
			return h, false, err
		case time.Now().After(deadline), n.Moved():
			n.Hooks.Verify(ctx)
		}
		fenced := n.Fenced()
		switch {
		case known && (fenced != nil || time.Now().After(deadline)):
			n.log.Warn("using the previous subnet without confirmation from the cluster", "subnet", before.Subnet.Prefix, "err", err)
			return before, true, nil
		case fenced != nil:
			n.opts.Phase(fenced.Error())
			<-ctx.Done()
			return h, false, ctx.Err()
		case errors.Is(err, ipam.ErrReclaiming), errors.Is(err, ipam.ErrNoAvailableSubnets):
			n.opts.Phase("waiting for a subnet: " + err.Error())
		}
		if err := n.awaitNextClaim(ctx, backoff.Delay(attempt, 10*time.Millisecond, claimInterval)); err != nil {
			return h, false, err
		}
	}
}

// cannotReachLeader reports whether the node has no node-to-node port, and is not the only voter. At boot containerd
// waits for the agent, so the agent does not wait for an answer that cannot come.
func (n *Member) cannotReachLeader(ctx context.Context) bool {
	if n.Port != nil {
		return false
	}
	if n.Follows() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	peers := n.Store.Peers()
	for len(peers) == 0 && chans.Sleep(ctx, leaderPoll) { // Raft has not started yet.
		peers = n.Store.Peers()
	}
	return slices.ContainsFunc(peers, func(p raftstore.Peer) bool { return p.Voter && p.ID != n.id.ID })
}

// awaitNextClaim waits for the delay, but returns early when a leader appears.
func (n *Member) awaitNextClaim(ctx context.Context, delay time.Duration) error {
	end := time.Now().Add(delay)
	led := n.Store.Stats().Leader != ""
	for {
		left := time.Until(end)
		if !led {
			left = min(left, leaderPoll)
		}
		if !chans.Sleep(ctx, left) {
			return ctx.Err()
		}
		if !time.Now().Before(end) || !led && n.Store.Stats().Leader != "" {
			return nil
		}
	}
}

// refusal is the state's rejection of a claim.
type refusal struct{ err error }

func (r *refusal) Error() string { return "get this node's subnet: " + r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

// refused reports whether a claim has failed for good.
func refused(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && !errors.Is(r, ipam.ErrReclaiming) && !errors.Is(r, ipam.ErrNoAvailableSubnets)
}

// claimOnce registers the node with its present address and version, and claims its subnet. A zero
// mode keeps the present one.
func (n *Member) claimOnce(ctx context.Context, mode ipam.Mode) (h Assignment, err error) {
	failpoint.Hit(failpoint.NodeClaim)
	member := n.Registration()
	if at := n.Advertised(); !at.IsValid() || at.Addr().IsUnspecified() {
		// At boot, the only voter claims its subnet before DHCP has given its address back.
		before, _ := n.Remembered()
		member.Address = cmp.Or(before.Address, member.Address)
	}
	if n.TLS != nil {
		if id, ok := n.TLS.Identity(); ok && id.Role == ipam.RoleNode {
			member.Role = id.Role // what its certificate may say of itself, and no more
		}
	}
	// A leader that takes this node out of Raft meanwhile never answers, nor does a disk
	// that hangs.
	asking, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	if member.Mode = mode; mode == 0 {
		member.Mode, err = n.presentMode(asking)
	}
	var results []ipam.Result
	if err == nil {
		results, err = n.register(asking, member)
	}
	if err != nil {
		n.log.Debug("subnet not confirmed yet", "err", err)
		return h, err
	}
	failpoint.Hit(failpoint.NodeClaimed)
	// Committed and applied here: the state holds all that was committed before.
	n.confirmed.Store(true)
	n.ObserveRaft() // From here on, a new member is an event.
	n.contact.heard(0)
	n.applied(0, nil)
	for _, r := range results {
		if errors.Is(r.Err, ipam.ErrNodeExists) && n.Reclaiming() {
			return h, r.Err // its predecessor has the name until this node has claimed
		}
		if r.Err != nil {
			return h, &refusal{r.Err}
		}
	}
	n.Store.View(func(s *ipam.State) {
		h.Network, _ = s.Network(ipam.DefaultNetwork)
		h.Subnet, _ = s.SubnetIn(ipam.DefaultNetwork, n.id.ID)
	})
	e := n.Incarnation()
	h.Address, h.Generation, h.Life = member.Address, e.Generation, e.Life
	if !h.Subnet.Prefix.IsValid() {
		return h, fmt.Errorf("claim subnet: %w", ipam.ErrSubnetNotFound)
	}
	return h, nil
}

// ConfirmSubnet repeats the claim until the cluster confirms the stored subnet. If another node has
// that subnet by now, the allocator notices and fences itself.
func (n *Member) ConfirmSubnet(ctx context.Context) error {
	for chans.Sleep(ctx, claimInterval) {
		h, err := n.claimOnce(ctx, 0)
		switch {
		case err == nil && h.Subnet.SubnetKey == n.assigned.Subnet.SubnetKey && h.Subnet.Epoch == n.assigned.Subnet.Epoch:
			n.log.Info("the cluster has confirmed the subnet", "subnet", n.assigned.Subnet.Prefix)
			return n.RememberSubnet(h)
		case err == nil:
			n.log.Warn("the cluster has assigned another subnet to this node: remove its containers, then restart the agent",
				"has", n.assigned.Subnet.Prefix, "epoch", n.assigned.Subnet.Epoch, "gets", h.Subnet.Prefix, "at", h.Subnet.Epoch)
			return nil
		case errors.Is(err, ipam.ErrNodeRemoved):
			n.SetFence(ErrRemoved, Incarnation{})
			return nil
		case refused(err):
			n.log.Warn("the subnet is not confirmed", "err", err)
			return nil
		}
	}
	return nil
}

// RememberSubnet stores what the cluster has confirmed, if it is new.
func (n *Self) RememberSubnet(h Assignment) error {
	was, known := n.Remembered()
	if known && was == h {
		return nil
	}
	err := atomicfile.WriteJSON(n.Path(SubnetFile), h)
	if known && was.Subnet.Fence() == h.Subnet.Fence() && was.Subnet.Mode == h.Subnet.Mode && atomicfile.Unwritable(err) {
		n.log.Warn("cannot update the saved subnet; the next start does", "err", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("save subnet: %w", err)
	}
	failpoint.Hit(failpoint.NodeRemembered)
	return nil
}

// Remembered returns what the cluster last confirmed. A file that cannot be
// read says nothing: the cluster is asked.
func (n *Self) Remembered() (h Assignment, ok bool) {
	err := atomicfile.ReadJSON(n.Path(SubnetFile), &h)
	if errors.Is(err, fs.ErrNotExist) {
		return h, false
	}
	if err != nil || h.Subnet.Node != n.id.ID || !h.Subnet.Prefix.IsValid() || !h.Network.Prefix.IsValid() {
		n.log.Warn("cannot read the saved subnet", "file", n.Path(SubnetFile), "err", err)
		return Assignment{}, false
	}
	return h, true
}

// Assigned returns the subnet that the node serves; it is zero before AwaitSubnet has returned.
func (n *Member) Assigned() ipam.Subnet { return n.assigned.Subnet }
