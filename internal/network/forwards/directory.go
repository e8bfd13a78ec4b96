// Package forwards applies the cluster's forwarded ports on this node. For each port, it finds a container of the pinned
// target and configures NAT in the kernel. Package portforward describes the packet path. This package runs in the agent.
// Start with keeper.go; target.go says which containers may get a port.
//
// The container is chosen in two independent steps, and each step obeys the pin:
//   - Clients connect to one node, called the listener. The listener picks a destination node.
//   - Every possible destination node picks one of its own containers in advance.
//
// So nodes never wait for each other, and replacing a container on the same node needs no Raft leader. No node polls
// another for its ports: each node plans from the replicated state and from the names that its DNS feeder has.
package forwards

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// Directory is a snapshot of the cluster state that concerns the forwarded ports and their target containers.
type Directory struct {
	// Ports lists the oldest port first. A port with a legacy pin has the pin that this node has derived; see legacy.go.
	// PinVoid is also set if this node has removed the pin's external service.
	Ports    []ipam.PortForward        `json:"ports,omitempty"`
	Stored   []Stored                  `json:"stored,omitempty"` // one entry for each port, in the order of Ports
	Machines []Machine                 `json:"machines,omitempty"`
	Policy   routes.Policy             `json:"policy"`
	Internal []string                  `json:"internal,omitempty"` // the names of the internal networks
	Networks map[string][]netip.Prefix `json:"networks,omitempty"` // the addresses of each network
	Grants   []ipam.Grant              `json:"grants,omitempty"`
	Splits   project.Splits            `json:"splits,omitempty"`
	// Hosts contains one entry for each address of each target container, sorted by address.
	Hosts []zone.Host `json:"hosts,omitempty"`
}

// Stored is a port's pin in the replicated state.
type Stored struct {
	ipam.PortPin
	Added  ipam.Revision `json:"added,omitzero"`  // see ipam.State.PortRevision; zero if it is not known yet
	Pinned ipam.Revision `json:"pinned,omitzero"` // see ipam.State.PinRevision
}

// Machine is a node that holds a subnet of the default network.
type Machine struct {
	ID       ipam.NodeID `json:"id"`
	Name     string      `json:"name"`
	Transit  netip.Addr  `json:"transit"`
	Link     netip.Addr  `json:"link,omitzero"`
	Public   netip.Addr  `json:"public,omitzero"` // the node's public address; zero if the node is behind a NAT
	Side     routes.Side `json:"side"`
	Draining bool        `json:"draining,omitempty"`
	Exit     string      `json:"exit,omitempty"` // the name of the exit node that this node uses, if any
}

// DirectoryOf builds a Directory from the cluster state. It leaves Hosts empty; see SetHosts.
func DirectoryOf(v replica.View) Directory {
	d := Directory{Ports: v.PortForwards(), Policy: routes.PolicyOf(v.State), Splits: project.SplitsOf(v.Placements())}
	for _, f := range d.Ports {
		d.Stored = append(d.Stored, Stored{PortPin: f.PortPin, Added: v.PortRevision(f.ListenPort), Pinned: v.PinRevision(f.ListenPort)})
	}
	for n := range v.Nodes() {
		sub, holds := v.SubnetIn(ipam.DefaultNetwork, n.ID)
		if !holds || n.Removed {
			continue
		}
		m := Machine{ID: n.ID, Name: n.Name, Transit: portforward.TransitAddress(sub.Prefix), Link: v.LinkOf(n), Side: routes.SideOf(v.State, n.ID), Draining: n.Draining}
		m.Exit = exits.GatewayOf(v.State, n.ID)
		if at, err := netip.ParseAddrPort(n.Address); err == nil && !m.Side.Hidden {
			m.Public = at.Addr()
		}
		d.Machines = append(d.Machines, m)
	}
	c, _ := v.Cluster()
	d.Networks, d.Grants = addressesOf(c.Networks), slices.Collect(v.Grants())
	for _, n := range c.Networks {
		if v.Access(n.Name).Internal {
			d.Internal = append(d.Internal, n.Name)
		}
	}
	return d
}

// ByName returns the machine with the given name, or the zero Machine.
func (d Directory) ByName(name string) Machine {
	return d.machine(func(m Machine) bool { return m.Name == name })
}

// ByID returns the machine with the given ID, or the zero Machine.
func (d Directory) ByID(id ipam.NodeID) Machine {
	return d.machine(func(m Machine) bool { return m.ID == id })
}

func (d Directory) machine(match func(Machine) bool) Machine {
	if i := slices.IndexFunc(d.Machines, match); i >= 0 {
		return d.Machines[i]
	}
	return Machine{}
}

// containerKey identifies a container in the cluster.
type containerKey struct {
	Node  ipam.NodeID `json:"node"`
	Owner string      `json:"owner"`
}

func keyOf(h zone.Host) containerKey { return containerKey{h.Node, h.Owner} }

// hasName reports whether a host has the name of f's target in f's network.
func hasName(h zone.Host, f ipam.PortForward) bool {
	return h.Network == f.Network && h.IsCalled(f.Target)
}

// hasTargetName reports whether a host has the name of any port's target.
func (d Directory) hasTargetName(h zone.Host) bool {
	return slices.ContainsFunc(d.Ports, func(f ipam.PortForward) bool { return hasName(h, f) })
}

// involves reports whether a node listens at a port, is named by a pin, or has a container with the name of a target. The
// containers of other nodes cannot give any other node a Route.
func (d Directory) involves(node ipam.NodeID) bool {
	name := d.ByID(node).Name
	namesNode := func(f ipam.PortForward) bool { return f.Node == name || f.Pin.Node == name }
	runsOnNode := func(h zone.Host) bool { return h.Node == node }
	return slices.ContainsFunc(d.Ports, namesNode) || slices.ContainsFunc(d.Hosts, runsOnNode)
}

// SetHosts fills d.Hosts from the given DNS entries. It keeps only the containers that have the name of a port's target.
func (d *Directory) SetHosts(all []zone.Host) {
	wanted := map[containerKey]bool{}
	for _, h := range all {
		if d.hasTargetName(h) {
			wanted[keyOf(h)] = true
		}
	}
	d.Hosts = slices.DeleteFunc(slices.Clone(all), func(h zone.Host) bool { return !wanted[keyOf(h)] })
	slices.SortFunc(d.Hosts, func(a, b zone.Host) int { return a.Addr.Compare(b.Addr) })
}

// Container is one replica of the service behind a forwarded port.
type Container struct {
	zone.Host // the container's DNS entry in the forwarded port's network
	// Leases lists the container's addresses in non-internal networks, in the order of the container's networks.
	Leases []netip.Addr
	Target ipam.NameOwner
}

// Containers returns the containers to which the forwarded port f may lead. They have its target's name, and its pin
// admits them.
func (d Directory) Containers(f ipam.PortForward) []Container {
	return slices.DeleteFunc(d.named(f), func(c Container) bool { return !d.admits(f, c.Host) })
}

// named returns all containers that match the target name of the forwarded port f.
func (d Directory) named(f ipam.PortForward) (all []Container) {
	for _, h := range d.Hosts {
		if !hasName(h, f) {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(d.Hosts), func(o zone.Host) bool { return keyOf(o) != keyOf(h) || slices.Contains(d.Internal, o.Network) })
		slices.SortStableFunc(own, func(a, b zone.Host) int {
			return slices.Index(h.Networks, a.Network) - slices.Index(h.Networks, b.Network)
		})
		c := Container{Host: h, Target: d.TargetOf(h)}
		for _, o := range own {
			c.Leases = append(c.Leases, o.Addr)
		}
		all = append(all, c)
	}
	return all
}

// Range converts a forwarded port to a publish.Range that maps the listening node's ports to the container's ports.
func Range(f ipam.PortForward) publish.Range {
	return publish.Range{Count: int(f.Count), Port: publish.Port{Protocol: f.Protocol, Host: f.Address, Private: f.Private, HostPort: f.Port, Container: f.TargetPort}}
}
