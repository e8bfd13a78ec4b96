package zone

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/ipam"
)

// wildcardPrefix begins the name of a record that matches every name below the rest of its name.
const wildcardPrefix = "*."

// Record is a name that somebody has set: an address, or another name.
type Record struct {
	Name   string     `json:"name"` // in full, lower case, with the last dot
	Addr   netip.Addr `json:"addr,omitzero"`
	Target string     `json:"target,omitempty"` // of a CNAME, with the last dot
	// Override is true if the record also answers for Name without Domain; see override.go. Servers of earlier releases
	// ignore the field.
	Override bool `json:"override,omitempty"`
	// Pin is the only owner to which Target may lead, and is zero for a record without a pin; see record_pin.go. Its node's
	// name is in lower case, as in Machine. With PinVoid, the record has no address.
	Pin     ipam.NameOwner `json:"pin,omitzero"`
	PinVoid bool           `json:"pinVoid,omitempty"`
}

// PublicName returns the record's name without Domain and without the last dot.
func (r Record) PublicName() string { return strings.TrimSuffix(r.Name, "."+Domain) }

// IsWildcard reports whether a record's name, with or without Domain, is a wildcard.
func IsWildcard(name string) bool { return strings.HasPrefix(name, wildcardPrefix) }

// RecordsOf returns the names that somebody has set. What is wrong in one is left out.
func RecordsOf(s *ipam.State) []Record {
	out := []Record{} // none is an answer, too
	for name := range s.Names() {
		out = append(out, RecordsNamed(s, name)...)
	}
	return out
}

// RecordsNamed returns the records that the state has under one name. An invalid value gives no records.
func RecordsNamed(s *ipam.State, name string) []Record {
	records, _ := ParseRecord(name, strings.Fields(s.Setting(ipam.SettingName+name)))
	pin := s.RecordPin(name)
	pin.Owner.Node = strings.ToLower(pin.Owner.Node)
	for i := range records {
		records[i].Override, records[i].Pin, records[i].PinVoid = s.Overrides(name), pin.Owner, pin.Void
	}
	return records
}

// RecordOfSetting returns the name of the record to which a setting belongs. It returns false for any other setting.
func RecordOfSetting(key string) (name string, ok bool) {
	for _, prefix := range [...]string{ipam.SettingName, ipam.SettingOverride, ipam.SettingRecordPin} {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			return name, true
		}
	}
	return "", false
}

// ParseName reads a name that somebody sets, in full or without the domain. It returns it as the
// state has it: lower case, without the domain.
func ParseName(typed string) (string, error) {
	name := strings.TrimSuffix(canonicalName(typed), "."+Domain)
	name = strings.TrimSuffix(name, ".")
	if !ValidName(name) {
		return "", cmp.Or(checkLength(name), fmt.Errorf("invalid DNS name: use labels of a-z, 0-9, - and _, separated by dots, not %s", input.Quote(typed)))
	}
	return name, nil
}

// checkLength returns an error that names the limit if a name or one of its labels is too long for ValidName.
func checkLength(name string) error {
	if len(name) > maxShortName {
		return fmt.Errorf("the DNS name is too long: %d characters (maximum %d)", len(name), maxShortName)
	}
	for label := range strings.SplitSeq(name, ".") {
		if len(label) > maxLabel {
			return fmt.Errorf("a label of the DNS name is too long: %d characters (maximum %d)", len(label), maxLabel)
		}
	}
	return nil
}

// canonicalName returns a typed name in lower case, with the last dot.
func canonicalName(typed string) string {
	return strings.TrimSuffix(strings.ToLower(strings.TrimSpace(typed)), ".") + "."
}

// ParseRecordName is like ParseName, but also accepts a wildcard such as *.home.example.com.
func ParseRecordName(typed string) (string, error) {
	if !strings.Contains(typed, "*") {
		return ParseName(typed)
	}
	name := strings.TrimSuffix(canonicalName(typed), ".")
	domain, isWildcard := strings.CutPrefix(name, wildcardPrefix)
	switch {
	case !isWildcard || !ValidName(domain):
		return "", cmp.Or(checkLength(domain), fmt.Errorf("invalid wildcard: write * as the first label, as in *.home.example.com, not %s", input.Quote(typed)))
	case !strings.Contains(domain, "."):
		return "", fmt.Errorf("the wildcard would cover a top-level domain: use your own domain, as in *.home.example.com, not %s", input.Quote(typed))
	case InZone(domain + "."):
		return "", fmt.Errorf("the wildcard would cover the cluster's names: use your own domain, as in *.home.example.com, not %s", input.Quote(typed))
	}
	return name, nil
}

// ParseRecord reads what a name stands for: addresses, or one other name.
func ParseRecord(name string, values []string) ([]Record, error) {
	name, err := ParseRecordName(name)
	if err != nil {
		return nil, err
	}
	var out []Record
	for _, v := range values {
		r := Record{Name: name + "." + Domain}
		if a, err := netip.ParseAddr(v); err == nil && a.Zone() == "" {
			r.Addr = a.Unmap()
		} else {
			target, isName := parseTargetValue(v)
			if !isName || len(values) != 1 {
				return nil, refuseValue(strings.TrimSuffix(target, "."))
			}
			r.Target = target
		}
		if r.Target == r.Name {
			return nil, fmt.Errorf("%s cannot point to itself", name)
		}
		out = append(out, r)
	}
	return out, nil
}

// parseTargetValue returns a record's value in lower case and with the last dot, and reports whether it is one name.
func parseTargetValue(value string) (target string, isName bool) {
	name := strings.TrimSuffix(strings.ToLower(value), ".")
	return name + ".", ValidName(name) && strings.Trim(name, "0123456789.") != ""
}

// refuseValue returns the error for a record's value that is neither an address nor its only target.
func refuseValue(value string) error {
	isList := strings.ContainsAny(value, ", ")
	if err := checkLength(value); err != nil && !isList {
		return err
	}
	return fmt.Errorf("invalid value: type IP addresses separated by spaces, or one target name, not %s", input.Quote(value))
}
