package zone

import (
	"maps"
	"slices"
	"strings"
)

// AmbiguousRecord describes a record whose target is the name of several unrelated containers in one network.
type AmbiguousRecord struct {
	// Name is the record's name, in the form in which `stellar dns set` replaces the record without changing its kind.
	Name            string
	Target, Network string // Target has no network and no domain.
	Nearest         bool   // The record selects the nearest replicas of Target.
	Namesakes       []Namesake
}

// TargetFor returns the record's target with another container's name in place of the ambiguous one.
func (r AmbiguousRecord) TargetFor(name string) string {
	if r.Nearest {
		name = nearestLabel + "." + name
	}
	return name + "." + r.Network
}

// AmbiguousRecords returns the records whose targets have namesakes. A target without a network counts in each network,
// because each client looks for it in its own. networks lists all networks of the cluster.
func (in Inventory) AmbiguousRecords(networks []string) (all []AmbiguousRecord) {
	byTarget := map[string][]AmbiguousRecord{} // Many records often share one proxy.
	var shared map[string][]string
	for _, r := range in.records {
		namesNetwork := slices.Contains(networks, LastLabel(r.PublicName()))
		isExempt, isSuspended := r.Override && r.Value() == r.PublicName(), r.Override && namesNetwork
		if r.Target == "" || isExempt || isSuspended {
			continue
		}
		if shared == nil {
			shared = in.sharedNames()
		}
		if _, known := byTarget[r.Target]; !known {
			byTarget[r.Target] = in.ambiguousTargets(r.Target, networks, shared)
		}
		for _, found := range byTarget[r.Target] {
			found.Name = r.PublicName()
			if wouldOverride := MayBePublic(found.Name) && !namesNetwork; wouldOverride && !r.Override {
				found.Name = strings.TrimSuffix(r.Name, ".")
			}
			all = append(all, found)
		}
	}
	return all
}

// sharedNames returns the names that several containers of one network have, each with its sorted networks.
func (in Inventory) sharedNames() map[string][]string {
	networks := map[string]bool{}
	for _, h := range in.hosts {
		networks[h.Network] = true
	}
	shared := map[string][]string{}
	for _, network := range slices.Sorted(maps.Keys(networks)) {
		for name, bearers := range in.bearersIn(network) {
			if len(bearers) > 1 {
				shared[name] = append(shared[name], network)
			}
		}
	}
	return shared
}

// ambiguousTargets returns an item without Name for each network in which a record's target has namesakes. shared is
// the result of sharedNames.
func (in Inventory) ambiguousTargets(target string, networks []string, shared map[string][]string) (all []AmbiguousRecord) {
	name := strings.TrimSuffix(strings.TrimSuffix(target, "."+Domain), ".")
	selected := ""
	if short, found := strings.CutSuffix(name, "."+LastLabel(name)); found && slices.Contains(networks, LastLabel(name)) {
		name, selected = short, LastLabel(name)
	}
	name, nearest := strings.CutPrefix(name, nearestLabel+".")
	for _, network := range shared[name] {
		if selected != "" && network != selected {
			continue
		}
		if namesakes := in.Namesakes(name, network); namesakes != nil {
			all = append(all, AmbiguousRecord{Target: name, Network: network, Nearest: nearest, Namesakes: namesakes})
		}
	}
	return all
}
