package ipam

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Difference describes an object whose three values are not all equal: the value in a snapshot, the value before the
// restore, and the value after it. The values are human-readable. An empty value means that the object does not exist.
type Difference struct {
	Kind                    string // client, grant, network, node, port, record, reservation, setting or token
	Name                    string
	Snapshot, Before, After string
}

// Differences shows what restoring a snapshot has changed, and where the outcome differs from the snapshot. Its
// arguments are the snapshot, the state before the restore, and the state after it.
//
// It lists the operator-managed objects that are not the same in all three, sorted by kind and name. A join token is
// included only if it is unused in the snapshot.
func Differences(snapshot, before, after *State) (out []Difference) {
	s, b, a := snapshot.describe(), before.describe(), after.describe()
	all := maps.Clone(s)
	maps.Copy(all, b)
	for k := range maps.Keys(a) {
		all[k] = ""
	}
	for k := range all {
		unusableToken := k.kind == "token" && s[k] != tokenUnused
		unchanged := s[k] == a[k] && b[k] == a[k]
		if unusableToken || unchanged {
			continue
		}
		// If a whole network is added or removed, omit its attributes. Do show --allow-from and --discovery of an added
		// network, because they grant access.
		network, flag, attribute := strings.Cut(k.name, " ")
		n := label{k.kind, network}
		networkAdded := b[n] == "" && a[n] != ""
		opens := networkAdded && (flag == "--allow-from" || flag == "--discovery")
		differsFromSnapshot := s[k] != a[k] && s[n] != "" && a[n] != ""
		changedByRestore := b[k] != a[k] && b[n] != "" && a[n] != ""
		worthShowing := opens || differsFromSnapshot || changedByRestore
		if k.kind == "network" && attribute && !worthShowing {
			continue
		}
		out = append(out, Difference{k.kind, k.name, s[k], b[k], a[k]})
	}
	slices.SortFunc(out, func(a, b Difference) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return out
}

type label struct{ kind, name string }

const tokenUnused = "unused"

// describe renders each operator-managed object as human-readable text, so that Differences can compare states. The map
// is keyed by kind and name. For example, {"grant", "web -> db"} maps to "allowed".
func (s *State) describe() map[label]string {
	out := map[label]string{}
	for name, n := range s.networks.all() {
		a := s.Access(name)
		out[label{"network", name}] = strings.TrimSpace(n.Prefix.String() + " " + string(n.Added))
		out[label{"network", name + " --internal"}] = strconv.FormatBool(a.Internal)
		out[label{"network", name + " --allow-namespace"}] = a.Namespaces
		out[label{"network", name + " --allow-from"}] = string(s.AllowFrom(name))
	}
	for g := range s.grants.all() {
		out[label{"grant", g.describe()}] = "allowed"
	}
	for c, l := range s.Clients() {
		out[label{"client", c.Name}] = fmt.Sprintf("%s (key %s)", l.Addr, hex.EncodeToString(c.Key[:4]))
	}
	for key, value := range s.settings.all() {
		if describe := settingKindOf(key).describe; describe != nil {
			name, text := describe(s, key, value)
			out[name] = text
		}
	}
	for _, r := range s.reservations.all() {
		if r.Kind == ReservedOperator {
			out[label{"reservation", r.Prefix.String()}] = cmp.Or(r.Reason, "reserved")
		}
	}
	for name, id := range s.byName {
		out[label{"node", name}] = id.Short()
		if n, _ := s.nodes.get(id); n.Draining {
			out[label{"node", name}] += " (draining)"
		}
	}
	for id, k := range s.tokens.all() {
		switch {
		case k.Revoked:
			out[label{"token", id}] = "revoked"
		case k.Used():
			out[label{"token", id}] = "used"
		default:
			out[label{"token", id}] = tokenUnused
		}
	}
	return out
}

func describeByKey(_ *State, key, value string) (label, string) { return label{"setting", key}, value }

// describeRecord describes a DNS record together with its mark as an override and its pin.
func describeRecord(s *State, key, value string) (label, string) {
	name := settingSubject(key)
	if s.Overrides(name) {
		value += " (overrides the public name)"
	}
	return label{"record", name}, value + s.pinAt(SettingRecordPin+name).describe()
}

// describeOfNode returns the description of a setting whose key ends in a node's ID.
func describeOfNode(noun string) func(*State, string, string) (label, string) {
	return func(s *State, key, value string) (label, string) {
		n, _ := s.nodes.get(NodeID(settingSubject(key)))
		return label{"setting", noun + " of " + n.Name}, value
	}
}

// describeNetworkFlag returns the description of a setting whose key ends in a network's name.
func describeNetworkFlag(flag string) func(*State, string, string) (label, string) {
	return func(_ *State, key, value string) (label, string) {
		return label{"network", settingSubject(key) + " " + flag}, value
	}
}

func describeExit(_ *State, key, value string) (label, string) {
	return label{"setting", "exit of network " + settingSubject(key)}, value
}

// describePortForward describes a forwarded port together with its allow-list and its pin.
func describePortForward(s *State, key, value string) (label, string) {
	f, _ := parsePortForward(key, value) // checkSettings has already validated the setting.
	return label{"port", f.ListenPort.describe()}, f.describeTarget(s.portAllowFrom(f.ListenPort), s.portPin(f.ListenPort))
}

func (g Grant) describe() string {
	text := g.From + " -> " + g.To
	protocol := describeProtocol(g.Protocol)
	switch {
	case g.Port != 0:
		return fmt.Sprintf("%s %s/%d", text, protocol, g.Port)
	case g.Protocol != 0:
		return text + " " + protocol
	}
	return text
}

func (l ListenPort) describe() string {
	text := strconv.Itoa(int(l.Port))
	if l.Count > 1 {
		text += fmt.Sprint("-", l.Port+l.Count-1)
	}
	if l.Address.IsValid() {
		text = l.Address.String() + ":" + text
	} else if l.Private {
		text = "private:" + text
	}
	return fmt.Sprintf("%s/%s of node %s", text, describeProtocol(l.Protocol), l.Node)
}

func (f PortForward) describeTarget(list AllowFrom, pin PortPin) string {
	text := fmt.Sprintf("%s:%d in network %s", f.Target, f.TargetPort, f.Network)
	if list != "" {
		text += ", allowed from " + string(list)
	}
	return text + pin.describe()
}

// describe returns the text that follows the description of a port's or a record's target.
func (p PortPin) describe() (text string) {
	if p.Pin != (NameOwner{}) && !p.PinVoid {
		text = ", pinned to " + p.Pin.String()
	}
	if p.Masquerade {
		text += ", masqueraded"
	}
	return text
}

func describeProtocol(protocol uint8) string {
	return cmp.Or(map[uint8]string{ProtocolTCP: "tcp", ProtocolUDP: "udp"}[protocol], fmt.Sprint("protocol ", protocol))
}
