package feeder

import (
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// view calls fn with the current source of the zone's data. The caller holds zoneMu.
func (f *Feeder) view(fn func(base)) {
	f.cfg.Read(func(v replica.View) { fn(base{v.State, f.saved}) })
}

// news returns the updates that bring the DNS server up to date.
func (f *Feeder) news() (out []zone.Update) {
	led := f.cfg.Current()
	f.zoneMu.Lock()
	f.mu.Lock()
	c := f.unsent
	f.unsent = newChanges()
	f.mu.Unlock()
	f.cfg.Read(func(v replica.View) {
		current := led && v.CaughtUp
		same := f.current == current
		f.current = current
		if f.saved != nil && !f.saved.newerThan(v) {
			f.saved, c.all = nil, true
		}
		b := base{v.State, f.saved}
		if f.loaded && restoredSince(b.state, f.position) {
			f.loaded = false // Reload the server's zone, which may have hosts that the restored state lacks.
			f.note(func(c *changes) { c.all = true })
			return
		}
		f.followOwn(b, &c)
		if c.none() && same {
			return
		}
		u := f.update(b, &c)
		u.Records, u.ChangedRecords = f.recordsToSend(b, &c)
		u.Current = &current
		settingsChanged := c.all || c.rest || len(c.subnets) > 0
		if settingsChanged || !same {
			u.Settings = f.settings(v)
		}
		out = chunks(u)
	})
	f.zoneMu.Unlock()
	if len(out) > 0 {
		f.setForwarded(out[0].Settings)
	}
	return out
}

// followOwn merges this node's latest endpoints into the overlay, and records the differences in c. The caller holds zoneMu.
func (f *Feeder) followOwn(b base, c *changes) {
	if f.cfg.Own == nil {
		return
	}
	latest := f.cfg.Own.latest.Load()
	if latest == f.observed {
		return
	}
	c.local = f.observed == nil || latest.local != f.observed.local
	if was := f.overlay.own.Subnets; !slices.Equal(was, latest.subnets) {
		for _, p := range slices.Concat(was, latest.subnets) {
			k, _ := b.state.SubnetOf(p.Addr())
			c.subnets[ipam.SubnetKey{Network: k.Network, Prefix: p}] = true
		}
	}
	c.lease(f.overlay.setOwn(f.observed, latest)...)
	f.observed = latest
}

// update builds a zone update from c. Static records are left to recordsToSend. The caller holds zoneMu.
func (f *Feeder) update(b base, c *changes) zone.Update {
	f.position = b.position()
	u := zone.Update{Whole: c.all, Origin: zone.Origin{Position: f.position}}
	if c.all || c.rest {
		u.Networks, u.Machines = b.topology(f.cfg.Node)
		u.IPv6, u.Placed, u.Splits = b.ipv6(), b.placedServices(f.cfg.Node), b.splits()
	}
	if c.all || c.rest || len(c.subnets) > 0 {
		u.Origin.Peers = b.peers(f.cfg.Node)
		c.lease(f.overlay.setPeers(u.Origin.Peers)...)
	}
	if f.observed != nil && (c.all || c.local) {
		u.Local = f.observed.local
	}
	f.overlay.dropReplicated(b)
	fetched := slices.AppendSeq([]netip.Addr{}, maps.Keys(f.overlay.overrides))
	slices.SortFunc(fetched, netip.Addr.Compare)
	if c.all || !slices.Equal(fetched, f.fetched) {
		f.fetched, u.Origin.Fetched = fetched, fetched
	}
	if c.all {
		u.Hosts = f.overlay.hosts(b)
		u.Unattached = f.allUnattached(b.state, u.Hosts)
		return u
	}
	for k := range c.subnets {
		for a := range b.addrsIn(k) {
			c.lease(a)
		}
	}
	for a := range c.addrs {
		if h := f.overlay.host(b, a); h.Name != "" {
			u.Hosts = append(u.Hosts, h)
		} else {
			u.Gone, u.Unattached = append(u.Gone, a), f.appendUnattached(u.Unattached, b.state, a)
		}
	}
	return u
}

// recordsToSend returns the static DNS records for the next update. It returns either the complete list, or only the
// records of the names that changed. Both results are nil if there is nothing to send. The caller holds zoneMu.
func (f *Feeder) recordsToSend(b base, c *changes) (all []zone.Record, changed map[string][]zone.Record) {
	if !c.all && (len(c.records) == 0 || b.saved != nil) {
		return nil, nil
	}
	for key := range c.records {
		f.irregular = f.irregular || isIrregular(key)
	}
	if c.all || f.irregular {
		f.irregular = false
		for key := range b.state.Names() {
			f.irregular = f.irregular || isIrregular(key)
		}
		return b.records(), nil
	}
	changed = map[string][]zone.Record{}
	for key := range c.records {
		changed[key+"."+zone.Domain] = zone.RecordsNamed(b.state, key)
	}
	return nil, changed
}

// isIrregular reports whether a static record's key differs from the canonical form of its name.
func isIrregular(key string) bool {
	name, err := zone.ParseRecordName(key)
	return err == nil && name != key
}

// chunks returns the messages in which u is sent. An incremental update is sent as a single message. An update that
// carries the whole zone is split, to limit the number of hosts per message.
func chunks(u zone.Update) []zone.Update {
	if !u.Whole {
		return []zone.Update{u}
	}
	hosts, unattached := u.Hosts, u.Unattached
	u.Hosts, u.Unattached = nil, nil
	out := []zone.Update{u}
	for part := range slices.Chunk(hosts, chunk) {
		out = append(out, zone.Update{Hosts: part})
	}
	for part := range slices.Chunk(unattached, chunk) {
		out = append(out, zone.Update{Unattached: part})
	}
	out[len(out)-1].Done = true
	return out
}

// settings returns the server's settings for the current state. The caller holds zoneMu.
func (f *Feeder) settings(v replica.View) *zone.Settings {
	out := f.cfg.Settings
	out.Laptops = laptopsOf(v.State, f.cfg.Node)
	if f.cfg.Clients != nil {
		if own := f.cfg.Clients(v.State); len(own) > 0 { // The list is empty until the state has caught up.
			out.Clients = own
		}
	}
	for _, p := range f.overlay.own.Subnets {
		if !v.CaughtUp && !slices.Contains(out.Clients, p) {
			out.Clients = append(slices.Clip(out.Clients), p)
		}
	}
	return &out
}

// setForwarded sets s.Forwarded to the subnets whose queries may be forwarded to the host's resolver. It does nothing
// if s is nil.
func (f *Feeder) setForwarded(s *zone.Settings) {
	if s != nil && f.cfg.Forwarded != nil {
		s.Forwarded = append([]netip.Prefix{}, f.cfg.Forwarded()...) // The server treats nil as "unknown".
	}
}
