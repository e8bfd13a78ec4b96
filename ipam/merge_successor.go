package ipam

import (
	"fmt"
	"slices"
)

// Succeed replaces the member former by a node with another ID, and turns former into a tombstone. It changes s without a
// log entry, so call it only on a result of ForRestore that no store uses yet.
//
// The successor gets the member's subnets with their leases, its placements, its router and its drain. The subnets keep
// their epochs, so a node that has received one of them after the backup wins it back in the reclaim. The member's
// clients and tunnel key end with its ID. Its forwarded ports and pins stay only if the successor keeps its name.
func (s *State) Succeed(former, id NodeID, name string) error {
	t := &tx{State: s}
	gone, err := t.member(former)
	if err != nil {
		return err
	}
	next := RegisterNode{Node: id, Name: name, MachineID: gone.MachineID, Address: gone.Address, Version: gone.Version, Mode: gone.Mode, Role: gone.Role}
	if err := next.validate(); err != nil {
		return err
	}
	if _, known, err := next.lookup(t, former); known || err != nil {
		return fmt.Errorf("successor %s (%s): %w", name, id.Short(), ErrNodeExists)
	}
	subnets, placements := slices.Collect(t.SubnetsOf(former)), t.placementsOf(former)
	inherited := inheritance{router: t.Setting(SettingRouter + string(former)), draining: gone.Draining}
	t.bury(gone)
	if name != gone.Name {
		t.removePortForwards(gone.Name)
		t.passPins(gone.Name, gone.Name)
	}
	if err := next.register(t, Node{}, false); err != nil {
		return err
	}
	for _, sub := range subnets {
		sub.Node = id
		t.putSubnet(sub)
	}
	for _, p := range placements {
		p.Node = id
		t.placements.set(p.key(), p)
	}
	inherited.passTo(t, id)
	return nil
}
