package scenario

import (
	"math/rand/v2"
	"slices"
)

// An external service (`stellar service add`) is a Container with the client External. It has one network, a name and
// an IPv4 address, and sends no probes. Its target answers on both ports, but FirstPort may be the only listed one.

// Target is what an external service leads to.
type Target string

const (
	Device      Target = "device" // the neighbor on the node's second link
	HostProgram Target = "host"
)

// externalStream selects a separate random stream for external services and their events, so that they do not affect
// the rest of a scenario.
const externalStream = 22

// addExternals randomly gives some nodes one external service each. The forwarded port may then lead to one of them.
func (w *World) addExternals(r *rand.Rand) {
	if w.Old || r.IntN(100) >= 40 {
		return
	}
	var networks []int
	for i, n := range w.Networks {
		if !n.Internal && !n.Project {
			networks = append(networks, i)
		}
	}
	first, certain := len(w.Containers), r.IntN(len(w.Nodes))
	for i, n := range w.Nodes {
		if i != certain && r.IntN(100) >= 30 {
			continue
		}
		c := Container{Name: "external-" + n.Name, Node: i, Client: External, Networks: []int{networks[r.IntN(len(networks))]}, Target: Device, ListsSecondPort: r.IntN(2) == 0}
		if w.mayRunProgram(i) && r.IntN(2) == 0 {
			c.Target = HostProgram
		} else {
			w.Nodes[i].SecondLink = true
		}
		w.Containers = append(w.Containers, c)
	}
	if f := w.Forward; f.Kind != "" && f.Kind != PortRange && r.IntN(2) == 0 {
		f.Container = first + r.IntN(len(w.Containers)-first)
		w.setForward(f)
	}
}

// mayRunProgram reports whether a program of the host can answer on both ports without a firewall rule of its own.
func (w *World) mayRunProgram(node int) bool {
	n := w.Nodes[node]
	return !n.Firewall && n.Iptables == "" && node != w.Forward.Node
}

// IsExternal reports whether an entry of w.Containers is an external service.
func (w *World) IsExternal(container int) bool { return w.Containers[container].Client == External }

// realContainers returns w.Containers without the external services, which come last.
func (w *World) realContainers() []Container {
	if first := slices.IndexFunc(w.Containers, func(c Container) bool { return c.Client == External }); first >= 0 {
		return w.Containers[:first]
	}
	return w.Containers
}

// externalEvent randomly returns an event that changes the ports of an external service, or that removes the service
// and adds it again.
func (w *World) externalEvent(r *rand.Rand) (e Event, ok bool) {
	first := len(w.realContainers())
	if first == len(w.Containers) || r.IntN(100) >= 25 {
		return e, false
	}
	e = Event{Kind: []Kind{ToggleExternalPort, ToggleExternalPort, Recreate}[r.IntN(3)], Container: first + r.IntN(len(w.Containers)-first)}
	if w.Forward.Container == e.Container { // A removal would void the port's pin, which the model does not track.
		e.Kind = ToggleExternalPort
	}
	e.Node = w.Containers[e.Container].Node
	return e, w.Nodes[e.Node].Member && w.Fault.Kind == ""
}

// isUnlisted reports whether a path leads to a port that its external service does not list.
func (w *World) isUnlisted(p Path) bool {
	return w.IsExternal(p.To) && p.Port == SecondPort && !w.Containers[p.To].ListsSecondPort
}
