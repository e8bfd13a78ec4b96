package broken

import (
	"cmp"
	"fmt"
	"slices"
)

// Group is a list of set-ups that can share one cluster.
type Group struct {
	Name   string
	Setups []Setup
}

// The largest sizes of a group. A set-up mostly waits, so several clusters side by side end sooner than one. But each
// cluster costs the processor as much as several set-ups.
const (
	maxGroup       = 22
	maxDockerGroup = 10
)

// Groups shares set-ups out to groups by the kind of cluster that they need. Neighbours in the list tend to take equally
// long, so the groups of one kind get set-ups in turn. The lasting set-ups come last, so that no cluster is replaced.
func Groups(setups []Setup) (groups []Group) {
	var kinds []string
	byKind := map[string][]Setup{}
	lasting := slices.DeleteFunc(slices.Clone(setups), func(s Setup) bool { return !s.Lasting })
	others := slices.DeleteFunc(slices.Clone(setups), func(s Setup) bool { return s.Lasting })
	for _, s := range slices.Concat(others, lasting) {
		if byKind[s.kind()] == nil {
			kinds = append(kinds, s.kind())
		}
		byKind[s.kind()] = append(byKind[s.kind()], s)
	}
	for _, kind := range kinds {
		members, size := byKind[kind], maxGroup
		if members[0].Bed == DockerBed {
			size = maxDockerGroup
		}
		ofKind := make([]Group, (len(members)+size-1)/size)
		for i, s := range members {
			number := i % len(ofKind)
			ofKind[number] = Group{fmt.Sprint(kind, "-", number+1), append(ofKind[number].Setups, s)}
		}
		groups = append(groups, ofKind...)
	}
	return groups
}

// kind names the cluster that a set-up needs.
func (s Setup) kind() string {
	kind := cmp.Or(s.Bed, s.Mode, "bridge")
	if s.IPv6 {
		kind += "-ipv6"
	}
	if s.NewDocker {
		kind += "-new"
	}
	if s.Containers > 0 {
		kind += fmt.Sprint("-with-", s.Containers)
	}
	return kind
}
