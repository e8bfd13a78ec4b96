package ipam

import (
	"slices"
	"strings"
	"testing"
)

const photos = "photos.example.com"

// photosRecord is the value of the record photos, and whether that record is an override.
type photosRecord struct {
	Value    string
	Override bool
}

func photosOf(s *State) photosRecord {
	return photosRecord{s.Setting(SettingName + photos), s.Overrides(photos)}
}

func TestSetOverride(t *testing.T) {
	t.Parallel()
	refused(t, New(), ErrNotInitialized, SetOverride{photos, "192.0.2.7"})
	s := cluster(t, 2)
	ok(t, s, Set{SettingName + photos, "192.0.2.7"})
	equal(t, "a record as a release sets it", photosOf(s), photosRecord{"192.0.2.7", false})

	ok(t, s, SetOverride{photos, "192.0.2.7"})
	unchanged(t, s, SetOverride{photos, "192.0.2.7"})
	equal(t, "an override", photosOf(restoredFrom(t, s)), photosRecord{"192.0.2.7", true})
	for _, wrong := range []Command{
		SetOverride{photos, ""}, SetOverride{"", "192.0.2.7"}, SetOverride{"a b", "192.0.2.7"},
		SetOverride{strings.Repeat("a", maxHostname), "192.0.2.7"}, Set{SettingOverride + photos, ""},
	} {
		refused(t, s, ErrInvalid, wrong)
	}

	ok(t, s, Set{SettingName + photos, "192.0.2.8"})
	equal(t, "a replaced override", photosOf(s), photosRecord{"192.0.2.8", false})
	ok(t, s, SetOverride{photos, "192.0.2.7"}, Set{Key: SettingName + photos})
	equal(t, "a removed override", photosOf(restoredFrom(t, s)), photosRecord{})
}

func TestOverrideAfterRestore(t *testing.T) {
	t.Parallel()
	plain, override := Set{SettingName + photos, "192.0.2.7"}, SetOverride{photos, "192.0.2.8"}
	remove := Set{Key: SettingName + photos}
	isPlain, isOverride := photosRecord{"192.0.2.7", false}, photosRecord{"192.0.2.8", true}
	for _, tt := range []struct {
		name         string
		saved, later Command
		want         photosRecord
	}{
		{"unchanged", override, override, isOverride},
		{"added", remove, override, isOverride},
		{"marked", plain, override, isOverride},
		{"unmarked", override, plain, isPlain},
		{"removed", override, remove, isOverride},
	} {
		t.Run(tt.name, func(t *testing.T) {
			live := cluster(t, 2)
			ok(t, live, SetOverride{"other.example.com", "192.0.2.1"})
			force(t, live, tt.saved)
			backup := restoredFrom(t, live)
			force(t, live, tt.later)
			restored := func(s *State, err error) photosRecord {
				if err != nil {
					t.Fatal(err)
				}
				return photosOf(restoredFrom(t, s))
			}
			equal(t, "beside the live state", restored(backup.ForRestore(live, 1)), tt.want)
			equal(t, "exactly", restored(backup.ForExactRestore(live, 1)), photosOf(backup))
			equal(t, "alone", restored(backup.ForRestore(nil, 1)), photosOf(backup))
		})
	}
}

func TestOverrideInDifferences(t *testing.T) {
	t.Parallel()
	live := cluster(t, 2)
	ok(t, live, restrictCmd(25, deskList), Set{SettingName + photos, "192.0.2.7"})
	backup := restoredFrom(t, live)
	ok(t, live, SetOverride{photos, "192.0.2.7"})
	s, err := backup.ForRestore(live, 1)
	if err != nil {
		t.Fatal(err)
	}
	got := Differences(backup, live, s)
	namesRecord := func(d Difference) bool { return d.Kind == "record" && d.Name == photos }
	if len(got) != 1 || !slices.ContainsFunc(got, namesRecord) {
		t.Errorf("got the differences %+v, want one for the record", got)
	}
}
