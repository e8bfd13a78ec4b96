package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Access says who may use a network, and where its containers get. Without a record of it,
// which only the first network can be, every containerd namespace may.
type Access struct {
	Network  string
	Internal bool // its containers reach nothing outside the cluster
	// Namespaces are the containerd namespaces whose containers may use it, in order, with a
	// space between two; or AllNamespaces.
	Namespaces string
	Changed    uint64 // Raft index of the last change of this, or of a grant from or to the network
}

// AllNamespaces stands for every containerd namespace.
const AllNamespaces = "*"

// maxNamespaces bounds Access.Namespaces, in bytes.
const maxNamespaces = 4096

// Admits reports whether containers of a containerd namespace may use the network.
func (a Access) Admits(namespace string) bool {
	return a.Namespaces == AllNamespaces || slices.Contains(strings.Fields(a.Namespaces), namespace)
}

// JoinNamespaces returns names as Access has them.
func JoinNamespaces(names []string) string {
	if slices.Contains(names, AllNamespaces) {
		return AllNamespaces
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ")
}

// checkNamespaces returns ErrInvalid unless s is a list as JoinNamespaces writes it, with at least one name.
func checkNamespaces(s string) error {
	names := strings.Fields(s)
	for _, name := range names {
		if err := checkWord("containerd namespace", name, maxNamespace); err != nil {
			return asInvalid(err)
		}
	}
	switch {
	case len(names) == 0:
		return fmt.Errorf("%w: no containerd namespace is given", ErrInvalid)
	case s != JoinNamespaces(names):
		return fmt.Errorf("%w: containerd namespaces %.64q: a name has a space, or the list is not sorted", ErrInvalid, s)
	}
	return checkSize("list of namespaces", s, maxNamespaces)
}

func validNamespaces(s string) bool { return checkNamespaces(s) == nil }

// Grant lets the containers of one network open connections to those of another, which
// answer. Port 0 stands for all ports, and Protocol 0, then without a port, for all protocols.
type Grant struct {
	From, To string
	Protocol uint8 // as in an IP header
	Port     uint16
}

// The protocols that have ports.
const (
	ProtocolTCP = 6
	ProtocolUDP = 17
)

func (g Grant) validate() error {
	for _, name := range []string{g.From, g.To} {
		if !validNetworkName(name) {
			return malformedNetworkName(name)
		}
	}
	switch {
	case g.From == g.To:
		return errors.New("traffic within a network is always allowed")
	case g.Port != 0 && g.Protocol != ProtocolTCP && g.Protocol != ProtocolUDP:
		return fmt.Errorf("port %d needs the protocol tcp or udp", g.Port)
	}
	return nil
}

func compareGrants(a, b Grant) int {
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
}

// Covers reports whether all that o lets through g does, too.
func (g Grant) Covers(o Grant) bool {
	return g.From == o.From && g.To == o.To && (g.Protocol == 0 || g.Protocol == o.Protocol) && (g.Port == 0 || g.Port == o.Port)
}

// Access returns who may use a network.
func (s *State) Access(network string) Access {
	if a, ok := s.access.get(network); ok {
		return a
	}
	return Access{Network: network, Namespaces: AllNamespaces}
}

// Grants yields all grants, by network.
func (s *State) Grants() iter.Seq[Grant] {
	return func(yield func(Grant) bool) {
		for g := range s.grants.all() {
			if !yield(g) {
				return
			}
		}
	}
}

// Default returns the network that the cluster was made with.
func (s *State) Default() Network {
	if n, _ := s.networks.get(DefaultNetwork); n.First() {
		return n
	}
	for _, n := range s.networks.all() {
		if n.ID == firstNetwork {
			return n
		}
	}
	return Network{}
}

// First reports whether the network is the one that the cluster was made with.
func (n Network) First() bool { return n.ID == firstNetwork }

// touch stores who may use a network, with a new index of change.
func (t *tx) touch(a Access) {
	a.Changed = t.index
	t.access.set(a.Network, a)
	n, _ := t.networks.get(a.Network)
	t.emit(NetworkPut{n})
}

func (e *encoder) access(a Access) {
	e.text(a.Network)
	e.bool(a.Internal)
	e.text(a.Namespaces)
	e.uint(a.Changed)
}

func (d *decoder) access() Access {
	return Access{Network: d.text(), Internal: d.bool(), Namespaces: d.text(), Changed: d.uint()}
}

func (e *encoder) grant(g Grant) {
	e.text(g.From)
	e.text(g.To)
	e.byte(g.Protocol)
	e.uint(uint64(g.Port))
}

func (d *decoder) grant() Grant {
	g := Grant{From: d.text(), To: d.text(), Protocol: d.byte()}
	port := d.uint()
	if port > 1<<16-1 {
		d.fail()
	}
	g.Port = uint16(port)
	return g
}

func (t *tables) checkAccess() error {
	for name, a := range t.access.all() {
		n, ok := t.networks.get(name)
		if !ok || a.Network != name || !validNamespaces(a.Namespaces) || a.Changed > t.index || n.First() && a.Internal {
			return fmt.Errorf("access to network %q: %+v", name, a)
		}
	}
	return nil
}

func (t *tables) checkGrants() error {
	for g := range t.grants.all() {
		_, from := t.networks.get(g.From)
		_, to := t.networks.get(g.To)
		if err := g.validate(); err != nil || !from || !to {
			return fmt.Errorf("grant %+v of networks that are not there, or not apart", g)
		}
	}
	return nil
}
