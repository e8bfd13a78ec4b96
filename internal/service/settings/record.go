package settings

import (
	"context"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// recordSettings returns a setting for each DNS record.
func recordSettings(s *ipam.State) (out []api.Setting) {
	for name, value := range s.Names() {
		out = append(out, api.Setting{Key: api.SettingName + name, Value: value, Override: s.Overrides(name)})
	}
	return out
}

// setRecord creates or replaces a DNS record, or removes the record if value is empty. A name outside the cluster becomes
// an override.
func setRecord(ctx context.Context, n Cluster, typed, value string) error {
	name, err := zone.ParseRecordName(typed)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	records, err := zone.ParseRecord(name, strings.Fields(value))
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	plain := ipam.Set{Key: ipam.SettingName + name, Value: value}
	if len(records) == 0 {
		return n.Propose(ctx, plain)
	}
	override := ipam.SetOverride{Name: name, Value: value}
	var isPublic bool
	n.View(func(s *ipam.State) {
		isPublic = zone.IsPublic(s, typed)
		// A record that points to itself exempts its name from a wildcard.
		if isPublic && records[0].Target != "" && records[0].Value() != name {
			override.Value = zone.QualifyTarget(s, records[0].Value())
		}
	})
	switch {
	case zone.IsWildcard(name) && !isPublic:
		return api.Errorf(api.CodeInvalid, "the wildcard %s would cover the cluster's names, because names that end with .%s belong to the cluster", name, zone.LastLabel(name)).
			WithHint("use a domain whose last label is neither `node` nor a network of `stellar network ls`")
	case !isPublic:
		return n.Propose(ctx, plain)
	}
	return n.Propose(ctx, override)
}
