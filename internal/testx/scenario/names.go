package scenario

import (
	"slices"
	"strings"
)

// OutsideName is a name that the hosts' resolver knows.
const OutsideName = "www.example.test"

// Outside stands for the address of OutsideName in an Answer.
var Outside = Endpoint{Container: -1}

// Lookup is a name that a container or the laptop asks for.
type Lookup struct {
	From Source
	Name string
	AAAA bool // instead of A
}

// Endpoint is a container in one of its networks, by their indices.
type Endpoint struct {
	Container, Network int
}

// Answer lists the endpoints whose addresses must be in an answer, and those that may be.
type Answer struct {
	Specified bool
	Must, May []Endpoint
	// Dead lists the endpoints on dead machines, if the name has other replicas. They may appear in answers for a few
	// seconds after the first query.
	Dead []Endpoint
	// LastKnown means that Must has the replicas of dead machines, because the name has no others.
	LastKnown bool
	// NotEmpty means that the answer has at least one endpoint of May, even if Must is empty.
	NotEmpty bool
}

// Lookups returns the DNS queries to test from each source. They cover the short names of containers and services, and
// their full names in every network except the source's first. Containers also query AAAA records for short names,
// except for their own name, which is in /etc/hosts.
func (w *World) Lookups() (out []Lookup) {
	for _, from := range w.sources() {
		if from.Kind != FromContainer && from.Kind != FromLaptop {
			continue
		}
		out = append(out, Lookup{From: from, Name: OutsideName})
		add := func(c Container, suffix string) {
			names := []string{c.Name}
			if c.Replica {
				names = append(names, ServiceName)
			}
			for _, name := range names {
				if slices.Contains(out, Lookup{From: from, Name: name + suffix}) {
					continue
				}
				out = append(out, Lookup{From: from, Name: name + suffix})
				if suffix == "" && from.Kind == FromContainer && name != w.Containers[from.Index].Name {
					out = append(out, Lookup{From: from, Name: name, AAAA: true})
				}
			}
		}
		own := w.networksOf(from)
		for _, c := range w.Containers {
			for _, n := range c.Networks {
				if slices.Contains(own, n) {
					add(c, "")
				}
				if n != own[0] {
					add(c, "."+w.Networks[n].Name+".stellar.internal")
				}
			}
		}
	}
	return out
}

// candidates returns the endpoints that match the queried name, whether or not they are running. For a short name, they
// are in the order of the client's networks.
func (w *World) candidates(l Lookup) (out []Endpoint) {
	name, domain, _ := strings.Cut(l.Name, ".")
	networks := w.networksOf(l.From)
	if domain != "" {
		networks = []int{slices.IndexFunc(w.Networks, func(n Network) bool { return domain == n.Name+".stellar.internal" })}
	}
	for _, n := range networks {
		for i, c := range w.Containers {
			if slices.Contains(c.Networks, n) && (c.Name == name || c.Replica && name == ServiceName) {
				out = append(out, Endpoint{i, n})
			}
		}
	}
	return out
}

// Resolve returns the DNS answer that names.md specifies for a query.
func (w *World) Resolve(l Lookup) Answer {
	a := w.resolveIPv4(l)
	if l.AAAA {
		ipv4Only := func(e Endpoint) bool { return !w.IPv6 || !w.Containers[e.Container].AAAA }
		a.Must, a.May, a.Dead = slices.DeleteFunc(a.Must, ipv4Only), slices.DeleteFunc(a.May, ipv4Only), slices.DeleteFunc(a.Dead, ipv4Only)
	}
	return a
}

func (w *World) resolveIPv4(l Lookup) Answer {
	asker := w.NodeOf(l.From)
	switch {
	case w.Old || l.From.Kind == FromLaptop && !w.laptopOnline():
		return Answer{}
	case w.Namesake() >= 0 && strings.HasPrefix(l.Name+".", w.Containers[w.Namesake()].Name+"."): // The nearer one answers, or neither.
		return Answer{}
	case l.Name == OutsideName && w.internal(l.From):
		return Answer{Specified: true}
	case l.Name == OutsideName:
		return Answer{Specified: !w.suffers(asker, LineDown, BlockUDP) && !w.resolverIsBehindDeadExit(l.From), Must: []Endpoint{Outside}}
	}
	a := Answer{Specified: true}
	for _, e := range w.candidates(l) {
		c := w.Containers[e.Container]
		// networks.md: names of another network do not exist, unless a grant leads there.
		visible := func(s Settings) bool { return w.via(l.From, e.Network, s) >= 0 }
		switch {
		case len(a.Must) > 0 && a.Must[0].Network != e.Network: // the first network with the name answers
			return a
		case w.missedChanges(asker) && visible(w.Settings) != visible(w.Fault.Before):
			return Answer{}
		case !visible(w.Settings) || !w.Nodes[c.Node].Member:
		case slices.ContainsFunc(slices.Concat(a.May, a.Dead), func(o Endpoint) bool { return o.Network != e.Network }):
			return Answer{} // an earlier network has the name on unreachable machines only
		case c.Recreated && !w.learnsOf(asker, c.Node):
			return Answer{}
		case w.linked(asker, c.Node):
			a.Must = append(a.Must, e)
		case !w.knowsDead(asker, c.Node):
			a.May = append(a.May, e)
		default:
			a.Dead = append(a.Dead, e)
		}
	}
	// Without a reachable replica, the name keeps the replicas that were last known to run.
	switch {
	case len(a.Must) > 0:
	case len(a.May) == 0:
		a.Must, a.Dead, a.LastKnown = a.Dead, nil, true
	default: // the asker may have found the other machines dead, too
		a.May, a.Dead = append(a.May, a.Dead...), nil
	}
	return a
}

// OnSeveralNodes reports whether the endpoints belong to containers of more than one node.
func (w *World) OnSeveralNodes(endpoints []Endpoint) bool {
	return slices.ContainsFunc(endpoints, func(e Endpoint) bool {
		return e != Outside && w.Containers[e.Container].Node != w.Containers[endpoints[0].Container].Node
	})
}

// learnsOf reports whether asker learns about new containers on node. It normally learns through the leader. Without a
// leader, it asks the nodes that it can dial (internals/dns.md, "Without a leader").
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

// knowsDead reports whether asker can tell that node is dead. It cannot if their relay is dead, or if node has not
// answered since asker rebooted (internals/dns.md).
func (w *World) knowsDead(asker, node int) bool {
	if w.Nodes[asker].Rebooted || w.Nodes[node].Unsynced {
		return false
	}
	if w.relayed(asker, node) {
		return w.suffers(node, PowerOff, LineDown, BlockUDP)
	}
	return true
}

// DescribeLookup returns a readable description of a lookup.
func (w *World) DescribeLookup(l Lookup) string {
	return w.DescribeSource(l.From) + " looks up " + map[bool]string{true: "AAAA of "}[l.AAAA] + l.Name
}
