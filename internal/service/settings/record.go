package settings

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// recordSettings returns a setting for each DNS record.
func recordSettings(s *ipam.State) (out []api.Setting) {
	for name, value := range s.Names() {
		record := api.Setting{Key: api.SettingName + name, Value: value, Override: s.Overrides(name)}
		if pin := s.RecordPin(name); !pin.Void {
			record.Owner = pin.Owner
		}
		out = append(out, record)
	}
	return out
}

// recordRequest is a valid request of `stellar dns set` or `stellar dns rm`.
type recordRequest struct {
	typed, name string
	value       string // empty to remove the record
	target      string // the value in its canonical form, if it is a name
	selector    string // the value of --pin
	peers       monitor.Snapshot
}

// setRecord creates or replaces a DNS record, or removes the record if the value is empty. A name outside the cluster
// becomes an override.
func (a Backend) setRecord(ctx context.Context, n Cluster, typed string, change api.Setting) error {
	name, err := zone.ParseRecordName(typed)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	values := strings.Fields(change.Value)
	records, err := zone.ParseRecord(name, values)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	r := recordRequest{typed: typed, name: name, value: strings.Join(values, " "), selector: change.Pin, peers: a.Peers()}
	if len(records) == 0 {
		return n.Propose(ctx, ipam.Set{Key: ipam.SettingName + name})
	}
	if records[0].Target != "" {
		r.target = records[0].Value()
		if err := a.CatchUp(ctx); err != nil { // An outdated replica could hide a namesake of the target.
			return err
		}
	}
	var commands []ipam.Command
	n.View(func(s *ipam.State) { commands, err = r.commands(s) })
	if err != nil {
		return err
	}
	return n.Propose(ctx, commands[0], commands[1:]...)
}

// commands returns the commands that set the record and pin it.
func (r recordRequest) commands(s *ipam.State) ([]ipam.Command, error) {
	var set ipam.Command = ipam.Set{Key: ipam.SettingName + r.name, Value: r.value}
	if zone.IsPublic(s, r.typed) {
		r.value = r.overrideValue(s)
		set = ipam.SetOverride{Name: r.name, Value: r.value}
	} else if zone.IsWildcard(r.name) {
		const covers = "the wildcard %s would cover the cluster's names, because names that end with .%s belong to the cluster"
		return nil, api.Errorf(api.CodeInvalid, covers, r.name, zone.LastLabel(r.name)).
			WithHint("use a domain whose last label is neither `node` nor a network of `stellar network ls`")
	}
	owner, err := r.chooseOwner(s)
	// While a member is too old, the leader pins the record later. An explicit choice must fail instead, and Raft's
	// refusal names that member.
	mustWait := r.selector == "" && !s.MembersHaveLevel(ipam.RecordPinLevel)
	if owner == (ipam.NameOwner{}) || mustWait {
		return []ipam.Command{set}, err
	}
	pin := ipam.PinRecord{Name: r.name, Target: r.value, To: owner, Chosen: true}
	if owner.External {
		// The service's node may be about to void an equal pin of a removed service. Removing the record in the same entry
		// gives the pin a new revision.
		return []ipam.Command{ipam.Set{Key: ipam.SettingName + r.name}, set, pin}, nil
	}
	return []ipam.Command{set, pin}, nil
}

// overrideValue returns the value that an override stores, in which a target has its network.
func (r recordRequest) overrideValue(s *ipam.State) string {
	if r.target == "" || r.target == r.name { // A record that points to itself exempts its name from a wildcard.
		return r.value
	}
	value, stored := zone.QualifyTarget(s, r.target), s.Setting(ipam.SettingName+r.name)
	// A script may repeat the command while the target is stopped, so that its network is not known.
	repeatsPinned := s.RecordPin(r.name).Owner.Node != "" && zone.InZone(stored+".") && strings.HasPrefix(stored, value+".")
	if repeatsPinned && !strings.Contains(value, ".") {
		return stored
	}
	return value
}

// chooseOwner returns the owner to which the record is to be pinned. The zero owner leaves the pin as it is: that is so
// if the pinned owner does not run, and the target does not have exactly one running owner.
func (r recordRequest) chooseOwner(s *ipam.State) (owner ipam.NameOwner, err error) {
	target := zone.TargetsOf(s, r.peers).Find(r.value)
	if target == nil {
		if r.selector != "" {
			err = api.Errorf(api.CodeInvalid, "--pin needs the name of a container or a service as the target, not %s", input.Quote(r.value))
		}
		return owner, err
	}
	var pinned ipam.NameOwner
	if pin := s.RecordPin(r.name); !pin.Void && s.Setting(ipam.SettingName+r.name) == r.value {
		pinned = pin.Owner
	}
	owners := zone.OwnersOf(s)
	if r.selector != "" {
		return r.selectOwner(owners, target, pinned)
	}
	if owners.HostsOf(pinned, target.Running) != nil {
		return pinned, nil
	}
	if running := owners.Select(target.Running, ""); len(running) == 1 {
		owner = running[0].NameOwner
	}
	return owner, nil
}

// selectOwner returns the owner that --pin stands for. A running owner comes first, then the pinned one, then a stopped one.
func (r recordRequest) selectOwner(owners zone.Owners, target *zone.Target, pinned ipam.NameOwner) (ipam.NameOwner, error) {
	selected := owners.Select(target.Running, r.selector)
	if len(selected) == 0 && zone.SelectorNames(r.selector, pinned) {
		return pinned, nil
	}
	if len(selected) == 0 {
		selected = owners.Select(target.Stopped, r.selector)
	}
	flag := "--pin " + input.Quote(r.selector)
	switch len(selected) {
	case 0:
		fix := "start that target first"
		if others := owners.Select(slices.Concat(target.Running, target.Stopped), ""); others != nil {
			fix += "; or " + zone.SelectorHint(others)
		}
		return ipam.NameOwner{}, api.Errorf(api.CodeNotFound, "%s matches no target called %s", flag, target.Name).WithHint(fix)
	case 1:
		return selected[0].NameOwner, nil
	}
	return ipam.NameOwner{}, api.Errorf(api.CodeConflict, "%s matches %d unrelated targets called %s", flag, len(selected), target.Name).
		WithHint(zone.SelectorHint(selected))
}
