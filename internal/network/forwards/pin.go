package forwards

import (
	"slices"

	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// A port follows its name while only one target has that name. As soon as a namesake appears, the port is pinned to its
// present target. The listener decides that for the cluster, and replicates the pin when it can. Every other node
// decides it for its own containers, because it picks among them, and must not wait for a leader to do so.

// maxServed is the maximum length of History.Served.
const maxServed = 8

// History is what this node remembers about the targets of one forwarded port. It is saved with the Directory.
type History struct {
	Port  ipam.ListenPort `json:"port"`
	Added ipam.Revision   `json:"added,omitzero"` // see ipam.State.PortRevision; zero if it is not known yet
	// Served lists the targets to which the port has led, in the order in which it first led to them.
	Served []ipam.PortTarget `json:"served,omitempty"`
	// Present is the target to which the port leads or last led, and Container is the container that it used.
	Present   ipam.PortTarget `json:"present,omitzero"`
	Container containerKey    `json:"container,omitzero"`
	// Pin is the replicated pin, or else the pin that this node keeps by itself.
	Pin ipam.PortTarget `json:"pin,omitzero"`
	// Undecided is true if the listener found namesakes before it knew the port's target. The port is then inactive.
	Undecided bool `json:"undecided,omitempty"`
	// Namesakes holds the two containers that caused Pin or Undecided. It is zero once the pin is replicated.
	Namesakes [2]containerKey `json:"namesakes,omitzero"`
}

// historyOf returns the history of a port, or the zero History.
func (d Directory) historyOf(l ipam.ListenPort) History {
	if i := slices.IndexFunc(d.Histories, func(h History) bool { return h.Port == l }); i >= 0 {
		return d.Histories[i]
	}
	return History{}
}

// inherit copies the histories of the previous Directory. A port that was removed and added again starts a new history.
func (d *Directory) inherit(previous Directory) {
	for i, fresh := range d.Histories {
		h := previous.historyOf(fresh.Port)
		if h.Port == fresh.Port && (h.Added == fresh.Added || h.Added == ipam.Revision{}) {
			h.Added = fresh.Added
			d.Histories[i] = h
		}
	}
}

// serve records that the port leads to c.
func (h *History) serve(c Container) {
	if h.Container == keyOf(c.Host) && h.Present == c.Target {
		return
	}
	served := slices.Clone(h.Served)
	if h.Container == keyOf(c.Host) {
		// A container's project and service reach the other nodes after its address, so its target can change.
		served = slices.DeleteFunc(served, func(t ipam.PortTarget) bool { return t == h.Present && !IsSameTarget(t, c.Target) })
		if h.Pin == h.Present && h.Namesakes != [2]containerKey{} {
			h.Pin = c.Target
		}
	}
	if i := slices.IndexFunc(served, func(t ipam.PortTarget) bool { return IsSameTarget(t, c.Target) }); i >= 0 {
		served[i] = c.Target
	} else if served = append(served, c.Target); len(served) > maxServed {
		served = slices.Delete(served, 1, 2) // The port's first target stays.
	}
	h.Served, h.Present, h.Container = served, c.Target, keyOf(c.Host)
}

// pinAndPlan pins the ports that have namesakes, and calls Plan. It also returns the updated histories. isNew reports
// whether an operator has just added a port.
func (p Planner) pinAndPlan(isNew func(ipam.ListenPort) bool) (portforward.Spec, []Route, []History) {
	p.Histories = slices.Clone(p.Histories)
	for i, f := range p.Ports {
		p.Histories[i] = p.updatePin(f, p.Histories[i], isNew(f.ListenPort))
	}
	spec, all := p.Plan()
	for _, r := range all {
		if r.Machine.ID != "" {
			p.Histories[slices.Index(p.Ports, r.PortForward)].serve(r.Container)
		}
	}
	return spec, all, p.Histories
}

// updatePin returns the history of f with the pin that the running containers call for.
func (p Planner) updatePin(f ipam.PortForward, h History, isNew bool) History {
	listens := f.Node == p.ByID(p.Self).Name
	running := slices.DeleteFunc(p.named(f), func(c Container) bool { return !listens && c.Node != p.Self })
	if c, runs := findContainer(running, h.Container); runs {
		h.serve(c)
	}
	if f.Pin.Node != "" {
		if !listens || !IsSameTarget(h.Pin, f.Pin) {
			h.Pin = f.Pin
		}
		h.Undecided, h.Namesakes = false, [2]containerKey{}
	}
	if p.wereMistakenForNamesakes(f, running, h.Namesakes) {
		h.Pin, h.Undecided, h.Namesakes = ipam.PortTarget{}, false, [2]containerKey{}
	}
	if h.Pin.Node != "" {
		// The pin follows changes of its target, such as a new label stellar.io/service.
		if i := slices.IndexFunc(running, func(c Container) bool { return IsSameTarget(c.Target, h.Pin) }); i >= 0 {
			h.Pin = running[i].Target
		}
		return h
	}
	if pair, found := p.findNamesakes(f, running); found {
		h.Namesakes = pair
	} else if !h.Undecided {
		return h
	}
	own := slices.IndexFunc(running, func(c Container) bool { return c.Node == p.Self })
	switch {
	case h.Present.Node != "":
		h.Pin = p.rightfulTarget(f, h, running)
	case isNew || !listens:
		h.Pin = p.chooseTarget(f, running)
	case own >= 0:
		h.Pin = running[own].Target
	}
	h.Undecided = h.Pin.Node == ""
	return h
}

func findContainer(all []Container, key containerKey) (Container, bool) {
	if i := slices.IndexFunc(all, func(c Container) bool { return keyOf(c.Host) == key }); i >= 0 {
		return all[i], true
	}
	return Container{}, false
}

// wereMistakenForNamesakes reports whether two running containers have turned out to share their name. A new replica looks
// like a namesake until its project and service are replicated, and so may a container of an older node.
func (d Directory) wereMistakenForNamesakes(f ipam.PortForward, running []Container, pair [2]containerKey) bool {
	a, firstRuns := findContainer(running, pair[0])
	b, secondRuns := findContainer(running, pair[1])
	return firstRuns && secondRuns && !d.AreNamesakes(f, a.Target, b.Target)
}

// rightfulTarget returns the target that a port keeps when it has namesakes. That is its present target, unless an
// earlier target has returned beside it: the port has then only seemed to move.
func (d Directory) rightfulTarget(f ipam.PortForward, h History, running []Container) ipam.PortTarget {
	for _, former := range h.Served {
		if IsSameTarget(former, h.Present) {
			break
		}
		hasReturned := func(c Container) bool {
			return d.Splits.MayReplace(f.Target, d.identify(former), d.identify(c.Target)) && d.AreNamesakes(f, c.Target, h.Present)
		}
		if i := slices.IndexFunc(running, hasReturned); i >= 0 {
			return running[i].Target
		}
	}
	return h.Present
}

// chooseTarget picks the target of a new port among namesakes. It prefers one that can receive the port's traffic, then the
// listener's own container, and then the target of another port with the same name.
func (p Planner) chooseTarget(f ipam.PortForward, running []Container) ipam.PortTarget {
	usable := slices.DeleteFunc(slices.Clone(running), func(c Container) bool {
		route := p.candidate(f, c).Route
		return route.Problem.Code != "" && !route.Standby
	})
	if len(usable) > 0 {
		running = usable
	}
	isOwn := func(c Container) bool { return c.Target.Node == f.Node }
	if slices.ContainsFunc(running, isOwn) {
		running = slices.DeleteFunc(slices.Clone(running), func(c Container) bool { return !isOwn(c) })
	}
	for _, other := range p.Ports {
		isPinnedToName := other.Network == f.Network && other.Target == f.Target && p.PinOf(other).Node != ""
		if i := slices.IndexFunc(running, func(c Container) bool { return p.admits(other, c.Target) }); isPinnedToName && i >= 0 {
			return running[i].Target
		}
	}
	return running[0].Target
}

// historiesFrom derives the ports' present targets from the Spec of a release that kept no histories.
//
// A listener's Spec names only the node of a remote container. If that node has namesakes, the port is pinned to the whole
// node, until the node has said which container it uses.
func (d Directory) historiesFrom(spec portforward.Spec, self ipam.NodeID) (all []History) {
	for _, f := range d.Ports {
		to := appliedDestination(spec, f, f.Node == d.ByID(self).Name)
		used := slices.DeleteFunc(d.named(f), func(c Container) bool {
			if c.Node != self {
				return !to.Addr.IsValid() || d.ByID(c.Node).Transit != to.Addr
			}
			return !slices.Contains(c.Leases, to.Addr) && !slices.Contains(c.Leases, to.Delivery.Lease)
		})
		h := History{Port: f.ListenPort}
		if pair, found := d.findNamesakes(f, used); found {
			h.Pin, h.Namesakes = ipam.PortTarget{Node: used[0].Target.Node}, pair
		} else if len(used) > 0 {
			h.serve(used[0])
		}
		all = append(all, h)
	}
	return all
}
