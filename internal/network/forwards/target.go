package forwards

import (
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// TargetOf returns the target to which a host belongs.
func (d Directory) TargetOf(h zone.Host) ipam.PortTarget {
	t := ipam.PortTarget{Node: d.ByID(h.Node).Name, Project: h.Project, Namespace: zone.NamespaceOf(h.Owner)}
	t.External = t.Namespace == external.Namespace
	if len(h.Services) > 0 {
		// Without a project, a service comes from the label, or is the own name of a container with a readiness probe.
		// An agent of level 8 omits the label's mark for such a container.
		mayBeOnlyProbe := h.Port != 0 && h.Services[0] == h.Name
		t.ByLabel = h.ServiceByLabel || h.Project == "" && !mayBeOnlyProbe
		if t.ByLabel || t.Project != "" {
			t.Service = h.Services[0]
		}
	}
	if t.Project == "" || t.Service == "" {
		t.Name = h.Name
	}
	return t
}

// admits reports whether a host is the target of f's pin, or one of that target's replicas.
func (d Directory) admits(f ipam.PortForward, h zone.Host) bool {
	pin, t := f.Pin, d.TargetOf(h)
	switch {
	case pin.Node == "" || f.PinVoid || !hasName(h, f):
		return false
	case pin.ByLabel:
		return pin.SharesLabel(t)
	case pin.Name != "":
		return pin.IsSame(t)
	}
	// The label stellar.io/service replaces the compose service in a host, which keeps that service among its names.
	if t.ByLabel && h.IsCalled(pin.Service) {
		t.Service = pin.Service
	}
	if t.Node == pin.Node {
		return pin.IsSame(t)
	}
	pinned := project.Identity{Node: d.ByName(pin.Node).ID, Project: pin.Project}
	return t.Service == pin.Service && d.Splits.InOneProject(pinned, project.Identity{Node: h.Node, Project: t.Project})
}

// voidPins marks the pins whose external service the node self has removed. Only that node knows of the removal, and it
// alone can deliver such a port. A pin that is void in the previous Directory stays void, even if the record of the
// services has become unreadable.
func (d *Directory) voidPins(self ipam.NodeID, voidsPin func(string, ipam.Revision) bool, previous Directory) {
	d.Ports = slices.Clone(d.Ports)
	for i, f := range d.Ports {
		if !f.Pin.External || f.Pin.Node != d.ByID(self).Name {
			continue
		}
		before := slices.Index(previous.Stored, d.Stored[i])
		wasVoid := before >= 0 && previous.Ports[before].PinVoid
		d.Ports[i].PinVoid = f.PinVoid || wasVoid || voidsPin(f.Pin.Name, d.Stored[i].Pinned)
	}
}

// PortsTo returns the ports that may lead to a container or an external service, whether it runs or not. It reads the
// host's network, node, owner, names, project and marks.
func (d Directory) PortsTo(h zone.Host) []ipam.PortForward {
	return slices.DeleteFunc(slices.Clone(d.Ports), func(f ipam.PortForward) bool { return !d.admits(f, h) })
}

// NeedsMasquerade reports whether f must stay closed if its target would see a private address in place of each client's.
// The clients of a private or a loopback port have private addresses anyway.
func NeedsMasquerade(f ipam.PortForward) bool {
	return !f.Masquerade && !f.Private && !f.Address.IsLoopback()
}
