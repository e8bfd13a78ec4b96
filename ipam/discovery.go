package ipam

import (
	"fmt"
	"strings"
)

// DiscoveryLevel is the Level that introduced CreateNetwork.Discovery and SetNetwork.Discovery.
const DiscoveryLevel = 5

// settingDiscovery is the prefix of the setting discovery/NETWORK. While discovery is on, its value is "true".
const settingDiscovery = "discovery/"

// Discovery reports whether discovery is on for the network. With discovery, the nodes exchange lists of the network's
// containers and their labels, so that a reverse proxy can find containers on every node.
func (s *State) Discovery(network string) bool { return s.Setting(settingDiscovery+network) != "" }

// DiscoveryEnded reports whether discovery was turned off as a side effect of removing a network with this name. It
// returns false if the setting has changed since, or if the setting's tombstone has been pruned.
func (s *State) DiscoveryEnded(network string) bool {
	ended := s.tombstone(object{kindSetting, settingDiscovery + network})
	if ended == (Revision{}) {
		return false
	}
	prefix := network + " " // See networkObject.
	for o, removed := range s.tombstones.from(object{kindNetwork, prefix}) {
		if o.Kind != kindNetwork || !strings.HasPrefix(o.ID, prefix) {
			break
		}
		if removed == ended {
			return true
		}
	}
	return false
}

// setDiscovery turns discovery on or off for the network, and reports whether the setting has changed.
func (t *tx) setDiscovery(network string, on bool) bool {
	was, value := t.Discovery(network), ""
	if on {
		value = "true"
	}
	t.putSetting(settingDiscovery+network, value)
	return was != on
}

// checkDiscoverySetting validates a stored --discovery setting, whose network must exist.
func (t *tables) checkDiscoverySetting(key, value string) error {
	network := settingSubject(key)
	if _, exists := t.networks.get(network); !exists {
		return fmt.Errorf("network %q does not exist", network)
	}
	return checkSwitch(key, value)
}

// discovery decides whether a network's --discovery setting is on after a backup is restored.
// If the backup and the live state differ, the newer value wins.
//
// The setting exposes container labels, so a restore must never turn it on in these cases:
//   - The user turned the setting off after the backup.
//   - The network's name now belongs to a different network.
func (m *merger) discovery(key string) string {
	network := settingSubject(key)
	o := object{kindSetting, key}
	isOn := func(s *State) bool { return s.Discovery(network) && m.speaksOf(s, network) }
	v := versions{inBackup: isOn(m.backup), inLive: isOn(m.live)}
	if !v.inBackup && !v.inLive {
		return ""
	}
	saved, _ := m.backup.networks.get(network)
	endedWithNetwork := !m.has(m.live, network) && m.live.tombstone(o) == m.live.tombstone(networkObject(saved))
	v.undo = !v.inLive && endedWithNetwork
	if isOn(m.pick(o, v)) {
		return "true"
	}
	return ""
}
