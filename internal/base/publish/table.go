package publish

import "slices"

// Table records which owner publishes which ports. The zero Table is empty. It is not safe
// for concurrent use, and callers must not change the slices that it returns.
type Table[Owner comparable] struct {
	byOwner map[Owner][]Port
	byPort  map[hostPort][]Entry[Owner]
}

// Entry is a published port and its owner.
type Entry[Owner comparable] struct {
	Port
	Owner Owner
}

type hostPort struct {
	protocol uint8
	port     uint16
}

// Set replaces the owner's ports. It does not check for conflicts.
func (t *Table[Owner]) Set(owner Owner, ports []Port) {
	if t.byOwner == nil {
		t.byOwner, t.byPort = map[Owner][]Port{}, map[hostPort][]Entry[Owner]{}
	}
	for _, p := range t.byOwner[owner] {
		at := hostPort{p.Protocol, p.HostPort}
		t.byPort[at] = slices.DeleteFunc(t.byPort[at], func(e Entry[Owner]) bool { return e.Owner == owner })
		if len(t.byPort[at]) == 0 {
			delete(t.byPort, at)
		}
	}
	delete(t.byOwner, owner)
	for _, p := range ports {
		at := hostPort{p.Protocol, p.HostPort}
		t.byPort[at] = append(t.byPort[at], Entry[Owner]{p, owner})
		t.byOwner[owner] = append(t.byOwner[owner], p)
	}
}

// Conflict returns the first element of ports that overlaps another owner's port, together with that owner.
func (t *Table[Owner]) Conflict(owner Owner, ports []Port) (conflict Entry[Owner], found bool) {
	for _, p := range ports {
		for _, e := range t.At(p.Protocol, p.HostPort) {
			if e.Owner != owner && e.Overlaps(p) {
				return Entry[Owner]{p, e.Owner}, true
			}
		}
	}
	return conflict, false
}

// At returns the entries for a port number of the host, whatever their host address is.
func (t *Table[Owner]) At(protocol uint8, port uint16) []Entry[Owner] {
	return t.byPort[hostPort{protocol, port}]
}

// ByOwner returns the ports of each owner that has any. The caller must not change the map.
func (t *Table[Owner]) ByOwner() map[Owner][]Port { return t.byOwner }
