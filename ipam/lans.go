package ipam

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// UnreachedLevel is the level of Facts.UnreachedFrom.
const UnreachedLevel = 10

// MaxLANs is the maximum size of a set of LANs.
const MaxLANs = 64

// LANs is a set of LAN IDs; see Facts.LAN. It is a string, so that Facts can be compared with ==. The IDs are sorted, and
// each is followed by a comma, because the first LAN has the empty ID.
type LANs string

// LANsOf returns the set of the given IDs.
func LANsOf(ids ...string) LANs {
	var set strings.Builder
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		set.WriteString(id + ",")
	}
	return LANs(set.String())
}

// IDs returns the members of the set in order.
func (l LANs) IDs() []string {
	if l == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(l), ","), ",")
}

// Contains reports whether the set has the LAN with the given ID.
func (l LANs) Contains(id string) bool { return slices.Contains(l.IDs(), id) }

func (l LANs) validate() error {
	ids := l.IDs()
	if len(ids) > MaxLANs {
		return fmt.Errorf("too many LANs: %d (maximum %d)", len(ids), MaxLANs)
	}
	isMalformed := func(id string) bool { return id != "" && !NodeID(id).Valid() }
	if l != LANsOf(ids...) || slices.ContainsFunc(ids, isMalformed) {
		return errors.New("malformed list of LANs")
	}
	return nil
}
