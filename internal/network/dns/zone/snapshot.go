package zone

import (
	"maps"
	"slices"
)

// All returns the zone as one update.
func (z *Zone) All() Update {
	z.mu.RLock()
	u := Update{
		Whole: true, Done: true, Origin: z.origin, Networks: slices.Clone(z.networks), Placed: z.placed, IPv6: new(z.ipv6),
		Machines: slices.SortedFunc(maps.Values(z.machines), compareMachines), Splits: z.splits, Local: z.containers.list(),
	}
	hosts, unattached, records := maps.Clone(z.hosts), maps.Clone(z.unattached.hosts), maps.Clone(z.records)
	z.mu.RUnlock() // Sort without the lock, because queries wait behind a waiting update.

	u.Hosts = slices.AppendSeq(make([]Host, 0, len(hosts)), hosts.sorted())
	u.Unattached = slices.Collect(unattached.sorted())
	u.Records = []Record{}
	for _, full := range slices.Sorted(maps.Keys(records)) {
		u.Records = append(u.Records, records[full]...)
	}
	return u
}
