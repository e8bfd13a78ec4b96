package ipam

import (
	"errors"
	"net/netip"
)

// Facts is what a member says of the ways to it. The path between two nodes follows from
// both. A member that has never said anything shares the link of the cluster's first node
// and has no tunnel, as all had before there were tunnels.
type Facts struct {
	Node NodeID
	// LAN names the link that the node is on, whose switch passes packets of containers. It has
	// the form of a node id but belongs to no node; the cluster's first LAN has the empty one.
	LAN  string
	Link netip.Addr // its address there
	Key  [32]byte   // public, of its WireGuard tunnel; zero: it has none
	Port uint16     // UDP, of the tunnel
	// Hidden: the others cannot call the node. It calls them.
	Hidden bool
	// NoIPv6: the cluster has IPv6 on, but the node cannot use it. Snapshots keep it in a record
	// of its own (tagNoIPv6).
	NoIPv6 bool
	// UnreachedFrom lists the other LANs from which a dial to the node has failed. Snapshots keep it
	// in a record of its own (tagUnreached).
	UnreachedFrom LANs
}

// AcceptsFrom reports whether the nodes of a LAN can dial this node.
func (f Facts) AcceptsFrom(lan string) bool {
	return lan == f.LAN || !f.Hidden && !f.UnreachedFrom.Contains(lan)
}

func (f Facts) validate() error {
	switch {
	case !f.Node.Valid():
		return errors.New("malformed node id")
	case f.LAN != "" && !NodeID(f.LAN).Valid():
		return errors.New("malformed name of a link")
	case f.Link.IsValid() && !f.Link.Is4():
		return errors.New("the link address is not an IPv4 address")
	case (f.Key == [32]byte{}) != (f.Port == 0):
		return errors.New("a tunnel needs both a key and a port")
	}
	return f.UnreachedFrom.validate()
}

// Facts returns what a member says of the ways to it; false: nothing yet.
func (s *State) Facts(id NodeID) (Facts, bool) { return s.facts.get(id) }

// LinkOf returns a node's address on its own link: the one that it advertises, unless it has
// told another one.
func (s *State) LinkOf(n Node) netip.Addr {
	if f, _ := s.Facts(n.ID); f.Link.IsValid() {
		return f.Link
	}
	at, _ := netip.ParseAddrPort(n.Address)
	return at.Addr()
}

func (e *encoder) facts(f Facts) {
	e.text(string(f.Node))
	e.text(f.LAN)
	e.addr(f.Link)
	e.hash(f.Key)
	e.uint(uint64(f.Port))
	e.bool(f.Hidden)
}

func (d *decoder) facts() Facts {
	f := Facts{Node: NodeID(d.text()), LAN: d.text(), Link: d.addr(), Key: d.hash()}
	port := d.uint()
	if port > 1<<16-1 {
		d.fail()
	}
	f.Port, f.Hidden = uint16(port), d.bool()
	return f
}

// checkFacts: only members say something, each has its own key.
func (t *tables) checkFacts() error {
	keys := map[[32]byte]NodeID{}
	for id, f := range t.facts.all() {
		n, ok := t.nodes.get(id)
		switch {
		case !ok || n.Removed || f.Node != id:
			return errors.New("facts of " + string(id) + ", which is no member")
		case f.validate() != nil:
			return f.validate()
		case f.NoIPv6 && t.cluster.Level < IPv6Level:
			return errors.New("IPv6 facts of " + string(id) + " below their level")
		case f.UnreachedFrom != "" && t.cluster.Level < UnreachedLevel:
			return errors.New("the LANs that cannot dial " + string(id) + " are below their level")
		case f.Key != [32]byte{} && keys[f.Key] != "":
			return errors.New(string(id) + " has the tunnel key of " + string(keys[f.Key]))
		}
		keys[f.Key] = id
	}
	return nil
}
