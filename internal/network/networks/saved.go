package networks

import (
	"errors"
	"io/fs"
	"reflect"
	"slices"

	"stellar.io/stellar/internal/base/atomicfile"
)

// saved is the on-disk form of a node's networks. A node that starts without a Raft leader reads its subnets from this
// file, because its copy of the cluster state may be out of date.
type saved struct {
	Plan    Plan      `json:"plan"`
	Leaving []Network `json:"leaving,omitempty"` // former networks in which containers still have addresses
	// Departing lists the subnets in Plan that this node has asked to give up. The cluster may already have freed them.
	Departing []departure `json:"departing,omitempty"`
}

// load reads the saved plan. If the file is damaged, the manager relies on the replicated state.
func (m *Manager) load() {
	var kept saved
	err := atomicfile.ReadJSON(m.cfg.File, &kept)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Logger.Warn("cannot read the saved networks", "file", m.cfg.File, "err", err)
		kept = saved{}
	}
	m.plan.Store(&kept.Plan)
	m.saved, m.departures.unconfirmed = kept, slices.Clone(kept.Departing)
}

// save writes the plan to disk before its subnets are used. It creates no file as long as the node has only the default
// network with default settings.
func (m *Manager) save(p Plan) error {
	now := saved{Plan: p}
	for _, a := range m.retired() {
		now.Leaving = append(now.Leaving, a.network)
	}
	m.saving.Lock()
	defer m.saving.Unlock()
	isDefault := func(s saved) bool {
		isEmpty := len(s.Plan.named())+len(s.Leaving)+len(s.Plan.Placements) == 0
		return isEmpty && !s.Plan.limited() && !s.Plan.IPv6.IsValid()
	}
	if isDefault(now) && isDefault(m.saved) {
		return nil
	}
	return m.write(now)
}

// write updates the state file, unless its content would stay the same. It first sets now.Departing to the subnets that
// this node has asked the cluster to free. The caller holds m.saving.
func (m *Manager) write(now saved) error {
	now.Departing = m.departuresIn(now.Plan)
	if now.Plan.same(m.saved.Plan) && reflect.DeepEqual(now.Leaving, m.saved.Leaving) && slices.Equal(now.Departing, m.saved.Departing) {
		return nil
	}
	if err := atomicfile.WriteJSON(m.cfg.File, now); err != nil {
		return err
	}
	m.saved = now
	return nil
}

// formerNetworks returns the networks in which this node has lost its subnet, but may still have containers. These are
// s.Leaving, plus each saved network whose local subnet is missing from the later plan.
//
// Manager.Start opens these networks before any new network. Otherwise a new network with the same addresses would
// adopt the leftover containers.
func (s saved) formerNetworks(later Plan, first Network) []Network {
	leaving := slices.Clone(s.Leaving)
	for _, n := range s.Plan.named() {
		now := later.network(n.Name)
		kept := now.ID == n.ID && now.Subnet.SubnetKey == n.Subnet.SubnetKey
		overlaps := func(o Network) bool { return o.Subnet.Prefix.Overlaps(n.Subnet.Prefix) }
		lostSubnet := n.Subnet.Prefix.IsValid() && !kept
		if lostSubnet && !overlaps(first) && !slices.ContainsFunc(leaving, overlaps) {
			leaving = append(leaving, n)
		}
	}
	return leaving
}
