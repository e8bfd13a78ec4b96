package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
)

// portForwardLevel is the Level that introduced PortForward.
const portForwardLevel = 4

// settingPort is the key prefix of the settings that store port forwards. The rest of the key encodes the ListenPort.
// Storing forwards as settings gives them revisions and tombstones.
//
// The generic Set command rejects these keys. They are written by dedicated commands such as AddPortForward, which
// require every member to support port forwards.
const settingPort = "port/"

// maxForwardedRange is the maximum of ListenPort.Count.
const maxForwardedRange = 1024

// ListenPort is a range of ports of one node.
type ListenPort struct {
	Node     string     `json:"node"` // Node is a name instead of an ID, so that a replacement node inherits the ports.
	Protocol uint8      `json:"protocol"`
	Address  netip.Addr `json:"address,omitzero"`  // an IPv4 address of the node, or zero for all addresses
	Private  bool       `json:"private,omitempty"` // accept only clients with private addresses; Address must be zero
	Port     uint16     `json:"port"`              // the first port of the range
	Count    uint16     `json:"count"`
}

// PortForward forwards ports of one node to a container on any node. Removing the listening node deletes the forward.
type PortForward struct {
	ListenPort
	// Network and Target name the container. Neither needs to exist.
	Network    string `json:"network"`
	Target     string `json:"target"`
	TargetPort uint16 `json:"targetPort"`
	// TransitPort is the start of the port range that forwarded packets use between the two nodes. AddPortForward
	// assigns it, so that the ranges of one protocol never overlap.
	TransitPort uint16 `json:"transitPort"`
	// AllowFrom lists the clients outside the cluster that the listening node admits. It is empty if the port admits
	// every client, and is never AllowAny.
	AllowFrom AllowFrom `json:"allowFrom,omitempty"`
	PortPin
}

// SameTarget reports whether f and o forward the same ports to the same target.
func (f PortForward) SameTarget(o PortForward) bool {
	f.TransitPort, f.AllowFrom, f.PortPin = o.TransitPort, o.AllowFrom, o.PortPin
	return f == o
}

// Overlaps reports whether one packet could match both ranges.
func (l ListenPort) Overlaps(o ListenPort) bool {
	portsOverlap := l.Protocol == o.Protocol && rangesOverlap(l.Port, l.Count, o.Port, o.Count)
	addressesOverlap := l.Address == o.Address || !l.Address.IsValid() || !o.Address.IsValid()
	return l.Node == o.Node && portsOverlap && addressesOverlap
}

func rangesOverlap(a, aCount, b, bCount uint16) bool {
	return int(a) < int(b)+int(bCount) && int(b) < int(a)+int(aCount)
}

func validRange(first, count uint16) bool {
	validCount := count != 0 && count <= maxForwardedRange
	last := int(first) + int(count) - 1
	return validCount && first != 0 && last <= math.MaxUint16
}

func (l ListenPort) validate() error {
	if err := checkName("node name", l.Node); err != nil {
		return err
	}
	switch a := l.Address; {
	case l.Protocol != ProtocolTCP && l.Protocol != ProtocolUDP || !validRange(l.Port, l.Count):
		return fmt.Errorf("%d ports from %d of protocol %d", l.Count, l.Port, l.Protocol)
	case !a.IsValid(): // The address is optional.
	case !a.Is4() || a.IsUnspecified() || l.Private:
		return fmt.Errorf("address %s of a forwarded port", a)
	}
	return nil
}

func (f PortForward) validate() error {
	if !validRange(f.TargetPort, f.Count) {
		return fmt.Errorf("%d target ports from %d are not a range within 1 to 65535", f.Count, f.TargetPort)
	}
	return cmp.Or(
		checkWord("network name", f.Network, maxHostname),
		checkWord("target", f.Target, maxHostname),
		f.ListenPort.validate(),
	)
}

// The formats of a setting's key and value.
const (
	portKeyFormat   = settingPort + "%s %d %s %t %d %d"
	portValueFormat = "%s %s %d %d"
)

func (l ListenPort) key() string {
	at := l.Address
	if !at.IsValid() {
		at = netip.IPv4Unspecified()
	}
	return fmt.Sprintf(portKeyFormat, l.Node, l.Protocol, at, l.Private, l.Port, l.Count)
}

func (f PortForward) value() string {
	return fmt.Sprintf(portValueFormat, f.Network, f.Target, f.TargetPort, f.TransitPort)
}

// parseListenPort is the inverse of ListenPort.key. ok is false for the keys of other settings.
func parseListenPort(key string) (l ListenPort, ok bool) {
	var at string
	_, err := fmt.Sscanf(key, portKeyFormat, &l.Node, &l.Protocol, &at, &l.Private, &l.Port, &l.Count)
	if a, _ := netip.ParseAddr(at); !a.IsUnspecified() { // An invalid address fails the comparison with key below.
		l.Address = a
	}
	return l, err == nil && l.validate() == nil && l.key() == key
}

func parsePortForward(key, value string) (f PortForward, ok bool) {
	f.ListenPort, ok = parseListenPort(key)
	_, err := fmt.Sscanf(value, portValueFormat, &f.Network, &f.Target, &f.TargetPort, &f.TransitPort)
	if !ok || err != nil {
		return f, false
	}
	return f, f.validate() == nil && validRange(f.TransitPort, f.Count) && f.value() == value
}

// PortForwards returns the forwarded ports of all nodes, the oldest first.
func (s *State) PortForwards() []PortForward { return s.portForwards() }

func (t *tables) portForwards() (all []PortForward) {
	for key, value := range t.settings.from(settingPort) {
		if !strings.HasPrefix(key, settingPort) {
			break
		}
		f, _ := parsePortForward(key, value) // checkSettings has already validated the setting.
		f.AllowFrom = t.portAllowFrom(f.ListenPort)
		f.PortPin = t.portPin(f.ListenPort)
		all = append(all, f)
	}
	revision := func(f PortForward) Revision { return t.revision(object{kindSetting, f.key()}) }
	slices.SortStableFunc(all, func(a, b PortForward) int { return revision(a).Compare(revision(b)) })
	return all
}

// checkPortSetting validates a stored port forward. If value is empty, it checks only the key.
func (t *tables) checkPortSetting(key, value string) error {
	_, validKey := parseListenPort(key)
	_, parsed := parsePortForward(key, value)
	validValue := value == "" || parsed && t.cluster.Level >= portForwardLevel
	if !validKey || !validValue {
		return errors.New("invalid port forward")
	}
	return nil
}

// freeTransitPort returns the start of a free transit port range for l, or 0 if no range is free. The search begins at
// wanted and wraps around.
func freeTransitPort(others []PortForward, l ListenPort, wanted uint16) uint16 {
	for _, from := range [...]int{int(wanted), 1} {
		for port := from; port+int(l.Count)-1 <= math.MaxUint16; {
			i := slices.IndexFunc(others, func(o PortForward) bool {
				return o.Protocol == l.Protocol && rangesOverlap(o.TransitPort, o.Count, uint16(port), l.Count)
			})
			if i < 0 {
				return uint16(port)
			}
			port = int(others[i].TransitPort) + int(others[i].Count)
		}
	}
	return 0
}

// memberNames returns the set of the merged members' names.
func (m *merger) memberNames() map[string]bool {
	members := map[string]bool{}
	for _, n := range m.out.nodes.all() {
		members[n.Name] = members[n.Name] || !n.Removed
	}
	return members
}

// portForwards resolves conflicts between the merged forwards, and must run after m.settings. If the backup and the
// live state use the same port, the most recently changed forward wins. Forwards of removed nodes are dropped.
func (m *merger) portForwards() error {
	members := m.memberNames()
	var kept []PortForward
	for _, f := range slices.Backward(m.out.portForwards()) {
		f.TransitPort = freeTransitPort(kept, f.ListenPort, f.TransitPort)
		if !members[f.Node] || f.TransitPort == 0 || slices.ContainsFunc(kept, func(o PortForward) bool { return o.Overlaps(f.ListenPort) }) {
			m.out.settings.delete(f.key())
			m.out.setTombstone(object{kindSetting, f.key()}, m.now())
			continue
		}
		m.out.settings.set(f.key(), f.value())
		kept = append(kept, f)
	}
	return nil
}
