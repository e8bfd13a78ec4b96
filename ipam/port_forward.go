package ipam

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
)

// portForwardLevel is the Level that introduced PortForward.
const portForwardLevel = 4

// settingPort begins the settings that store port forwards, which gives them revisions and tombstones. The rest of
// the key is the ListenPort. Only the commands of portForwardLevel write them.
const settingPort = "port/"

// maxForwardedRange is the maximum of ListenPort.Count.
const maxForwardedRange = 1024

// ListenPort is a range of ports of one node.
type ListenPort struct {
	Node     string     `json:"node"` // its name, so that a replacement takes the ports over
	Protocol uint8      `json:"protocol"`
	Address  netip.Addr `json:"address,omitzero"`  // an IPv4 address of the node; zero: all of them
	Private  bool       `json:"private,omitempty"` // for clients with private addresses; Address is zero then
	Port     uint16     `json:"port"`              // the first
	Count    uint16     `json:"count"`
}

// PortForward leads the ports of a node to a container on any node. It ends when the node is removed.
type PortForward struct {
	ListenPort
	// Network and Target name the container. Neither needs to exist.
	Network    string `json:"network"`
	Target     string `json:"target"`
	TargetPort uint16 `json:"targetPort"`
	// TransitPort is the first port that the packets have between the two nodes. The state assigns it, and
	// no two forwards of a protocol share one.
	TransitPort uint16 `json:"transitPort"`
}

// Overlaps reports whether a packet could be for both ranges.
func (l ListenPort) Overlaps(o ListenPort) bool {
	return l.Node == o.Node && l.Protocol == o.Protocol && rangesOverlap(l.Port, l.Count, o.Port, o.Count) &&
		(l.Address == o.Address || !l.Address.IsValid() || !o.Address.IsValid())
}

func rangesOverlap(a, aCount, b, bCount uint16) bool {
	return int(a) < int(b)+int(bCount) && int(b) < int(a)+int(aCount)
}

func validRange(first, count uint16) bool {
	return first != 0 && count != 0 && count <= maxForwardedRange && int(first)+int(count)-1 <= math.MaxUint16
}

func (l ListenPort) validate() error {
	switch a := l.Address; {
	case !validNodeName(l.Node):
		return fmt.Errorf("node name %.64q", l.Node)
	case l.Protocol != ProtocolTCP && l.Protocol != ProtocolUDP || !validRange(l.Port, l.Count):
		return fmt.Errorf("%d ports from %d of protocol %d", l.Count, l.Port, l.Protocol)
	case a.IsValid() && (!a.Is4() || a.IsUnspecified() || l.Private):
		return fmt.Errorf("address %s of a forwarded port", a)
	}
	return nil
}

func (f PortForward) validate() error {
	if f.Network == "" || !plainText(f.Network, maxHostname) || f.Target == "" || !plainText(f.Target, maxHostname) || !validRange(f.TargetPort, f.Count) {
		return fmt.Errorf("target %.64q, port %d, in network %.64q", f.Target, f.TargetPort, f.Network)
	}
	return f.ListenPort.validate()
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
	if a, _ := netip.ParseAddr(at); !a.IsUnspecified() { // the comparison below finds an invalid address
		l.Address = a
	}
	return l, err == nil && l.validate() == nil && l.key() == key
}

func parsePortForward(key, value string) (f PortForward, ok bool) {
	f.ListenPort, ok = parseListenPort(key)
	_, err := fmt.Sscanf(value, portValueFormat, &f.Network, &f.Target, &f.TargetPort, &f.TransitPort)
	return f, ok && err == nil && f.validate() == nil && validRange(f.TransitPort, f.Count) && f.value() == value
}

// PortForwards returns the forwarded ports of all nodes, the oldest first.
func (s *State) PortForwards() []PortForward { return s.portForwards() }

func (t *tables) portForwards() (all []PortForward) {
	for key, value := range t.settings.from(settingPort) {
		if !strings.HasPrefix(key, settingPort) {
			break
		}
		f, _ := parsePortForward(key, value) // checkSettings has validated it
		all = append(all, f)
	}
	revision := func(f PortForward) Revision { return t.revision(object{kindSetting, f.key()}) }
	slices.SortStableFunc(all, func(a, b PortForward) int { return revision(a).Compare(revision(b)) })
	return all
}

// checkPortSetting accepts the empty value for each valid key.
func (t *tables) checkPortSetting(key, value string) error {
	_, validKey := parseListenPort(key)
	if _, valid := parsePortForward(key, value); !validKey || value != "" && (!valid || t.cluster.Level < portForwardLevel) {
		return errors.New("invalid port forward")
	}
	return nil
}

// freeTransitPort returns the first free range from the wanted port on, wrapping around; 0 if there is none.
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

// portForwards runs after settings. Two histories may have given away the same ports: the forward that
// changed last keeps them. The forwards of a node that is no member any more are dropped.
func (m *merger) portForwards() error {
	members := map[string]bool{}
	for _, n := range m.out.nodes.all() {
		members[n.Name] = members[n.Name] || !n.Removed
	}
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
