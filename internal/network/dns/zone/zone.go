package zone

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Zone is all names. It follows from the hosts, machines, networks and records that it was
// told of, in whatever order that was: a change costs what the changed host has names, not
// what the zone has. Its methods may be called from any goroutine; a question sees a change
// whole or not at all.
type Zone struct {
	// turn rotates the answers. AAAA has its own: clients ask for both types, and with a shared
	// counter each type would always begin with the same one of two addresses.
	turn, turn6 atomic.Uint32
	// nearestTurn rotates what is left of an answer for nearest.NAME.
	nearestTurn, nearestTurn6 atomic.Uint32

	mu       sync.RWMutex // guards what follows
	hosts    hostTable
	machines map[ipam.NodeID]Machine
	networks []Network
	records  map[string][]Record // a list is replaced, never changed
	names    nameIndex
	local    locality
	ipv6     IPv6
	placed   PlacedServices
	origin   Origin
	current  bool // what is new is heard of
	liveness

	containers    localIndex
	splits        project.Splits
	unattached    unattachedLeases
	departed      heldNames           // see noteDeparture
	nextSweep     time.Time           // of departed
	dockerBridges map[nodeNetwork]int // see countOnDockerBridge

	newcomers newcomers
}

// NewZone returns a zone that knows nothing.
func NewZone() *Zone {
	hosts := hostTable{}
	return &Zone{
		hosts: hosts, machines: map[ipam.NodeID]Machine{}, records: map[string][]Record{},
		names:      newNameIndex(hosts),
		unattached: unattachedLeases{hosts: hostTable{}, names: heldNames{}}, departed: heldNames{},
		dockerBridges: map[nodeNetwork]int{},
		liveness:      liveness{demand: make(chan struct{}, 1)},
	}
}

// Update is a change of the zone, and a line of what is sent and kept.
type Update struct {
	// Seq numbers the updates of a feed or a journal from 1. Earlier releases send none.
	Seq uint64 `json:"seq,omitempty"`
	// Whole: what is not in this update and those up to the one with Done has gone.
	Whole bool `json:"whole,omitempty"`
	Done  bool `json:"done,omitempty"`

	Settings *Settings    `json:"settings,omitempty"`
	Networks []Network    `json:"networks"`        // all; null: as before
	Machines []Machine    `json:"machines"`        // likewise
	Hosts    []Host       `json:"hosts,omitempty"` // new and changed ones
	Gone     []netip.Addr `json:"gone,omitempty"`  // of hosts
	Records  []Record     `json:"records"`         // all; null: as before
	// ChangedRecords replaces the records of some full names; none removes a name's.
	ChangedRecords map[string][]Record `json:"changedRecords,omitempty"`
	// IPv6 is absent from the zones of earlier releases; null: as before.
	IPv6 *IPv6 `json:"ipv6,omitempty"`
	// Placed is absent from the zones of earlier releases; null: as before.
	Placed PlacedServices `json:"placed,omitzero"`
	// Splits and Local are absent from the zones of earlier releases; null: as before, even in a whole zone, because a
	// starting agent does not know its containers yet.
	Splits project.Splits `json:"splits,omitzero"`
	Local  *Local         `json:"local,omitempty"`
	// Unattached has the containers that hold a lease but do not run. An item lasts until its address is in Hosts or
	// Gone of a later update.
	Unattached []Host `json:"unattached,omitempty"`
	// Current says whether what is new will be told. It is kept until the next word.
	Current *bool  `json:"current,omitempty"`
	Origin  Origin `json:"origin,omitzero"`
}

// Apply changes the zone, at once for all who ask.
func (z *Zone) Apply(u Update) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if u.Networks != nil {
		z.setNetworks(u.Networks)
	}
	if u.Machines != nil {
		z.setMachines(u.Machines)
	}
	if u.Settings != nil {
		z.local.settings = *u.Settings
	}
	if u.Settings != nil || u.Networks != nil || u.Machines != nil {
		z.locate()
	}
	if u.Placed != nil {
		z.placed = u.Placed
	}
	if u.Splits != nil {
		z.splits = u.Splits
	}
	z.setLeases(u)
	if u.Records != nil {
		z.setRecords(u.Records)
	}
	for full, records := range u.ChangedRecords {
		z.removeRecords(full)
		z.addRecords(records)
	}
	if u.IPv6 != nil {
		z.ipv6 = *u.IPv6
	}
	z.origin.merge(u.Origin)
	if u.Local != nil {
		z.setLocal(*u.Local)
	}
	if u.Current != nil {
		z.current = *u.Current
	}
	z.forgetDeparted()
}

// setLeases applies the changes of running and stopped containers.
func (z *Zone) setLeases(u Update) {
	var former []Host
	set := func(h Host) {
		if old := z.leaseAt(h.Addr); old.Name != "" {
			former = append(former, old)
		}
		z.setUnattached(Host{Addr: h.Addr})
		z.setHost(h)
	}
	for _, a := range u.Gone {
		set(Host{Addr: a})
	}
	for _, h := range u.Hosts {
		set(h)
	}
	for _, h := range u.Unattached {
		z.setUnattached(h)
	}
	for _, old := range former {
		z.noteLostLease(old)
	}
}

// Replace makes z what other is, and keeps what z alone knows: the liveness of machines, and the removed containers.
func (z *Zone) Replace(other *Zone) {
	z.mu.Lock()
	defer z.mu.Unlock()
	former := []hostTable{z.hosts, z.unattached.hosts}
	z.hosts, z.machines, z.networks, z.records, z.names = other.hosts, other.machines, other.networks, other.records, other.names
	z.unattached, z.placed, z.dockerBridges = other.unattached, other.placed, other.dockerBridges
	if other.splits != nil {
		z.splits = other.splits
	}
	if other.containers.isKnown() {
		z.setLocal(other.containers.Local)
	}
	z.newcomers.forgetAll()
	z.ipv6, z.current, z.origin = other.ipv6, other.current, other.origin
	if other.local.settings.Listen.IsValid() {
		z.local.settings = other.local.settings
	}
	z.locate()
	z.resetAsked()
	z.hostsChanged()
	for _, leases := range former {
		for a := range leases {
			z.noteLostLease(leases.get(netip.AddrFrom4(a)))
		}
	}
}

func (z *Zone) setNetworks(all []Network) {
	for _, n := range z.networks {
		z.count(n.Name+"."+Domain, -1)
	}
	for _, n := range all {
		z.count(n.Name+"."+Domain, 1)
	}
	z.networks = all
}

func (z *Zone) setMachines(all []Machine) {
	for _, m := range z.machines {
		z.put(machineName(m.Name), func(n *name) { n.machines = without(n.machines, m.At.Addr()) })
	}
	clear(z.machines)
	for _, m := range all {
		z.machines[m.ID] = m
		z.put(machineName(m.Name), func(n *name) { n.machines = with(n.machines, m.At.Addr()) })
	}
	z.resetAsked()
}

func (z *Zone) setRecords(all []Record) {
	for full := range z.records {
		z.removeRecords(full)
	}
	z.addRecords(all)
}

func (z *Zone) removeRecords(full string) {
	if z.records[full] != nil {
		z.count(full, -1)
		delete(z.records, full)
	}
}

// addRecords adds the records of names that have none.
func (z *Zone) addRecords(records []Record) {
	for _, r := range records {
		if z.records[r.Name] == nil {
			z.count(r.Name, 1)
		}
		if !slices.Contains(z.records[r.Name], r) {
			z.records[r.Name] = append(z.records[r.Name], r)
		}
	}
}

func machineName(n string) string { return n + "." + machines + "." + Domain }

func HostName(n, network string) string { return n + "." + network + "." + Domain }

// splitHostName is the inverse of HostName.
func splitHostName(full string) (short, network string) {
	name := strings.TrimSuffix(full, "."+Domain)
	dot := strings.LastIndexByte(name, '.')
	return name[:max(dot, 0)], name[dot+1:]
}

// setHost makes a host known by its names, or unknown if it has none.
func (z *Zone) setHost(h Host) {
	if !h.Addr.Is4() { // no lease has such an address
		return
	}
	z.hostsChanged()
	z.newcomers.forget(h.Addr)
	old := z.hosts.get(h.Addr)
	if old.Name != "" {
		z.countOnDockerBridge(old, -1)
		for _, s := range old.ownNames() {
			z.put(HostName(s, old.Network), func(n *name) { n.hosts = without(n.hosts, h.Addr) })
		}
		for _, s := range old.sharedNames() {
			z.put(HostName(s, old.Network), func(n *name) { n.ready = without(n.ready, h.Addr) })
		}
		delete(z.hosts, h.Addr.As4())
	}
	if h.Name == "" {
		return
	}
	z.hosts.set(h)
	z.countOnDockerBridge(h, 1)
	for _, s := range h.ownNames() {
		z.put(HostName(s, h.Network), func(n *name) { n.hosts = with(n.hosts, h.Addr) })
	}
	for _, s := range h.sharedNames() {
		// Readiness is evaluated at each query; see Rank.
		z.put(HostName(s, h.Network), func(n *name) { n.ready = with(n.ready, h.Addr) })
	}
}

// put changes what a name stands for, and makes or deletes it.
func (z *Zone) put(full string, change func(*name)) {
	n := z.names.get(full)
	had := n.hasAddrs()
	change(&n)
	z.names.set(full, n)
	switch has := n.hasAddrs(); {
	case has && !had:
		z.count(parent(full), 1)
	case !has && had:
		z.count(parent(full), -1)
	}
}

// count notes that a name, and all above it, have something more or less below them.
func (z *Zone) count(full string, by int) {
	for ; full != "" && full != Domain; full = parent(full) {
		n := z.names.get(full)
		n.below += by
		z.names.set(full, n)
	}
}

// parent returns the name above; "" above the last.
func parent(full string) string {
	_, up, _ := strings.Cut(full, ".")
	return up
}

// with and without change a sorted list in place. Answers have copies.
func with(list []netip.Addr, a netip.Addr) []netip.Addr {
	i, there := slices.BinarySearchFunc(list, a, netip.Addr.Compare)
	if there {
		return list
	}
	return slices.Insert(list, i, a)
}

func without(list []netip.Addr, a netip.Addr) []netip.Addr {
	i, there := slices.BinarySearchFunc(list, a, netip.Addr.Compare)
	if !there {
		return list
	}
	return slices.Delete(list, i, i+1)
}

// Current reports whether the zone receives the cluster's changes.
func (z *Zone) Current() bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.current
}

// Host returns the host at an address; the zero Host if there is none.
func (z *Zone) Host(addr netip.Addr) Host {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.hosts.get(addr)
}
