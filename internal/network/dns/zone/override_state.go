package zone

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// This file answers questions about overrides from the replicated state, for the agent's commands and diagnosis.

// IsPublic reports whether a typed name lies outside the cluster, so that a record with this name is an override.
func IsPublic(s *ipam.State, typed string) bool {
	_, namesNetwork := s.Network(LastLabel(canonicalName(typed)))
	return MayBePublic(typed) && !namesNetwork
}

// QualifyTarget returns the fully qualified name of an override's target, without the last dot. An override has clients
// in many networks, and a short name would mean another container in each of them.
//
// A name without a network means the one network in which a running container has that name. Among several such networks,
// only those count that WireGuard clients reach. If that selects no single network, the name is returned unchanged, as is
// a name outside the cluster and the short name of another record. A record that is no override exists only under the
// cluster's domain, so its name gets that domain even if it looks like a public name.
func QualifyTarget(s *ipam.State, typed string) string {
	name := canonicalName(typed)
	short := strings.TrimSuffix(name, ".")
	isPlainRecord := s.Setting(ipam.SettingName+short) != "" && !s.Overrides(short)
	if InZone(name) || IsPublic(s, name) && !isPlainRecord {
		return typed
	}
	if strings.Contains(short, ".") {
		return strings.TrimSuffix(name+Domain, ".")
	}
	networks := networksWith(s, short)
	if len(networks) > 1 {
		networks = slices.DeleteFunc(networks, func(network string) bool { return !isReachedFromDefault(s, network) })
	}
	if len(networks) != 1 || s.Setting(ipam.SettingName+short) != "" {
		return typed
	}
	return strings.TrimSuffix(HostName(short, networks[0]), ".")
}

// networksWith returns the networks in which a running container or an external service has a short name.
func networksWith(s *ipam.State, short string) (networks []string) {
	for _, h := range InventoryOf(s, "", nil).hosts {
		if h.IsCalled(short) && !slices.Contains(networks, h.Network) {
			networks = append(networks, h.Network)
		}
	}
	return networks
}

func isReachedFromDefault(s *ipam.State, network string) bool {
	for g := range s.Grants() {
		if g.From == ipam.DefaultNetwork && g.To == network {
			return true
		}
	}
	return network == ipam.DefaultNetwork
}

// OverrideTarget returns the first address or the target of the override that covers a typed name. It follows a target
// that another override covers. If no override covers the name, it returns the name unchanged.
//
// If the name of a pinned target could lead elsewhere, the result is the address of one of the pinned owner's containers.
// While none of them runs, the result is the override's own name.
func OverrideTarget(s *ipam.State, typed string) string {
	recordsAt := func(full string) []Record { return RecordsNamed(s, strings.TrimSuffix(full, "."+Domain)) }
	for range maxAliases {
		records := matchOverride(canonicalName(typed), recordsAt)
		if records == nil || !IsPublic(s, typed) {
			break
		}
		if records[0].isPinned() {
			return cmp.Or(pinnedDestination(s, records[0]), typed)
		}
		typed = records[0].Value()
	}
	return typed
}

// pinnedDestination returns a name or an address that leads every client to the owner of a pinned record, or "".
func pinnedDestination(s *ipam.State, r Record) string {
	target := TargetsOf(s, nil).Find(r.Value())
	if target == nil || r.PinVoid {
		return ""
	}
	owners, pin := OwnersOf(s), s.RecordPin(r.PublicName()).Owner
	all := slices.Concat(target.Running, target.Stopped)
	isOnlyOwner := len(owners.HostsOf(pin, all)) == len(all)
	if isOnlyOwner && pin.Namespace == ipam.DefaultNamespace {
		return r.Value()
	}
	if running := owners.HostsOf(pin, target.Running); running != nil {
		return running[0].Addr.String()
	}
	return ""
}
