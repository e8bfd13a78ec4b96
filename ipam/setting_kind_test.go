package ipam

import (
	"slices"
	"testing"
)

// TestSettingKinds checks that each setting has its rules, and that no row hides another.
func TestSettingKinds(t *testing.T) {
	t.Parallel()
	var bySet []string
	for i, kind := range settingKinds {
		if kind.checkStored == nil || kind.restore == nil {
			t.Errorf("%s needs a check and a rule for restores", kind.key)
		}
		for j, other := range settingKinds {
			if i != j && other.matches(kind.key) {
				t.Errorf("the row %s matches the keys of the row %s", other.key, kind.key)
			}
		}
		if kind.checkSet != nil {
			bySet = append(bySet, kind.key)
		}
	}
	// An older node would refuse a Set for any other key, and its state would diverge.
	if want := []string{"name/", "encrypt", "relay", "router/"}; !slices.Equal(bySet, want) {
		t.Errorf("Set accepts %v, want %v", bySet, want)
	}
}

func TestUnknownSetting(t *testing.T) {
	t.Parallel()
	s := New()
	for _, key := range []string{"", "name", "encrypted", "encrypt/", "ipv6-", "ports/80"} {
		if s.checkSetting(key, "") == nil || s.checkStoredSetting(key, "") == nil {
			t.Errorf("the key %q is accepted", key)
		}
	}
}
