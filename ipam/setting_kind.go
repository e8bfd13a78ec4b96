package ipam

import (
	"fmt"
	"strings"
)

// settingKind holds the rules of one setting, or of all settings with one prefix.
//
// The rules are part of the replicated state machine. Every node must accept and refuse the same commands, so a change
// of checkSet needs a new command or field, and a new level.
type settingKind struct {
	// key is the setting's key, or its prefix if it ends in a slash.
	key string
	// checkSet validates what the command Set writes. If it is nil, only other commands write the setting.
	checkSet func(t *tables, key, value string) error
	// checkStored validates a stored value. If the value is empty, it checks only the key.
	checkStored func(t *tables, key, value string) error
	// restore returns the value after a backup was restored, and records the value's revision. A setting that opens
	// ports, redirects traffic or changes who votes must use staysDeleted, or a rule that is as strict.
	restore func(m *merger, key string) (value string)
	// describe returns the setting's row in Differences. If it is nil, the setting has no row of its own.
	describe func(s *State, key, value string) (label, string)
}

// settingKinds lists all settings. A state with any other key is invalid.
var settingKinds = [...]settingKind{
	{
		key: SettingName, checkSet: (*tables).checkRecordSetting, checkStored: (*tables).checkRecordSetting,
		restore: (*merger).comesBack, describe: describeRecord,
	},
	{key: SettingOverride, checkStored: (*tables).checkOverrideSetting, restore: (*merger).override},
	{key: SettingRecordPin, checkStored: (*tables).checkRecordPinSetting, restore: (*merger).recordPin},
	{
		key: SettingEncrypt, checkSet: (*tables).checkSetEncrypt, checkStored: (*tables).checkStoredEncrypt,
		restore: (*merger).encrypt, describe: describeByKey,
	},
	{key: SettingRelay, checkSet: (*tables).checkRelay, checkStored: (*tables).checkRelay, restore: (*merger).relay},
	{
		key: SettingRouter, checkSet: (*tables).checkRouterSetting, checkStored: (*tables).checkRouterSetting,
		restore: (*merger).comesBack, describe: describeOfNode("router"),
	},
	{key: settingIPv6, checkStored: (*tables).checkIPv6Setting, restore: (*merger).staysDeleted, describe: describeByKey},
	{key: settingIPv6Prefix, checkStored: (*tables).checkIPv6Setting, restore: (*merger).comesBack, describe: describeByKey},
	{key: settingVoterTarget, checkStored: (*tables).checkVoterSetting, restore: (*merger).staysDeleted, describe: describeByKey},
	{key: settingDemoted, checkStored: (*tables).checkVoterSetting, restore: (*merger).staysDeleted, describe: describeOfNode("demotion")},
	{key: settingDocker, checkStored: (*tables).checkDockerSetting, restore: (*merger).comesBack, describe: describeNetworkFlag("--docker")},
	{key: settingDiscovery, checkStored: (*tables).checkDiscoverySetting, restore: (*merger).discovery, describe: describeNetworkFlag("--discovery")},
	{key: settingExit, checkStored: (*tables).checkExitSetting, restore: (*merger).staysDeleted, describe: describeExit},
	{key: settingPort, checkStored: (*tables).checkPortSetting, restore: (*merger).staysDeleted, describe: describePortForward},
	{key: settingPortAllowFrom, checkStored: (*tables).checkPortAllowFromSetting, restore: (*merger).staysDeleted},
	{key: settingPortPin, checkStored: (*tables).checkPortPinSetting, restore: (*merger).staysDeleted},
}

// matches reports whether the kind has the rules for key.
func (k settingKind) matches(key string) bool {
	if strings.HasSuffix(k.key, "/") {
		return strings.HasPrefix(key, k.key)
	}
	return key == k.key
}

// settingKindOf returns the rules for key. For an unknown key, it returns the zero value.
func settingKindOf(key string) settingKind {
	for _, kind := range &settingKinds {
		if kind.matches(key) {
			return kind
		}
	}
	return settingKind{}
}

// settingSubject returns what follows a key's prefix, such as a node's ID or a network's name.
func settingSubject(key string) string {
	_, subject, _ := strings.Cut(key, "/")
	return subject
}

// checkSetting validates a key and a value of the command Set.
func (t *tables) checkSetting(key, value string) error {
	check := settingKindOf(key).checkSet
	if check == nil {
		return fmt.Errorf("unknown setting %q", key)
	}
	return check(t, key, value)
}

// checkStoredSetting validates a setting that any command has written. If the value is empty, it checks only the key.
func (t *tables) checkStoredSetting(key, value string) error {
	check := settingKindOf(key).checkStored
	if check == nil {
		return fmt.Errorf("unknown setting %q", key)
	}
	return check(t, key, value)
}
