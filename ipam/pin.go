package ipam

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PortPinLevel is the Level that introduced the pin of a forwarded port.
const PortPinLevel = 7

// ChosenPinLevel is the Level that introduced AddPinnedPortForward.
const ChosenPinLevel = 8

// chosenSuffix ends the stored value of a pin that an operator has chosen.
const chosenSuffix = " chosen"

// RecordPinLevel is the Level that introduced the pin of a DNS record.
const RecordPinLevel = 10

// The key prefixes of the settings that store pins. A pin's key is settingPin, followed by the key of its forward or DNS
// record. Like an allow-list, a pin has a revision of its own, so that pinning a port does not change the order of the
// forwards.
const (
	settingPin     = "pin/"
	settingPortPin = settingPin + settingPort
	// SettingRecordPin is the prefix of the setting that stores a DNS record's pin. Set refuses these keys.
	SettingRecordPin = settingPin + SettingName
)

// PortPin ties a forwarded port to its target. A port of a level below 9 may have the zero PortPin.
type PortPin struct {
	// Pin is the only target to which the port may lead, besides that target's replicas.
	Pin NameOwner `json:"pin,omitzero"`
	// PinChosen is true if an operator has chosen a pin of level 8. PinPortForward cannot move such a pin.
	PinChosen bool `json:"pinChosen,omitempty"`
	// PinVoid is true if the node of Pin has been removed. The port then leads nowhere, even if another machine joins
	// under that node's name.
	PinVoid bool `json:"pinVoid,omitempty"`
	// Masquerade is true if the target may see a private address in place of each client's address.
	Masquerade bool `json:"masquerade,omitempty"`
}

// IsLegacy reports whether the pin is missing, or was stored below PortTargetLevel.
func (p PortPin) IsLegacy() bool { return p.Pin.Namespace == "" }

// needsNode reports whether the pin becomes void when its node is removed. A labelled service belongs to no node. A
// legacy pin stays as it is, so that an old log gives the same state.
func (p PortPin) needsNode() bool { return !p.IsLegacy() && !p.Pin.ByLabel }

// storedPin is the value of a pin's setting. It begins with the name that is pinned, so that a merge cannot attach the pin
// to a forward or a record that leads to another name.
type storedPin struct {
	Network string // empty for a record, whose Target may include a network
	Target  string
	PortPin
}

func (l ListenPort) pinKey() string { return settingPin + l.key() }

func (f PortForward) storedPin() storedPin { return storedPin{f.Network, f.Target, f.PortPin} }

// A stored pin has legacyPinFields fields below PortTargetLevel, and pinFields from that level on.
const legacyPinFields, pinFields = 9, 12

func (p storedPin) value() string {
	o := p.Pin
	value := fmt.Sprintf("%s %s %s %s %s %s %t %t %t",
		p.Network, p.Target, o.Node, o.Project, o.Service, o.Name, o.External, o.ByLabel, o.Connected)
	switch {
	case !p.IsLegacy():
		value += fmt.Sprintf(" %s %t %t", o.Namespace, p.Masquerade, p.PinVoid)
	case p.PinChosen:
		value += chosenSuffix
	}
	return value
}

// parsePin is the inverse of storedPin.value.
func parsePin(value string) (p storedPin, ok bool) {
	text, chosen := strings.CutSuffix(value, chosenSuffix)
	fields := strings.Split(text, " ")
	if len(fields) != legacyPinFields && len(fields) != pinFields {
		return p, false
	}
	p.Network, p.Target, p.PinChosen = fields[0], fields[1], chosen
	p.Pin = NameOwner{Node: fields[2], Project: fields[3], Service: fields[4], Name: fields[5]}
	// A malformed flag fails the comparison with value below.
	p.Pin.External, _ = strconv.ParseBool(fields[6])
	p.Pin.ByLabel, _ = strconv.ParseBool(fields[7])
	p.Pin.Connected, _ = strconv.ParseBool(fields[8])
	if len(fields) == pinFields {
		p.Pin.Namespace = fields[9]
		p.Masquerade, _ = strconv.ParseBool(fields[10])
		p.PinVoid, _ = strconv.ParseBool(fields[11])
	}
	return p, p.Pin.validate() == nil && p.value() == value
}

// pinAt returns the pin with the given key, or the zero storedPin if there is none.
func (t *tables) pinAt(key string) storedPin {
	value, exists := t.settings.get(key)
	if !exists {
		return storedPin{}
	}
	p, _ := parsePin(value) // checkSettings has already validated the setting.
	return p
}

// pinKeys returns the keys of all pins.
func (t *tables) pinKeys() (keys []string) {
	for key := range t.settings.from(settingPin) {
		if !strings.HasPrefix(key, settingPin) {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// portPin returns the pin of a forwarded port, or the zero PortPin if the port has none.
func (t *tables) portPin(l ListenPort) PortPin { return t.pinAt(l.pinKey()).PortPin }

// putPin stores a pin. It voids a pin whose node is not a member.
func (t *tx) putPin(key string, p storedPin) {
	_, isMember := t.byName[p.Pin.Node]
	p.PinVoid = p.needsNode() && !isMember
	t.putSetting(key, p.value())
}

// passPins gives the pins that name a former member to the member that replaces it. If successor is no member, as after a
// removal, the pins become void.
func (t *tx) passPins(former, successor string) {
	for _, key := range t.pinKeys() {
		if p := t.pinAt(key); p.Pin.Node == former && !p.IsLegacy() && !p.PinVoid {
			p.Pin.Node = successor
			t.putPin(key, p)
		}
	}
}

// PortRevision returns when the forward of exactly these ports was added. It tells a forward from an earlier one that
// was removed.
func (s *State) PortRevision(l ListenPort) Revision { return s.revision(object{kindSetting, l.key()}) }

// PinRevision returns when the pin of a forwarded port last changed.
func (s *State) PinRevision(l ListenPort) Revision {
	return s.revision(object{kindSetting, l.pinKey()})
}

// checkPortPinSetting validates a port's stored pin. If value is empty, it checks only the key.
func (t *tables) checkPortPinSetting(key, value string) error {
	if _, validKey := parseListenPort(settingSubject(key)); !validKey {
		return errors.New("invalid port of a pin")
	}
	if value == "" {
		return nil
	}
	p, parsed := parsePin(value)
	level := uint32(PortPinLevel)
	switch {
	case !p.IsLegacy():
		level = PortTargetLevel
	case p.PinChosen:
		level = ChosenPinLevel
	}
	if !parsed || t.cluster.Level < level {
		return errors.New("invalid pin of a port")
	}
	return nil
}

// checkPins verifies that every pin belongs to a forwarded port or a record.
func (t *tables) checkPins() error {
	if slices.ContainsFunc(t.pinKeys(), t.isOrphanedPin) {
		return errors.New("pin without a forwarded port or a record")
	}
	return nil
}

// isOrphanedPin reports whether a pin's forward or record does not exist, or leads to another name.
func (t *tables) isOrphanedPin(key string) bool {
	p, pinnedKey := t.pinAt(key), settingSubject(key)
	value, exists := t.settings.get(pinnedKey)
	if f, isPort := parsePortForward(pinnedKey, value); isPort {
		return p.Network != f.Network || p.Target != f.Target
	}
	return !exists || p.Target != value
}

// pins drops the pins of the forwards and records that the merge has dropped or replaced, and voids the pins whose node
// is no member. It must run after m.portForwards.
func (m *merger) pins() error {
	members := m.memberNames()
	for _, key := range m.out.pinKeys() {
		switch p := m.out.pinAt(key); {
		case m.out.isOrphanedPin(key):
			m.out.settings.delete(key)
			m.out.setTombstone(object{kindSetting, key}, m.now())
		case p.needsNode() && !p.PinVoid && !members[p.Pin.Node]:
			p.PinVoid = true
			m.out.settings.set(key, p.value())
			m.out.setRevision(object{kindSetting, key}, m.now())
		}
	}
	return nil
}
