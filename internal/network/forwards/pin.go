package forwards

import (
	"cmp"
	"slices"

	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// A port follows its name while only one target has that name. As soon as a namesake appears, the port is pinned to its
// present target. The listener decides that for the cluster, and replicates the pin when it can. Every other node
// decides it for its own containers, because it picks among them, and must not wait for a leader to do so. The listener
// adopts that decision; see Report.

// History is what this node remembers about the targets of one forwarded port. It is saved with the Directory.
type History struct {
	Port  ipam.ListenPort `json:"port"`
	Added ipam.Revision   `json:"added,omitzero"` // see ipam.State.PortRevision; zero if it is not known yet
	// Present is the target to which the port leads or last led, and Container is the container that it used.
	Present   ipam.PortTarget `json:"present,omitzero"`
	Container containerKey    `json:"container,omitzero"`
	// Former is the target that the port last left for a namesake. It only causes a finding, and never gets the port back.
	Former ipam.PortTarget `json:"former,omitzero"`
	// Pin is the replicated pin, or else the pin that this node keeps by itself.
	Pin ipam.PortTarget `json:"pin,omitzero"`
	// Undecided is true if the listener found namesakes before it knew the port's target. The port is then inactive.
	Undecided bool `json:"undecided,omitempty"`
	// Namesakes holds the two containers that caused Pin or Undecided. It is zero once the pin is replicated.
	Namesakes [2]containerKey `json:"namesakes,omitzero"`
}

// HistoryOf returns the history of a port, or the zero History.
func (d Directory) HistoryOf(l ipam.ListenPort) History {
	if i := slices.IndexFunc(d.Histories, func(h History) bool { return h.Port == l }); i >= 0 {
		return d.Histories[i]
	}
	return History{}
}

// inherit copies the histories of the previous Directory. A port that was removed and added again starts a new history.
// A pin that has been replicated since then replaces this node's own pin.
func (d *Directory) inherit(previous Directory) {
	for i, f := range d.Ports {
		j := slices.IndexFunc(previous.Ports, func(old ipam.PortForward) bool { return old.ListenPort == f.ListenPort })
		h, added := previous.HistoryOf(f.ListenPort), d.Histories[i].Added
		wasAddedAgain := h.Added != added && h.Added != ipam.Revision{}
		if j < 0 || wasAddedAgain {
			continue
		}
		pinChanged := f.Pin != previous.Ports[j].Pin || f.PinChosen != previous.Ports[j].PinChosen
		if pinChanged && f.Pin.Node != "" {
			h.Pin, h.Undecided, h.Namesakes = f.Pin, false, [2]containerKey{}
		}
		h.Added = added
		d.Histories[i] = h
	}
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
		if r.Machine.ID == "" {
			continue
		}
		h := &p.Histories[slices.Index(p.Ports, r.PortForward)]
		if p.leavesForNamesake(r.PortForward, h.Present, r.Container.Target) {
			h.Former = h.Present
		}
		h.Present, h.Container = r.Container.Target, keyOf(r.Container.Host)
	}
	return spec, all, p.Histories
}

// leavesForNamesake reports whether this node is sure that a port goes to a namesake when it passes from one target to
// another. Between two targets of another node, this node only guesses, and that node reports what happened.
func (p Planner) leavesForNamesake(f ipam.PortForward, from, to ipam.PortTarget) bool {
	isGuess := from.Node == to.Node && to.Node != p.ByID(p.Self).Name
	return from.Node != "" && !isGuess && p.AreNamesakes(f, from, to)
}

// updatePin returns the history of f with the pin that the running containers call for.
func (p Planner) updatePin(f ipam.PortForward, h History, isNew bool) History {
	listens := f.Node == p.ByID(p.Self).Name
	running := slices.DeleteFunc(p.named(f), func(c Container) bool { return !listens && c.Node != p.Self })
	// A container's project and service reach the other nodes after its address, so its target can change.
	if c, runs := findContainer(running, h.Container); runs {
		if h.Pin == h.Present && f.Pin.Node == "" {
			h.Pin = c.Target
		}
		h.Present = c.Target
	}
	if p.wereMistakenForNamesakes(f, running, h.Namesakes) {
		h.Pin, h.Undecided, h.Namesakes = ipam.PortTarget{}, false, [2]containerKey{}
	}
	h.Pin = cmp.Or(h.Pin, f.Pin)
	if h.Pin.Node != "" {
		// The pin follows changes of its target, such as a new label stellar.io/service.
		if c, runs := findTarget(running, h.Pin); runs {
			h.Pin = c.Target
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
		h.Pin = p.presentTarget(h, running)
	case isNew || !listens:
		h.Pin = p.chooseTarget(f, running)
	case own >= 0:
		h.Pin = running[own].Target
	}
	h.Undecided = h.Pin.Node == ""
	return h
}

// presentTarget returns the target that a port keeps when it gets namesakes. If another node has replaced h.Present by a
// container of its own, that container gets the port's clients already.
func (p Planner) presentTarget(h History, running []Container) ipam.PortTarget {
	successor := slices.IndexFunc(running, func(c Container) bool { return c.Node != p.Self && c.Target.Node == h.Present.Node })
	if _, runs := findTarget(running, h.Present); runs || successor < 0 {
		return h.Present
	}
	return running[successor].Target
}

// wereMistakenForNamesakes reports whether two running containers have turned out to share their name. A new replica looks
// like a namesake until its project and service are replicated, and so may a container of an older node.
func (d Directory) wereMistakenForNamesakes(f ipam.PortForward, running []Container, pair [2]containerKey) bool {
	a, firstRuns := findContainer(running, pair[0])
	b, secondRuns := findContainer(running, pair[1])
	return firstRuns && secondRuns && !d.AreNamesakes(f, a.Target, b.Target)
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
