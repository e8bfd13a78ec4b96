package ipam

import (
	"errors"
	"strings"
)

// PortAllowFromLevel is the Level that introduced the allow-list of a forwarded port.
const PortAllowFromLevel = 6

// settingPortAllowFrom is the key prefix of the settings that store allow-lists. The rest of the key is the key of the
// forward. A port that admits every client has no such setting.
//
// The list has a revision of its own, because the forward's revision decides which listener may use a node's tunnel.
// Changing a list must not move the clients to another listener.
const settingPortAllowFrom = "allow-from/"

func (l ListenPort) allowFromKey() string { return settingPortAllowFrom + l.key() }

func (l ListenPort) allowFromObject() object { return object{kindSetting, l.allowFromKey()} }

// portAllowFrom returns the allow-list of a forwarded port, or "" if the port has none.
func (t *tables) portAllowFrom(l ListenPort) AllowFrom {
	list, _ := t.settings.get(l.allowFromKey())
	return AllowFrom(list)
}

// putPortAllowFrom replaces the allow-list of a forwarded port. AllowAny removes the list, and "" keeps it.
func (t *tx) putPortAllowFrom(l ListenPort, list AllowFrom) {
	switch list {
	case "":
	case AllowAny:
		t.putSetting(l.allowFromKey(), "")
	default:
		t.putSetting(l.allowFromKey(), string(list))
	}
}

// checkPortAllowFromSetting validates a stored allow-list. If value is empty, it checks only the key.
func (t *tables) checkPortAllowFromSetting(key, value string) error {
	if _, validKey := parseListenPort(strings.TrimPrefix(key, settingPortAllowFrom)); !validKey {
		return errors.New("invalid port of an allow-list")
	}
	if value == "" {
		return nil
	}
	list := AllowFrom(value)
	if list == AllowAny || list.validate() != nil || t.cluster.Level < PortAllowFromLevel {
		return errors.New("invalid allow-list of a port")
	}
	return nil
}

// checkPortAllowFrom verifies that every allow-list belongs to a forwarded port.
func (t *tables) checkPortAllowFrom() error {
	if len(t.orphanedAllowLists()) > 0 {
		return errors.New("allow-list of a port that is not forwarded")
	}
	return nil
}

// orphanedAllowLists returns the keys of the allow-lists whose port is not forwarded.
func (t *tables) orphanedAllowLists() (keys []string) {
	for key := range t.settings.from(settingPortAllowFrom) {
		port, isList := strings.CutPrefix(key, settingPortAllowFrom)
		if !isList {
			break
		}
		if _, forwarded := t.settings.get(port); !forwarded {
			keys = append(keys, key)
		}
	}
	return keys
}

// portAllowFrom drops the allow-lists of the forwards that the merge has dropped. It must run after m.portForwards.
func (m *merger) portAllowFrom() error {
	for _, key := range m.out.orphanedAllowLists() {
		m.out.settings.delete(key)
		m.out.setTombstone(object{kindSetting, key}, m.now())
	}
	return nil
}

// HeldAllowList is the allow-list of a forwarded port, as a node knew it before a recovery.
type HeldAllowList struct {
	Port      ListenPort `json:"port"`
	AllowFrom AllowFrom  `json:"allowFrom"`
	At        Revision   `json:"at"` // when the list last changed
}

func (s *State) heldAllowLists() (lists []HeldAllowList) {
	for _, f := range s.portForwards() {
		if f.AllowFrom != "" {
			lists = append(lists, HeldAllowList{f.ListenPort, f.AllowFrom, s.revision(f.allowFromObject())})
		}
	}
	return lists
}

// widenedPorts returns a revocation for each port that admits clients in the recovered state s which a later allow-list
// had removed. Such a port is closed, because a node may revoke access but may not choose the clients.
func (h Holdings) widenedPorts(s *State) (revoked []Revocation) {
	for _, held := range h.AllowLists {
		recovered := s.portAllowFrom(held.Port)
		outdated := held.At.after(s.age(held.Port.allowFromObject(), recovered != ""))
		if outdated && recovered.WiderThan(held.AllowFrom) {
			revoked = append(revoked, Revocation{At: held.At, Port: held.Port})
		}
	}
	return revoked
}
