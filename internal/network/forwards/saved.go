package forwards

import (
	"reflect"
	"slices"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// saved is the content of the Keeper's state file. The file is needed after a restart, when the local replica of the
// cluster state may be outdated, or empty until a leader answers.
type saved struct {
	Position  replica.Position `json:"position"`
	Directory Directory        `json:"directory"`
	// Spec is the most recent forwarding configuration for the kernel, and Boot is the host's boot ID at that time.
	// Spec is discarded after a reboot, because Docker then assigns new container addresses.
	Spec portforward.Spec `json:"spec"`
	Boot string           `json:"boot"`
}

// SameAs ignores Position, which changes with each Raft log entry.
func (s saved) SameAs(other saved) bool {
	if !s.NeedsFile() {
		return !other.NeedsFile()
	}
	s.Position = other.Position
	return reflect.DeepEqual(s, other)
}

// NeedsFile reports whether the cluster has forwarded ports.
func (s saved) NeedsFile() bool { return len(s.Directory.Ports) > 0 }

// level7Fields holds the fields of the state file that only the release of level 7 wrote.
type level7Fields struct {
	Directory struct {
		Histories []struct {
			Served []ipam.PortTarget `json:"served"` // the targets to which the port has led, the oldest first
		} `json:"histories"`
	} `json:"directory"`
}

// load reads the state file of the node self. If an earlier release wrote the file, load converts the histories, so that
// each port keeps its target.
func load(file string, self ipam.NodeID) (saved, error) {
	var s saved
	var old level7Fields
	for _, into := range []any{&s, &old} {
		if err := atomicfile.ReadJSON(file, into); err != nil {
			return saved{}, err
		}
	}
	p := Planner{Directory: s.Directory, Self: self, Last: s.Spec}
	if len(p.Histories) != len(p.Ports) {
		s.Directory.Histories = p.historiesFromSpec()
		return s, nil
	}
	for i, f := range p.Ports {
		s.Directory.Histories[i] = p.convertHistory(f, old.Directory.Histories[i].Served)
	}
	return s, nil
}

// convertHistory returns the history of f under today's rules. It does not change a history that this release wrote.
func (p Planner) convertHistory(f ipam.PortForward, served []ipam.PortTarget) History {
	h := p.HistoryOf(f.ListenPort)
	for _, former := range served {
		if p.leavesForNamesake(f, former, h.Present) {
			h.Former = former
		}
	}
	// A pin of level 7 could name only a node, and admitted some containers that are namesakes today.
	namesOnlyNode := h.Pin.Node != "" && h.Pin == ipam.PortTarget{Node: h.Pin.Node}
	leadsToNamesake := h.Pin.Node != "" && p.lastDestination(f).Addr.IsValid() && !p.admits(f, h.Present)
	if namesOnlyNode || leadsToNamesake {
		h.Pin = h.Present
	}
	return h
}

// historiesFromSpec derives the ports' present targets from the Spec of a release that kept no histories. A listener's
// Spec names only the node of a remote container, so the result is a guess until that node has reported.
func (p Planner) historiesFromSpec() (all []History) {
	for _, f := range p.Ports {
		to, running := p.lastDestination(f), p.named(f)
		isUsed := func(c Container) bool {
			if c.Node != p.Self {
				return to.Addr.IsValid() && p.ByID(c.Node).Transit == to.Addr
			}
			return slices.Contains(c.Leases, to.Addr) || slices.Contains(c.Leases, to.Delivery.Lease)
		}
		h := History{Port: f.ListenPort}
		if i := slices.IndexFunc(running, isUsed); i >= 0 {
			h.Present, h.Container = running[i].Target, keyOf(running[i].Host)
		}
		all = append(all, h)
	}
	return all
}
