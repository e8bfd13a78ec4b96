package zone

import (
	"net/netip"
)

// unsaved records which parts of a zone have changed since the zone was last saved.
type unsaved struct {
	hosts            map[netip.Addr]bool
	records          map[string]bool
	stopped, fetched bool
	local            bool
}

func newUnsaved() *unsaved { return &unsaved{hosts: map[netip.Addr]bool{}, records: map[string]bool{}} }

// noteUnsaved records what an update changes. The caller has locked z.
func (z *Zone) noteUnsaved(u Update) {
	changesNodes := u.Machines != nil || u.Origin.Peers != nil || u.Placed != nil || u.Splits != nil
	changesNetworks := u.Settings != nil || u.Networks != nil || u.IPv6 != nil
	if changesNodes || changesNetworks || u.Records != nil {
		z.unsaved = nil
	}
	c := z.unsaved
	if c == nil {
		return
	}
	for _, a := range u.Gone {
		c.hosts[a] = true
	}
	for _, h := range u.Hosts {
		c.hosts[h.Addr] = true
	}
	for full := range u.ChangedRecords {
		c.records[full] = true
	}
	c.stopped, c.fetched = c.stopped || u.Stopped != nil, c.fetched || u.Origin.Fetched != nil
	c.local = c.local || u.Local != nil
}

// TakeUnsaved returns the changes since the last call or snapshot as one update. It returns false if the caller has to
// save a full snapshot instead.
func (z *Zone) TakeUnsaved() (Update, bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	c := z.unsaved
	if c == nil {
		return Update{}, false
	}
	z.unsaved = newUnsaved()
	u := Update{Origin: Origin{Position: z.origin.Position}, ChangedRecords: map[string][]Record{}}
	for a := range c.hosts {
		if z.hosts.has(a) {
			u.Hosts = append(u.Hosts, z.hosts.get(a))
		} else {
			u.Gone = append(u.Gone, a)
		}
	}
	for full := range c.records {
		u.ChangedRecords[full] = z.records[full]
	}
	if c.stopped {
		u.Stopped = z.stopped
	}
	if c.local {
		u.Local = z.containers.list()
	}
	if c.fetched {
		u.Origin.Fetched = z.origin.Fetched
	}
	return u, true
}
