package scenario

import (
	"slices"
	"strings"
)

// OutsideName is a name that the hosts' resolver knows.
const OutsideName = "www.example.test"

// Outside stands for the address of OutsideName in an Answer.
const Outside = -1

// Lookup is a name that a container or the laptop asks for.
type Lookup struct {
	From Source
	Name string
}

// Answer lists containers by index. The addresses of Must are in the answer, and those of May
// can be.
type Answer struct {
	Specified bool
	Must, May []int
	// Dead are those of dead machines. They may be answered for some seconds after the first query.
	Dead []int
}

// Lookups returns the names that each source asks for: those of all containers and services,
// short in its own network and in full in the others.
func (w *World) Lookups() (out []Lookup) {
	for _, from := range w.sources() {
		if from.Kind != FromContainer && from.Kind != FromLaptop {
			continue
		}
		out = append(out, Lookup{from, OutsideName})
		for _, c := range w.Containers {
			suffix := ""
			if c.Network != w.networkOf(from) {
				suffix = "." + w.Networks[c.Network].Name + ".stellar.internal"
			}
			out = append(out, Lookup{from, c.Name + suffix})
			if service := (Lookup{from, ServiceName + suffix}); c.Replica && !slices.Contains(out, service) {
				out = append(out, service)
			}
		}
	}
	return out
}

// candidates returns the containers that have a name, whether they run or not.
func (w *World) candidates(l Lookup) (out []int) {
	name, domain, _ := strings.Cut(l.Name, ".")
	for i, c := range w.Containers {
		inDomain := domain == "" && c.Network == w.networkOf(l.From) || domain == w.Networks[c.Network].Name+".stellar.internal"
		if inDomain && (c.Name == name || c.Replica && name == ServiceName) {
			out = append(out, i)
		}
	}
	return out
}

// Resolve is names.md.
func (w *World) Resolve(l Lookup) Answer {
	asker := w.NodeOf(l.From)
	switch {
	case w.Old || l.From.Kind == FromLaptop && !w.laptopOnline():
		return Answer{}
	case l.Name == OutsideName && w.internal(l.From):
		return Answer{Specified: true}
	case l.Name == OutsideName:
		return Answer{Specified: !w.suffers(asker, LineDown, BlockUDP), Must: []int{Outside}}
	}
	a := Answer{Specified: true}
	for _, i := range w.candidates(l) {
		c := w.Containers[i]
		// networks.md: names of another network do not exist, unless a grant leads there.
		visible := func(s Settings) bool {
			from := w.networkOf(l.From)
			return from == c.Network || slices.ContainsFunc(s.Grants, func(g Grant) bool { return g.From == from && g.To == c.Network })
		}
		switch {
		case w.missedChanges(asker) && visible(w.Settings) != visible(w.Fault.Before):
			return Answer{}
		case !visible(w.Settings) || !w.Nodes[c.Node].Member:
		case c.Recreated && !w.learnsOf(asker, c.Node):
			return Answer{}
		case w.linked(asker, c.Node):
			a.Must = append(a.Must, i)
		case !w.knowsDead(asker, c.Node):
			a.May = append(a.May, i)
		default:
			a.Dead = append(a.Dead, i)
		}
	}
	return a
}

// learnsOf reports whether a node hears of another's new containers: from the leader, or without
// one from each node that it can dial (names.md, "Outages").
func (w *World) learnsOf(asker, node int) bool {
	if asker == node || w.Connected(asker) && w.Connected(node) {
		return true
	}
	running := func(n int) bool { return w.On(n) && !w.suffers(n, StopAgent) }
	if w.SameSite(asker, node) {
		return running(asker) && running(node)
	}
	return w.Dialable(node) && !w.cutOff(asker) && !w.cutOff(node)
}

// knowsDead reports whether the asker leaves a node's containers out of its answers. A machine is
// only unknown if its relay is dead, or if it has not answered since the asker's reboot (sites.md,
// "Dead machines").
func (w *World) knowsDead(asker, node int) bool {
	if w.Nodes[asker].Rebooted || w.Nodes[node].Unsynced {
		return false
	}
	if w.relayed(asker, node) {
		return w.suffers(node, PowerOff, LineDown, BlockUDP)
	}
	return true
}

// DescribeLookup returns a lookup in words.
func (w *World) DescribeLookup(l Lookup) string {
	return w.describeSource(l.From) + " looks up " + l.Name
}
