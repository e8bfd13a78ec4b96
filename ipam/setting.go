package ipam

import (
	"cmp"
	"fmt"
	"iter"
	"strings"
)

// The settings of a cluster.
const (
	// SettingEncrypt says which paths need the tunnel: EncryptAuto, EncryptRemote or EncryptAlways.
	SettingEncrypt = "encrypt"
	// SettingRelay is the id of the member by which nodes that cannot be called reach each
	// other. The leader chooses it.
	SettingRelay = "relay"

	// SettingName begins the settings that are names of DNS: name/printer. The value has
	// addresses with spaces between them, or one other name.
	SettingName = "name/"

	// settingDocker begins the settings that record CreateNetwork.Docker: docker/proxy. Their value is "true".
	settingDocker = "docker/"
)

// maxNameValue bounds the value of a name: some 60 IPv4 addresses.
const maxNameValue = 1024

// Setting returns what is set, "" for nothing.
func (s *State) Setting(key string) string {
	v, _ := s.settings.get(key)
	return v
}

// Set changes a setting of the cluster; an empty value takes it back. It is refused with
// ErrInvalid for what is no setting.
type Set struct{ Key, Value string }

func (c Set) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := t.checkSetting(c.Key, c.Value); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	t.putSetting(c.Key, c.Value)
	if name, ok := strings.CutPrefix(c.Key, SettingName); ok {
		t.putSetting(SettingOverride+name, "")
		t.dropOrphanedPin(name)
	}
	return Result{}
}

// putSetting stores a valid setting; an empty value deletes it.
func (t *tx) putSetting(key, value string) {
	if t.Setting(key) == value {
		return
	}
	at := t.now()
	if key == SettingRelay { // no operator sets it
		at = Revision{}
	}
	if value == "" {
		t.settings.delete(key)
		t.setTombstone(object{kindSetting, key}, at)
	} else {
		t.settings.set(key, value)
		t.setRevision(object{kindSetting, key}, at)
	}
	t.emit(ClusterPut{Cluster: t.cluster.outside(), Setting: key})
}

// InDocker reports whether each node with Docker keeps a network of Docker for the network.
func (s *State) InDocker(network string) bool { return s.Setting(settingDocker+network) != "" }

func (t *tx) setInDocker(network string, on bool) {
	value := ""
	if on {
		value = "true"
	}
	t.putSetting(settingDocker+network, value)
}

// Names returns the names that were set, with their values.
func (s *State) Names() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for k, v := range s.settings.from(SettingName) {
			name, ok := strings.CutPrefix(k, SettingName)
			if !ok || !yield(name, v) {
				return
			}
		}
	}
}

func checkRecord(name, value string) error {
	return cmp.Or(checkWord("record name", name, maxHostname), checkLine("record value", value, maxNameValue))
}

func (t *tables) checkRecordSetting(key, value string) error {
	return checkRecord(settingSubject(key), value)
}

func (t *tables) checkRouterSetting(key, value string) error {
	return t.checkRouter(NodeID(settingSubject(key)), value)
}

// checkSetEncrypt accepts the values of SettingEncrypt that programs of every level know.
func (t *tables) checkSetEncrypt(_, value string) error {
	if value != "" && value != EncryptAlways {
		return fmt.Errorf("encrypt must be %q or empty, not %q", EncryptAlways, value)
	}
	return nil
}

// checkStoredEncrypt also accepts the values that only SetEncrypt stores.
func (t *tables) checkStoredEncrypt(key, value string) error {
	if needsSetEncrypt(value) && t.cluster.Level >= EncryptLevel {
		return nil
	}
	return t.checkSetEncrypt(key, value)
}

func (t *tables) checkRelay(_, value string) error {
	if value == "" {
		return nil
	}
	if n, ok := t.nodes.get(NodeID(value)); !ok || n.Removed {
		return fmt.Errorf("relay %q is not a member", value)
	}
	return nil
}

func (t *tables) checkDockerSetting(key, value string) error {
	if network := settingSubject(key); !plainText(network, maxHostname) {
		return fmt.Errorf("invalid network name %q", network)
	}
	return checkSwitch(key, value)
}

// checkSwitch validates the value of a setting that is either on or absent.
func checkSwitch(key, value string) error {
	if value != "" && value != "true" {
		return fmt.Errorf("%s must be true or absent, not %q", key, value)
	}
	return nil
}

func (t *tables) checkSettings() error {
	for k, v := range t.settings.all() {
		if err := t.checkStoredSetting(k, v); err != nil || v == "" {
			return fmt.Errorf("setting %q is %q: %w", k, v, err)
		}
	}
	return nil
}
