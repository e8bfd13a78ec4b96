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

// PortTarget identifies what a forwarded port leads to, in terms that outlast a container and a node's ID. It is a
// project's service, a container or an external service.
type PortTarget struct {
	Node    string `json:"node"` // the node's name
	Project string `json:"project,omitempty"`
	Service string `json:"service,omitempty"`
	// Name is the name of the container or the external service. It is empty for a project's service.
	Name      string `json:"name,omitempty"`
	External  bool   `json:"external,omitempty"`  // the target is an external service
	ByLabel   bool   `json:"byLabel,omitempty"`   // Service is the value of the label stellar.io/service
	Connected bool   `json:"connected,omitempty"` // the target is in a connected Docker network
}

// String returns a text such as "service web of project shop on node home".
func (t PortTarget) String() string {
	switch {
	case t.External:
		return "external service " + t.Name + " on node " + t.Node
	case t.Name != "":
		return "container " + t.Name + " on node " + t.Node
	case t.Service != "":
		return "service " + t.Service + " of project " + t.Project + " on node " + t.Node
	}
	return "node " + t.Node
}

// IsSame reports whether t and other describe one target, whose labels or networks may have changed.
func (t PortTarget) IsSame(other PortTarget) bool {
	sameName := t.Name == other.Name && (t.Name != "" || t.Service == other.Service)
	return t.Node == other.Node && t.External == other.External && t.Project == other.Project && sameName
}

func (t PortTarget) checkSizes() error {
	return errors.Join(checkSize("node name", t.Node, maxName), checkSize("project name", t.Project, maxHostname),
		checkSize("service name", t.Service, maxHostname), checkSize("target name", t.Name, maxHostname))
}

func (t PortTarget) validate() error {
	isNamed := t.Name != "" || t.Project != "" && t.Service != ""
	isPlain := plainText(t.Project, maxHostname) && plainText(t.Service, maxHostname) && plainText(t.Name, maxHostname)
	if !validNodeName(t.Node) || !isNamed || !isPlain {
		return fmt.Errorf("target of a pin on node %.64q", t.Node)
	}
	return nil
}

func (l ListenPort) pinKey() string { return settingPortPin + l.key() }

// pinValue encodes the pin of f. The value begins with the name that f follows, so that a merge cannot attach the pin to
// a forward of the same ports to another name.
func (f PortForward) pinValue() string {
	t := f.Pin
	value := fmt.Sprintf("%s %s %s %s %s %s %t %t %t", f.Network, f.Target, t.Node, t.Project, t.Service, t.Name, t.External, t.ByLabel, t.Connected)
	if f.PinChosen {
		value += chosenSuffix
	}
	return value
}

// parsePortPin is the inverse of PortForward.pinValue. It sets only the Network, Target, Pin and PinChosen of f.
func parsePortPin(value string) (f PortForward, ok bool) {
	text, chosen := strings.CutSuffix(value, chosenSuffix)
	fields := strings.Split(text, " ")
	if len(fields) != 9 {
		return f, false
	}
	f.Network, f.Target, f.PinChosen = fields[0], fields[1], chosen
	f.Pin = PortTarget{Node: fields[2], Project: fields[3], Service: fields[4], Name: fields[5]}
	// A malformed flag fails the comparison with value below.
	f.Pin.External, _ = strconv.ParseBool(fields[6])
	f.Pin.ByLabel, _ = strconv.ParseBool(fields[7])
	f.Pin.Connected, _ = strconv.ParseBool(fields[8])
	return f, f.Pin.validate() == nil && f.pinValue() == value
}

// portPin returns the pin of a forwarded port, or the zero PortTarget if the port has none.
func (t *tables) portPin(l ListenPort) (pin PortTarget, chosen bool) {
	value, _ := t.settings.get(l.pinKey())
	pinned, _ := parsePortPin(value)
	return pinned.Pin, pinned.PinChosen
}

// PortRevision returns when the forward of exactly these ports was added. It tells a forward from an earlier one that
// was removed.
func (s *State) PortRevision(l ListenPort) Revision { return s.revision(object{kindSetting, l.key()}) }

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
	if pinned.PinChosen {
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

// portPins drops the pins of the forwards that the merge has dropped or replaced. It must run after m.portForwards.
func (m *merger) portPins() error {
	for _, key := range m.out.orphanedPins() {
		m.out.settings.delete(key)
		m.out.setTombstone(object{kindSetting, key}, m.now())
	}
	return nil
}
