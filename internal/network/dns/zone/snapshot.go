package zone

import (
	"iter"
	"maps"
	"slices"
)

// snapshot is a point-in-time copy of a zone. It is cheap to take, and can then be sorted and encoded without holding the zone's lock.
type snapshot struct {
	rest    Update // without Hosts and Records
	hosts   hostTable
	records map[string][]Record
}

// snapshot copies the zone. The caller has locked z.
func (z *Zone) snapshot() snapshot {
	return snapshot{hosts: maps.Clone(z.hosts), records: maps.Clone(z.records), rest: Update{
		Whole: true, Done: true, Origin: z.origin, Networks: slices.Clone(z.networks), Stopped: z.stopped, Placed: z.placed, IPv6: new(z.ipv6),
		Machines: slices.SortedFunc(maps.Values(z.machines), compareMachines), Splits: z.splits, Local: z.containers.list(),
	}}
}

// SnapshotToSave returns a snapshot, and resets the change tracking for TakeUnsaved.
func (z *Zone) SnapshotToSave() snapshot {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.unsaved = newUnsaved()
	return z.snapshot()
}

// WithoutHosts returns the snapshot as a single update that omits the hosts.
func (s snapshot) WithoutHosts() Update {
	u := s.rest
	u.Records = []Record{}
	for _, full := range slices.Sorted(maps.Keys(s.records)) {
		u.Records = append(u.Records, s.records[full]...)
	}
	return u
}

// All returns the zone as one update.
func (z *Zone) All() Update {
	z.mu.RLock()
	s := z.snapshot()
	z.mu.RUnlock()
	u := s.WithoutHosts()
	u.Hosts = slices.AppendSeq(make([]Host, 0, len(s.hosts)), s.hosts.sorted())
	return u
}

// Hosts yields the hosts in the order of their addresses.
func (s snapshot) Hosts() iter.Seq[Host] { return s.hosts.sorted() }
