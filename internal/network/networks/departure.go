package networks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// errDeparting means that this node has asked to leave a network, so its subnet may already have been freed.
var errDeparting = errors.New("`stellar compose down` has not been confirmed on this node: run `stellar compose up` or `down` again when the cluster has a leader")

// departure identifies a subnet that this node has asked the cluster to free. The request may be committed without this node
// learning the result, so the departure is saved to disk first. Until the result is known, the node assigns no addresses in
// the subnet, and UpProject treats the subnet as missing.
type departure struct {
	Network uint32     `json:"network"` // the network's ID
	Fence   ipam.Fence `json:"fence"`
}

func departureOf(n Network) departure { return departure{n.ID, n.Subnet.Fence()} }

// departures tracks this node's requests to free its subnets. A request can take effect before the node learns the
// result, so the node must stop assigning addresses in these subnets.
type departures struct {
	proposing   []departure // one entry for each proposal in progress
	unconfirmed []departure // proposals that succeeded or whose outcome is unknown
}

func (d departures) has(x departure) bool {
	return slices.Contains(d.proposing, x) || slices.Contains(d.unconfirmed, x)
}

// departing returns errDeparting if the cluster may have freed this node's subnet in n.
func (m *Manager) departing(n Network) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.departures.has(departureOf(n)) {
		return errDeparting
	}
	return nil
}

// withoutDeparting returns the plan without the networks that this node may have left.
func (m *Manager) withoutDeparting(p Plan) Plan {
	p.Networks = slices.DeleteFunc(slices.Clone(p.Networks), func(n Network) bool { return m.departing(n) != nil })
	return p
}

// changeDepartures applies change to m.departures under the lock, and saves the result to disk.
func (m *Manager) changeDepartures(change func(*departures)) error {
	m.mu.Lock()
	change(&m.departures)
	m.mu.Unlock()
	m.saving.Lock()
	defer m.saving.Unlock()
	return m.write(m.saved)
}

// departuresIn returns the subnets in p that this node may have given up.
func (m *Manager) departuresIn(p Plan) (out []departure) {
	for _, n := range p.Networks {
		if m.departing(n) != nil {
			out = append(out, departureOf(n))
		}
	}
	return out
}

// dropFinishedDepartures forgets the requests to free a subnet (departures) that have taken full effect. A departure is
// finished once its subnet is gone from both the applied plan and the latest plan.
func (m *Manager) dropFinishedDepartures(inForce Plan) {
	m.mu.Lock()
	was := slices.Clone(m.departures.unconfirmed)
	m.mu.Unlock()
	if len(was) == 0 {
		return
	}
	open := slices.Concat(m.departuresIn(inForce), m.departuresIn(m.latest()))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.departures.unconfirmed = slices.DeleteFunc(m.departures.unconfirmed, func(d departure) bool { return slices.Contains(was, d) && !slices.Contains(open, d) })
}

// confirmHeld checks whether this node still holds its subnets in the given networks. If so, any earlier request to
// free them had no effect. confirmHeld forgets such requests, so that the node can assign addresses again.
//
// Call it only after a successful Raft proposal. Only then is the local state guaranteed to reflect all earlier
// proposals.
func (m *Manager) confirmHeld(networks ...string) {
	latest := m.latest()
	m.logUnsaved(m.changeDepartures(func(d *departures) {
		d.unconfirmed = slices.DeleteFunc(d.unconfirmed, func(x departure) bool {
			name := x.Fence.Subnet.Network
			return slices.Contains(networks, name) && departureOf(latest.network(name)) == x
		})
	}))
}

// logUnsaved logs a failure to save the departures, and schedules a retry. It does nothing if err is nil.
func (m *Manager) logUnsaved(err error) {
	if err != nil {
		m.cfg.Logger.Warn("the networks cannot be saved, will retry", "err", err)
		m.Changed()
	}
}

// proposeDown asks the cluster to free this node's subnets in a project's networks.
func (p *Parts) proposeDown(ctx context.Context, c ipam.DownProject) error {
	m, plan := p.Manager, p.Manager.latest()
	var own []departure
	for _, name := range c.Networks {
		if n := plan.network(name); n.joinedFor(c.Project) {
			own = append(own, departureOf(n))
		}
	}
	err := m.changeDepartures(func(d *departures) { d.proposing = append(d.proposing, own...) })
	if err != nil {
		err = fmt.Errorf("record that this node leaves the networks %s: %w", strings.Join(c.Networks, ", "), err)
	} else {
		err = p.Propose(ctx, c)
	}
	m.logUnsaved(m.changeDepartures(func(d *departures) {
		for _, x := range own {
			i := slices.Index(d.proposing, x)
			d.proposing = slices.Delete(d.proposing, i, i+1)
			if (err == nil || errors.Is(err, raftstore.ErrUnknownOutcome)) && !slices.Contains(d.unconfirmed, x) {
				d.unconfirmed = append(d.unconfirmed, x)
			}
		}
	}))
	if err == nil {
		m.confirmHeld(c.Networks...)
	}
	return err
}
