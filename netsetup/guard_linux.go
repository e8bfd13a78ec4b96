package netsetup

import (
	"fmt"
	"net"
	"net/netip"
	"sync"

	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/ipam"
)

// guard keeps containers from speaking for others: it knows which link the source filter admits with
// which addresses. A link that is not admitted passes nothing.
type guard struct {
	rules *noderules.Writer

	mu       sync.Mutex // guards everything below
	admitted map[string]admission
	names    map[int]string // of admitted, by index
}

// admission is one element of a set, and the link that it is for.
type admission struct {
	owner     ipam.Owner
	index     int
	mac       net.HardwareAddr
	addr      netip.Addr
	routed    bool // Endpoint.Routed
	secondary bool // Spec.Secondary
}

func (a admission) describe() noderules.Endpoint {
	return noderules.Endpoint{MAC: a.mac, Addr: a.addr, Routed: a.routed, Secondary: a.secondary}
}

func describeAdmissions(admitted map[string]admission) map[string]noderules.Endpoint {
	endpoints := make(map[string]noderules.Endpoint, len(admitted))
	for name, a := range admitted {
		endpoints[name] = a.describe()
	}
	return endpoints
}

func newGuard(rules *noderules.Writer) *guard {
	return &guard{rules: rules, admitted: make(map[string]admission), names: make(map[int]string)}
}

// admit lets a link speak for an address, and for no other: what it was allowed
// before goes in the same transaction.
func (g *guard) admit(name string, a admission) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if old, had := g.admitted[name]; had {
		delete(g.names, old.index)
	}
	g.admitted[name], g.names[a.index] = a, name
	if err := g.rules.Admit(name, a.describe()); err != nil {
		return fmt.Errorf("admit %s: %w", name, err)
	}
	return nil
}

// admission returns what a link may speak for; zero: nothing.
func (g *guard) admission(index int) admission {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.admitted[g.names[index]]
}

// admits reports whether any link may speak for an address.
func (g *guard) admits(addr netip.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range g.admitted {
		if a.addr == addr {
			return true
		}
	}
	return false
}

// revoke removes links that are gone from the sets, in one transaction.
func (g *guard) revoke(indexes ...int) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	var gone []string
	for _, index := range indexes {
		name, ok := g.names[index]
		if !ok {
			continue
		}
		gone = append(gone, name)
		delete(g.names, index)
		delete(g.admitted, name)
	}
	return g.rules.Revoke(gone...)
}

// sync makes the source filter what it must be: wanted completes and corrects admitted.
func (g *guard) sync(wanted func(admitted map[string]admission) map[string]admission) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admitted = wanted(g.admitted)
	g.names = make(map[int]string, len(g.admitted))
	for name, a := range g.admitted {
		g.names[a.index] = name
	}
	return g.rules.Update(func(node *noderules.Node) { node.Endpoints = describeAdmissions(g.admitted) })
}

// reset forgets all admissions, and leaves the kernel as it is.
func (g *guard) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.admitted)
	clear(g.names)
}
