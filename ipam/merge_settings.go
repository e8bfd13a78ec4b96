package ipam

// settings merges the DNS records and settings of the backup and the live state, each by its rule in settingKinds.
func (m *merger) settings() error {
	for i, s := range m.both() {
		for key := range s.settings.all() {
			alreadyMerged := i > 0 && m.backup.Setting(key) != ""
			if alreadyMerged || m.out.checkStoredSetting(key, "") != nil { // The key may refer to a removed node.
				continue
			}
			value := settingKindOf(key).restore(m, key)
			if value != "" && m.out.checkStoredSetting(key, value) == nil {
				m.out.settings.set(key, value)
			}
		}
	}
	return nil
}

// comesBack is the rule for a setting that a restore brings back if it was deleted after the backup.
func (m *merger) comesBack(key string) string { return m.latestSetting(key, m.live.Setting(key) == "") }

// staysDeleted is the rule for a setting whose deletion only an exact restore undoes.
func (m *merger) staysDeleted(key string) string { return m.latestSetting(key, false) }

// latestSetting returns the value that was set last. It returns the backup's value if undo is set, or if the restore is
// exact.
func (m *merger) latestSetting(key string, undo bool) string {
	o, b, l := object{kindSetting, key}, m.backup.Setting(key), m.live.Setting(key)
	unknownToBackup := b == "" && m.backup.tombstone(o) == (Revision{})
	if unknownToBackup && !m.exact {
		return m.liveSetting(key)
	}
	return m.pick(o, versions{inBackup: b != "", inLive: l != "", differ: b != l, undo: undo}).Setting(key)
}

// liveSetting returns the live state's value, and keeps that value's revision.
func (m *merger) liveSetting(key string) string {
	o := object{kindSetting, key}
	m.out.setRevision(o, m.live.revision(o))
	return m.live.Setting(key)
}

// recordAttribute is the rule for a setting that belongs to the DNS record with the given name. The record itself is
// merged already, because its key sorts first. The newer value wins, and a deleted record that the restore brings back
// has the value from the backup.
func (m *merger) recordAttribute(key, name string) string {
	if m.out.Setting(SettingName+name) == "" {
		return ""
	}
	b, l := m.backup.Setting(key), m.live.Setting(key)
	v := versions{inBackup: b != "", inLive: l != "", differ: b != l, undo: m.live.Setting(SettingName+name) == ""}
	return m.pick(object{kindSetting, key}, v).Setting(key)
}

// encrypt is the rule for SettingEncrypt. A backup from before EncryptLevel does not remove the value that the upgrade
// has stored.
func (m *merger) encrypt(key string) string {
	if m.backup.Setting(key) == "" && needsSetEncrypt(m.live.Setting(key)) {
		return m.liveSetting(key)
	}
	return m.comesBack(key)
}

// relay is the rule for SettingRelay. The live state's relay is preferred, because the leader chooses the relay
// automatically.
func (m *merger) relay(key string) string {
	if live := m.live.Setting(key); live != "" && m.out.checkRelay(key, live) == nil {
		return live
	}
	return m.backup.Setting(key)
}
