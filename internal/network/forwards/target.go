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
		// Without a project, a service comes from the label, or is the own name of a container with a readiness probe.
		mayBeOnlyProbe := h.Port != 0 && t.Service == h.Name
		t.ByLabel = h.ServiceByLabel || h.Project == "" && !mayBeOnlyProbe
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

// identify converts a target for the rules of package project.
func (d Directory) identify(t ipam.PortTarget) project.Target {
	m := d.ByName(t.Node)
	id := project.Identity{Node: cmp.Or(m.ID, ipam.NodeID("removed "+t.Node)), Project: t.Project, Service: t.Service}
	if t.ByLabel {
		id.ServiceLabel = t.Service
	} else {
		id.MayHaveLabel = m.ID != "" && m.Level < zone.MarksLevel
	}
	return project.Target{Identity: id, Connected: t.Connected, External: t.External, Name: t.Name}
}

// AreNamesakes reports whether two targets that have the name which f follows are unrelated.
func (d Directory) AreNamesakes(f ipam.PortForward, a, b ipam.PortTarget) bool {
	return d.Splits.AreNamesakes(f.Target, d.identify(a), d.identify(b))
}

// areInterchangeable reports whether two targets that have the name which f follows are one target, or its replicas.
func (d Directory) areInterchangeable(f ipam.PortForward, a, b ipam.PortTarget) bool {
	return a.IsSame(b) || d.Splits.AreInterchangeable(f.Target, d.identify(a), d.identify(b))
}

// PinOf returns the target to which f is pinned, or the zero value. It includes a pin that only this node knows.
func (d Directory) PinOf(f ipam.PortForward) ipam.PortTarget {
	return cmp.Or(d.HistoryOf(f.ListenPort).Pin, f.Pin)
}

// IsUndecided reports whether this node listens at f, and has found namesakes before it knew the port's target.
func (d Directory) IsUndecided(f ipam.PortForward) bool { return d.HistoryOf(f.ListenPort).Undecided }

// admits reports whether f may lead to a target that has the name which f follows.
func (d Directory) admits(f ipam.PortForward, t ipam.PortTarget) bool {
	switch pin := d.PinOf(f); {
	case pin.Node == "":
		return !d.IsUndecided(f)
	case f.PinChosen:
		return d.areInterchangeable(f, pin, t)
	default:
		return d.Splits.MayReplace(f.Target, d.identify(pin), d.identify(t))
	}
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

func findContainer(all []Container, key containerKey) (Container, bool) {
	if i := slices.IndexFunc(all, func(c Container) bool { return keyOf(c.Host) == key }); i >= 0 {
		return all[i], true
	}
	return Container{}, false
}

func findTarget(all []Container, t ipam.PortTarget) (Container, bool) {
	if i := slices.IndexFunc(all, func(c Container) bool { return t.IsSame(c.Target) }); i >= 0 {
		return all[i], true
	}
	return Container{}, false
}
