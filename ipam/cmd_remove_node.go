package ipam

import (
	"fmt"
	"slices"
)

// RemoveNode turns a member into a tombstone. Without Force it is refused with
// ErrNodeInUse while addresses are bound or attached, and its subnets become
// free. With Force they are quarantined, since the node may still run
// containers; with Force and Dead the operator confirms that it does not, and
// they become free. The node's clients and forwarded ports go with it and do not count. Removing a tombstone with Dead frees what is quarantined;
// else it does nothing.
type RemoveNode struct {
	Node  NodeID
	Force bool
	Dead  bool
}

func (c RemoveNode) apply(t *tx) Result {
	if c.Dead && !c.Force {
		return Result{Err: fmt.Errorf("%w: --dead needs --force", ErrInvalid)}
	}
	n, ok := t.nodes.get(c.Node)
	if !ok {
		return Result{Err: fmt.Errorf("%s: %w", c.Node.Short(), ErrNodeNotFound)}
	}
	subnets := slices.Collect(t.subnetsAfter(c.Node))
	if !c.Force {
		for _, sub := range subnets {
			if used := t.UsedByContainers(sub.SubnetKey); sub.State == Held && used > 0 {
				return Result{Err: refusal(ErrNodeInUse, "node %s still has %s in use", n.Name, addresses(used))}
			}
		}
	}
	for _, sub := range subnets {
		switch {
		case c.Dead || !c.Force && sub.State == Held:
			t.freeSubnet(sub)
		case sub.State == Held:
			sub.State, sub.Since, sub.SinceTime = Quarantined, t.index, t.cluster.Time
			t.putSubnet(sub)
		}
	}
	if !n.Removed {
		t.bury(n)
		t.removePortForwards(n.Name)
		t.passPins(n.Name, n.Name)
	}
	t.removeAbandoned()
	return Result{}
}

// bury turns a member into a tombstone.
func (t *tx) bury(n Node) {
	t.putNode(Node{ID: n.ID, Name: n.Name, Removed: true, Joined: n.Joined})
	t.forgetNode(n.ID)
	t.facts.delete(n.ID)
	for _, p := range t.placementsOf(n.ID) {
		t.placements.delete(p.key())
	}
	for name := range t.clientsOf(n.ID) {
		t.removeClient(name)
	}
	if t.Setting(SettingRelay) == string(n.ID) {
		t.settings.delete(SettingRelay)
	}
	for _, prefix := range []string{SettingRouter, settingDemoted} {
		t.settings.delete(prefix + string(n.ID))
		t.revisions.delete(object{kindSetting, prefix + string(n.ID)})
	}
}

// freeSubnet empties a subnet and puts it back among those to be handed out.
func (t *tx) freeSubnet(sub Subnet) {
	n, _ := t.networks.get(sub.Network)
	t.dropLeases(n, sub)
	t.setSystemReservations(sub.SubnetKey, 0)
	sub.State, sub.Since, sub.SinceTime = SubnetFree, t.index, t.cluster.Time
	t.putSubnet(sub)
}
