package ipam

import "testing"

func TestSetEncrypt(t *testing.T) {
	t.Parallel()
	refused(t, New(), ErrNotInitialized, SetEncrypt{Value: EncryptAuto})
	s := cluster(t, 2)
	leadersDefault := SetEncrypt{Value: EncryptAuto, IfUnset: true}
	ok(t, s, leadersDefault)
	equal(t, "the default", s.Setting(SettingEncrypt), EncryptAuto)
	c, _ := s.Cluster()
	equal(t, "level", c.Level, EncryptLevel)

	for _, choice := range []Command{SetEncrypt{Value: EncryptRemote}, Set{SettingEncrypt, EncryptAlways}} {
		ok(t, s, choice)
		unchanged(t, s, leadersDefault)
		equal(t, "the snapshot's value", restoredFrom(t, s).Setting(SettingEncrypt), s.Setting(SettingEncrypt))
	}
	// Set does not raise the level, so it must not store what an older member cannot read.
	for _, command := range []Command{SetEncrypt{}, SetEncrypt{Value: EncryptAlways}, Set{SettingEncrypt, EncryptAuto}, Set{SettingEncrypt, EncryptRemote}} {
		refused(t, s, ErrInvalid, command)
	}
}

// A backup from before the upgrade has no value, and must not bring back plain paths.
func TestEncryptAfterRestoreOfOlderBackup(t *testing.T) {
	t.Parallel()
	for _, value := range []string{EncryptAuto, EncryptRemote} {
		live := cluster(t, 2)
		backup := restoredFrom(t, live)
		ok(t, live, SetEncrypt{Value: value})
		for name, restore := range map[string]func(*State, uint32) (*State, error){"merged": backup.ForRestore, "exact": backup.ForExactRestore} {
			merged, err := restore(live, 1)
			if err != nil {
				t.Fatal(err)
			}
			equal(t, name, merged.Setting(SettingEncrypt), value)
		}
	}
}
