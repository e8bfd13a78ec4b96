package forwards

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// TargetOf returns the target to which a host belongs.
func (d Directory) TargetOf(h zone.Host) ipam.PortTarget {
	m := d.ByID(h.Node)
	t := ipam.PortTarget{Node: m.Name, Project: h.Project, Connected: h.Connected}
	if len(h.Services) > 0 {
		t.Service = h.Services[0]
		// Without a project, a service comes from the label, or stands for the readiness probe of a single container.
		t.ByLabel = h.ServiceByLabel || h.Project == "" && h.Port == 0
	}
	if t.Project == "" || t.Service == "" {
		t.Name = h.Name
	}
	t.External = strings.HasPrefix(h.Owner, external.Namespace+"/")
	if m.Level < zone.MarksLevel { // An older node does not say which networks are connected, so assume that they are.
		t.Connected = t.Connected || h.IsDocker() && !slices.Contains(d.Managed, h.Network)
	}
	return t
}

// IsSameTarget reports whether a and b describe one target, whose labels or networks may have changed.
func IsSameTarget(a, b ipam.PortTarget) bool {
	sameName := a.Name == b.Name && (a.Name != "" || a.Service == b.Service)
	return a.Node == b.Node && a.External == b.External && a.Project == b.Project && sameName
}

// isWholeNode reports whether a pin names only a node; see Directory.historiesFrom.
func isWholeNode(pin ipam.PortTarget) bool {
	return pin.Node != "" && pin == ipam.PortTarget{Node: pin.Node}
}

// identify converts a target for the rules of package project.
func (d Directory) identify(t ipam.PortTarget) project.Target {
	m := d.ByName(t.Node)
	id := project.Identity{Node: cmp.Or(m.ID, ipam.NodeID("removed "+t.Node)), Project: t.Project, Service: t.Service}
	if t.ByLabel {
		id.ServiceLabel = t.Service
	} else {
		id.MayHaveLabel = m.ID != "" && m.Level < zone.MarksLevel
	}
	return project.Target{Identity: id, Connected: t.Connected, External: t.External}
}

// AreNamesakes reports whether two targets that have the name which f follows are unrelated.
func (d Directory) AreNamesakes(f ipam.PortForward, a, b ipam.PortTarget) bool {
	return d.Splits.AreNamesakes(f.Target, d.identify(a), d.identify(b))
}

// PinOf returns the target to which f is pinned, or the zero value. It includes a pin that only this node knows.
func (d Directory) PinOf(f ipam.PortForward) ipam.PortTarget {
	return cmp.Or(d.historyOf(f.ListenPort).Pin, f.Pin)
}

// IsUndecided reports whether this node listens at f, and has found namesakes before it knew the port's target.
func (d Directory) IsUndecided(f ipam.PortForward) bool { return d.historyOf(f.ListenPort).Undecided }

// admits reports whether f may lead to a target that has the name which f follows.
func (d Directory) admits(f ipam.PortForward, t ipam.PortTarget) bool {
	switch pin := d.PinOf(f); {
	case pin.Node == "":
		return !d.IsUndecided(f)
	case isWholeNode(pin):
		return pin.Node == t.Node
	default:
		return d.Splits.MayReplace(f.Target, d.identify(pin), d.identify(t))
	}
}

// Excluded returns one container of each running target that has the name which f follows, but to which f may not lead.
func (d Directory) Excluded(f ipam.PortForward) (excluded []Container) {
	for _, c := range d.named(f) {
		isListed := slices.ContainsFunc(excluded, func(other Container) bool { return IsSameTarget(other.Target, c.Target) })
		if !isListed && !d.admits(f, c.Target) {
			excluded = append(excluded, c)
		}
	}
	return excluded
}

// PortsTo returns the ports that may lead to a container or an external service, whether it runs or not. It reads the
// host's network, node, namespace, names, project and marks.
func (d Directory) PortsTo(h zone.Host) (ports []ipam.PortForward) {
	for _, f := range d.Ports {
		if isTarget(h, f) && d.admits(f, d.TargetOf(h)) {
			ports = append(ports, f)
		}
	}
	return ports
}

// findNamesakes returns two of the containers that are namesakes of each other. found is false if there are none.
func (d Directory) findNamesakes(f ipam.PortForward, all []Container) (pair [2]containerKey, found bool) {
	seen := map[ipam.PortTarget]bool{}
	var keys []containerKey
	var targets []project.Target
	for _, c := range all {
		if seen[c.Target] {
			continue
		}
		target := d.identify(c.Target)
		isNamesake := func(other project.Target) bool { return d.Splits.AreNamesakes(f.Target, other, target) }
		if i := slices.IndexFunc(targets, isNamesake); i >= 0 {
			return [2]containerKey{keys[i], keyOf(c.Host)}, true
		}
		seen[c.Target], keys, targets = true, append(keys, keyOf(c.Host)), append(targets, target)
	}
	return pair, false
}
