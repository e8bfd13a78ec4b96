package forwards

import (
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// NodeName implements zone.Nodes.
func (d Directory) NodeName(id ipam.NodeID) string { return d.ByID(id).Name }

// NodeID implements zone.Nodes.
func (d Directory) NodeID(name string) ipam.NodeID { return d.ByName(name).ID }

// Owners assigns the hosts to their owners.
func (d Directory) Owners() zone.Owners { return zone.Owners{Nodes: d, Splits: d.Splits} }

// TargetOf returns the target to which a host belongs.
func (d Directory) TargetOf(h zone.Host) ipam.NameOwner { return d.Owners().Of(&h) }

// admits reports whether a host is the target of f's pin, or one of that target's replicas.
func (d Directory) admits(f ipam.PortForward, h zone.Host) bool {
	return !f.PinVoid && hasName(h, f) && d.Owners().Includes(f.Pin, &h)
}

// Select returns the running targets of f's name that a selector stands for, or all of them for the empty selector. It
// ignores the pin of f.
func (d Directory) Select(f ipam.PortForward, selector string) []zone.Choice {
	return d.Owners().Select(d.hostsNamed(f), selector)
}

// Nearest returns the running targets that f's name means on the port's node, by the rule for names. It returns none if the
// name is ambiguous there, and several for a shared alias.
func (d Directory) Nearest(f ipam.PortForward) []zone.Choice {
	named := d.hostsNamed(f)
	meant := d.Owners().MeaningAmong(named, f.Target, d.NodeID(f.Node)).Addrs()
	isNamesake := func(h zone.Host) bool { return !slices.Contains(meant, h.Addr) }
	return d.Owners().Select(slices.DeleteFunc(named, isNamesake), "")
}

func (d Directory) hostsNamed(f ipam.PortForward) []zone.Host {
	return slices.DeleteFunc(slices.Clone(d.Hosts), func(h zone.Host) bool { return !hasName(h, f) })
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
