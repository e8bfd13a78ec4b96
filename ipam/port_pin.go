package ipam

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// PortPinLevel is the Level that introduced the pin of a forwarded port.
const PortPinLevel = 7

// ChosenPinLevel is the Level that introduced AddPinnedPortForward.
const ChosenPinLevel = 8

// chosenSuffix ends the stored value of a pin that an operator has chosen.
const chosenSuffix = " chosen"

// settingPortPin is the key prefix of the settings that store pins. The rest of the key is the key of the forward. Like
// an allow-list, a pin has a revision of its own, so that pinning a port does not change the order of the forwards.
const settingPortPin = "pin/"

// PortPin ties a forwarded port to its target. A port of a level below 9 may have the zero PortPin.
type PortPin struct {
	// Pin is the only target to which the port may lead, besides that target's replicas.
	Pin PortTarget `json:"pin,omitzero"`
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

func (l ListenPort) pinKey() string { return settingPortPin + l.key() }

// A stored pin has legacyPinFields fields below PortTargetLevel, and pinFields from that level on.
const legacyPinFields, pinFields = 9, 12

// pinValue encodes the pin of f. The value begins with the name that f follows, so that a merge cannot attach the pin to
// a forward of the same ports to another name.
func (f PortForward) pinValue() string {
	t := f.Pin
	value := fmt.Sprintf("%s %s %s %s %s %s %t %t %t", f.Network, f.Target, t.Node, t.Project, t.Service, t.Name, t.External, t.ByLabel, t.Connected)
	switch {
	case !f.IsLegacy():
		value += fmt.Sprintf(" %s %t %t", t.Namespace, f.Masquerade, f.PinVoid)
	case f.PinChosen:
		value += chosenSuffix
	}
	return value
}

// parsePortPin is the inverse of PortForward.pinValue. It sets only the Network, Target and PortPin of f.
func parsePortPin(value string) (f PortForward, ok bool) {
	text, chosen := strings.CutSuffix(value, chosenSuffix)
	fields := strings.Split(text, " ")
	if len(fields) != legacyPinFields && len(fields) != pinFields {
		return f, false
	}
	f.Network, f.Target, f.PinChosen = fields[0], fields[1], chosen
	f.Pin = PortTarget{Node: fields[2], Project: fields[3], Service: fields[4], Name: fields[5]}
	// A malformed flag fails the comparison with value below.
	f.Pin.External, _ = strconv.ParseBool(fields[6])
	f.Pin.ByLabel, _ = strconv.ParseBool(fields[7])
	f.Pin.Connected, _ = strconv.ParseBool(fields[8])
	if len(fields) == pinFields {
		f.Pin.Namespace = fields[9]
		f.Masquerade, _ = strconv.ParseBool(fields[10])
		f.PinVoid, _ = strconv.ParseBool(fields[11])
	}
	return f, f.Pin.validate() == nil && f.pinValue() == value
}

// portPin returns the pin of a forwarded port, or the zero PortPin if the port has none.
func (t *tables) portPin(l ListenPort) PortPin {
	value, _ := t.settings.get(l.pinKey())
	pinned, _ := parsePortPin(value)
	return pinned.PortPin
}

// needsNode reports whether the pin becomes void when its node is removed. A labelled service belongs to no node. A
// legacy pin stays as it is, so that an old log gives the same state.
func (p PortPin) needsNode() bool { return !p.IsLegacy() && !p.Pin.ByLabel }

// putPortPin stores the pin of f. It voids a pin whose node is not a member.
func (t *tx) putPortPin(f PortForward) {
	_, isMember := t.byName[f.Pin.Node]
	f.PinVoid = f.needsNode() && !isMember
	t.putSetting(f.pinKey(), f.pinValue())
}

// passPortPins gives the pins that name a former member to the member that replaces it. If successor is no member, as
// after a removal, the pins become void.
func (t *tx) passPortPins(former, successor string) {
	for _, f := range t.portForwards() {
		if f.Pin.Node == former && !f.IsLegacy() && !f.PinVoid {
			f.Pin.Node = successor
			t.putPortPin(f)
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

// checkPortPinSetting validates a stored pin. If value is empty, it checks only the key.
func (t *tables) checkPortPinSetting(key, value string) error {
	if _, validKey := parseListenPort(strings.TrimPrefix(key, settingPortPin)); !validKey {
		return errors.New("invalid port of a pin")
	}
	if value == "" {
		return nil
	}
	pinned, parsed := parsePortPin(value)
	level := uint32(PortPinLevel)
	switch {
	case !pinned.IsLegacy():
		level = PortTargetLevel
	case pinned.PinChosen:
		level = ChosenPinLevel
	}
	if !parsed || t.cluster.Level < level {
		return errors.New("invalid pin of a port")
	}
	return nil
}

// checkPortPins verifies that every pin belongs to a forwarded port.
func (t *tables) checkPortPins() error {
	if len(t.orphanedPins()) > 0 {
		return errors.New("pin of a port that is not forwarded")
	}
	return nil
}

// orphanedPins returns the keys of the pins whose port is not forwarded, or is forwarded to another name.
func (t *tables) orphanedPins() (keys []string) {
	for key, value := range t.settings.from(settingPortPin) {
		port, isPin := strings.CutPrefix(key, settingPortPin)
		if !isPin {
			break
		}
		stored, _ := t.settings.get(port)
		f, forwarded := parsePortForward(port, stored)
		if pinned, _ := parsePortPin(value); !forwarded || pinned.Network != f.Network || pinned.Target != f.Target {
			keys = append(keys, key)
		}
	}
	return keys
}

// portPins drops the pins of the forwards that the merge has dropped or replaced, and voids the pins whose node is no
// member. It must run after m.portForwards.
func (m *merger) portPins() error {
	for _, key := range m.out.orphanedPins() {
		m.out.settings.delete(key)
		m.out.setTombstone(object{kindSetting, key}, m.now())
	}
	members := m.memberNames()
	for _, f := range m.out.portForwards() {
		if f.needsNode() && !f.PinVoid && !members[f.Pin.Node] {
			f.PinVoid = true
			m.out.settings.set(f.pinKey(), f.pinValue())
			m.out.setRevision(object{kindSetting, f.pinKey()}, m.now())
		}
	}
	return nil
}
