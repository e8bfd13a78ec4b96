package ipam

import (
	"fmt"
	"strings"
)

// OverrideLevel is the Level that introduced SetOverride.
const OverrideLevel = 6

// SettingOverride is the prefix of the setting override/NAME, whose value is "true" if the DNS record name/NAME is an
// override. Set refuses these keys.
const SettingOverride = "override/"

// SetOverride creates or replaces a DNS record, as Set does for a key with SettingName, and marks the record as an
// override: DNS also answers Name without the cluster's domain, in place of the public record. A later Set of the same
// record removes the mark.
type SetOverride struct{ Name, Value string }

// Overrides reports whether the DNS record with this name was set by SetOverride.
func (s *State) Overrides(name string) bool { return s.Setting(SettingOverride+name) != "" }

func (c SetOverride) validate() error {
	if len(SettingOverride+c.Name) > maxObjectID {
		return fmt.Errorf("name %.64q is too long", c.Name)
	}
	if c.Value == "" {
		return fmt.Errorf("record %q has no value", c.Name)
	}
	return checkRecord(c.Name, c.Value)
}

func (c SetOverride) record() Set { return Set{Key: SettingName + c.Name, Value: c.Value} }

func (c SetOverride) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: asInvalid(err)}
	}
	t.putSetting(SettingName+c.Name, c.Value)
	t.putSetting(SettingOverride+c.Name, "true")
	t.dropOrphanedPin(c.Name)
	return Result{}
}

func (c SetOverride) growth(s *State) []growth { return c.record().growth(s) }

// checkOverrideSetting verifies that an override's mark belongs to a record. An empty value is always valid.
func (t *tables) checkOverrideSetting(key, value string) error {
	if value == "" {
		return nil
	}
	name := strings.TrimPrefix(key, SettingOverride)
	if _, exists := t.settings.get(SettingName + name); !exists {
		return fmt.Errorf("override %q has no record", name)
	}
	if value != "true" || t.cluster.Level < OverrideLevel {
		return fmt.Errorf("override %q is %q at level %d", name, value, t.cluster.Level)
	}
	return nil
}

// override decides whether a record is an override after a restore.
func (m *merger) override(key string) string { return m.recordAttribute(key, settingSubject(key)) }
