package zone

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// targetName is a record's target that may be the name of containers.
type targetName struct {
	short   string // without the network and the domain
	network string // empty if each client searches its own networks
	nearest bool   // the record selects the nearest replicas
}

// parseTarget splits a record's target, which is in lower case and ends with a dot. It returns false for a target that
// cannot have an owner: a public name, the name of a node or of the client's host, and a name that is made of an address.
func parseTarget(target string, hasNetwork func(string) bool) (t targetName, ok bool) {
	t.short = strings.TrimSuffix(strings.TrimSuffix(target, "."+Domain), ".")
	last := LastLabel(t.short)
	if short, found := strings.CutSuffix(t.short, "."+last); found && hasNetwork(last) {
		t.short, t.network = short, last
	}
	t.short, t.nearest = strings.CutPrefix(t.short, nearestLabel+".")
	isPublic := t.network == "" && strings.Contains(t.short, ".") && !InZone(target)
	isMachine := target == OwnHostName || last == machines && t.short != machines
	_, isAddr := parseAddrLabel(t.short)
	return t, !isPublic && !isMachine && !isAddr
}

// Target holds the containers and external services that have the name to which a record points.
type Target struct {
	Name string // without the network and the domain
	// A container on a dead machine counts as stopped, unless no other container with the name runs.
	Running, Stopped []Host
	// RecordKeys are the names of the records that the target may stand for as well.
	RecordKeys []string
}

// Targets finds the targets of records in a state.
type Targets struct {
	state            *ipam.State
	peers            monitor.Snapshot
	running, stopped map[string][]*Host // by each short name; nil until a value needs them
}

// TargetsOf returns the Targets of a state. peers tells which machines are dead, and may be nil. The result refers
// to s, and is not safe for concurrent use.
func TargetsOf(s *ipam.State, peers monitor.Snapshot) *Targets {
	return &Targets{state: s, peers: peers}
}

// IsDead reports whether a host is on a dead machine.
func (x *Targets) IsDead(h Host) bool { return x.peers.Of(h.Node).State == monitor.Dead }

// Find returns the Target of a record's value, or nil if the value cannot have an owner.
func (x *Targets) Find(value string) *Target {
	target, isName := parseTargetValue(value)
	name, ok := parseTarget(target, func(network string) bool {
		_, exists := x.state.Network(network)
		return exists
	})
	if !isName || !ok {
		return nil
	}
	if x.running == nil {
		in := InventoryOf(x.state, "", nil)
		x.running, x.stopped = hostsByName(in.hosts), hostsByName(in.unattached)
	}
	t := &Target{Name: name.short, Running: name.hostsIn(x.running), Stopped: name.hostsIn(x.stopped)}
	if alive := slices.DeleteFunc(slices.Clone(t.Running), x.IsDead); len(alive) > 0 {
		dead := slices.DeleteFunc(t.Running, func(h Host) bool { return !x.IsDead(h) })
		t.Running, t.Stopped = alive, append(t.Stopped, dead...)
	}
	isUnset := func(key string) bool { return x.state.Setting(ipam.SettingName+key) == "" }
	t.RecordKeys = slices.DeleteFunc([]string{name.short, name.short + "." + name.network}, isUnset)
	return t
}

func hostsByName(hosts []Host) map[string][]*Host {
	index := map[string][]*Host{}
	for i := range hosts {
		for _, name := range addNames(hosts[i].ownNames(), hosts[i].sharedNames()) {
			index[name] = append(index[name], &hosts[i])
		}
	}
	return index
}

// hostsIn returns the hosts of an index that have the name.
func (t targetName) hostsIn(index map[string][]*Host) (hosts []Host) {
	for _, h := range index[t.short] {
		if t.network == "" || t.network == h.Network {
			hosts = append(hosts, *h)
		}
	}
	return hosts
}

// AmbiguousIn returns a network in which running containers have the target's name without being meant to share it, or "".
func (t *Target) AmbiguousIn(owners Owners) (network string) {
	byNetwork := map[string][]Host{}
	for _, h := range t.Running {
		byNetwork[h.Network] = append(byNetwork[h.Network], h)
	}
	for _, network := range slices.Sorted(maps.Keys(byNetwork)) {
		if owners.MeaningAmong(byNetwork[network], t.Name, "").Reason == ReasonAmbiguous {
			return network
		}
	}
	return ""
}

// HostsOf returns those of the hosts that belong to an owner.
func (o Owners) HostsOf(owner ipam.NameOwner, hosts []Host) (own []Host) {
	for i := range hosts {
		if o.Includes(owner, &hosts[i]) {
			own = append(own, hosts[i])
		}
	}
	return own
}

// parseAddrLabel is the inverse of AddrLabel.
func parseAddrLabel(label string) (netip.Addr, bool) {
	if strings.Count(label, "-") != 3 {
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(strings.ReplaceAll(label, "-", "."))
	return a, err == nil
}
