package zone

import (
	"net/netip"
	"strings"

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
	Name             string // without the network and the domain
	Running, Stopped []Host
	// RecordKeys are the names of the records that the target may stand for as well.
	RecordKeys []string
	network    string
}

// Targets returns the Target of each value of a record that can have an owner. The result keeps no reference to s.
func Targets(s *ipam.State, values ...string) map[string]*Target {
	hasNetwork := func(name string) bool { _, exists := s.Network(name); return exists }
	byValue, byName := map[string]*Target{}, map[string][]*Target{}
	for _, value := range values {
		target, isName := parseTargetValue(value)
		name, ok := parseTarget(target, hasNetwork)
		if !isName || !ok || byValue[value] != nil {
			continue
		}
		t := &Target{Name: name.short, network: name.network}
		for _, key := range []string{name.short, name.short + "." + name.network} {
			if s.Setting(ipam.SettingName+key) != "" {
				t.RecordKeys = append(t.RecordKeys, key)
			}
		}
		byValue[value], byName[t.Name] = t, append(byName[t.Name], t)
	}
	if len(byValue) == 0 {
		return nil
	}
	for sub := range s.Subnets() {
		if node, _ := s.Node(sub.Node); node.Removed {
			continue
		}
		for l := range s.Leases(sub.SubnetKey) {
			h, _ := NewHost(l, s.Service(l), s.LeaseNames(l))
			for _, name := range addNames(h.ownNames(), h.sharedNames()) {
				for _, t := range byName[name] {
					t.add(h, l.State)
				}
			}
		}
	}
	return byValue
}

func (t *Target) add(h Host, state ipam.LeaseState) {
	switch {
	case t.network != "" && t.network != h.Network, state == ipam.Cooling:
	case state == ipam.Attached:
		t.Running = append(t.Running, h)
	default:
		t.Stopped = append(t.Stopped, h)
	}
}

// RecordTargets returns the Target of each record of the state that can have an owner, by the record's name.
func RecordTargets(s *ipam.State) map[string]*Target {
	var values []string
	for _, value := range s.Names() {
		values = append(values, value)
	}
	byValue, byRecord := Targets(s, values...), map[string]*Target{}
	for name, value := range s.Names() {
		if t := byValue[value]; t != nil {
			byRecord[name] = t
		}
	}
	return byRecord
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
