package diagnose

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const (
	// lentEach is how many endpoints a test wants of a node: two can speak to each other.
	lentEach = 2
	// maxLoans bounds the tests and checks that a node takes part in at once. With `check --all-nodes`
	// each other node has one.
	maxLoans = 1024
	// takeBackTime bounds the removal of a temporary endpoint.
	takeBackTime = 20 * time.Second
)

// loans are what this node has lent for tests and checks.
type loans struct {
	mu  sync.Mutex // guards all
	all map[string]*loan
}

type loan struct {
	cancel context.CancelFunc
	gone   chan struct{} // closed when nothing is left of it
}

func newLoans() *loans { return &loans{all: map[string]*loan{}} }

// begin enters a loan and returns its id and its end.
func (l *loans) begin(cancel context.CancelFunc) (id string, end func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) >= maxLoans {
		return "", nil, api.Errorf(api.CodeConflict, "this node already takes part in %d connectivity tests", len(l.all)).WithHint("try again when they have finished")
	}
	var random [6]byte
	rand.Read(random[:])
	id = hex.EncodeToString(random[:])
	x := &loan{cancel: cancel, gone: make(chan struct{})}
	l.all[id] = x
	return id, func() {
		l.mu.Lock()
		delete(l.all, id)
		l.mu.Unlock()
		close(x.gone)
	}, nil
}

// LendEndpoints implements server.Connectivity.
func (b *Backend) LendEndpoints(ctx context.Context, own bool, limit time.Duration, send func(api.ConnectivityLoan) error) error {
	p, err := b.parts()
	if err != nil {
		return err
	}
	var containers []api.ConnectivityEndpoint
	if !own {
		containers = p.lendable(ctx, ipam.DefaultNetwork, lentEach)
	}
	var slots []probeSlot
	for i := range lentEach - len(containers) {
		slots = append(slots, probeSlot{ipam.DefaultNetwork, i})
	}
	return b.lend(ctx, p, containers, slots, false, limit, send)
}

// LendForCheck implements server.Connectivity.
func (b *Backend) LendForCheck(ctx context.Context, network string, limit time.Duration, send func(api.ConnectivityLoan) error) error {
	p, err := b.parts()
	if err != nil {
		return err
	}
	return b.lend(ctx, p, nil, p.checkSlots(network), true, limit, send)
}

// checkSlots are the default network's first slot and, if this node has a subnet there, another network's.
func (p *parts) checkSlots(network string) []probeSlot {
	slots := []probeSlot{{network: ipam.DefaultNetwork}}
	if slices.ContainsFunc(p.Networks.Subnets()[1:], func(s ipam.Subnet) bool { return s.Network == network }) {
		slots = append(slots, probeSlot{network: network})
	}
	return slots
}

// lend sends a loan of containers and temporary endpoints, and keeps those until it ends.
func (b *Backend) lend(ctx context.Context, p *parts, containers []api.ConnectivityEndpoint, slots []probeSlot, standIn bool, limit time.Duration, send func(api.ConnectivityLoan) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	id, end, err := b.loans.begin(cancel)
	if err != nil {
		return err
	}
	defer end()
	out := api.ConnectivityLoan{ID: id, Node: b.connectivityNode(p), Gateway: defaultGateway(), DNS: p.dnsServer()}
	endpoints, made, err := b.probeEndpoints(ctx, p, slots, standIn)
	defer b.probes.release(made)
	out.Node.Endpoints = append(containers, endpoints...)
	if err != nil {
		out.Node.Error = err.Error()
	}
	if err := send(out); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// probeEndpoints returns an endpoint for each slot that works, and the first error of the others. The caller
// releases the temporary ones, made. With standIn, a full network gets one of its running containers instead.
func (b *Backend) probeEndpoints(ctx context.Context, p *parts, slots []probeSlot, standIn bool) (all []api.ConnectivityEndpoint, made []*probeEndpoint, first error) {
	for _, slot := range slots {
		e, err := b.probes.acquire(ctx, p, slot)
		if err == nil {
			all, made = append(all, e.ConnectivityEndpoint), append(made, e)
			continue
		}
		if standIn && (errors.Is(err, ipam.ErrNoAvailableIP) || errors.Is(err, netsetup.ErrFull)) {
			if running := p.lendable(ctx, slot.network, 1); len(running) > 0 {
				all = append(all, running...)
				continue
			}
		}
		first = cmp.Or(first, fmt.Errorf("cannot create a temporary endpoint in network %s: %w", slot.network, err))
	}
	return all, made, first
}

// dnsServer returns the address of this node's DNS server; zero: it is switched off.
func (p *parts) dnsServer() netip.Addr {
	if !p.DNS {
		return netip.Addr{}
	}
	return p.Gateway()
}

// GiveBackEndpoints implements server.Connectivity.
func (b *Backend) GiveBackEndpoints(ctx context.Context, id string) error {
	b.loans.mu.Lock()
	l := b.loans.all[id]
	b.loans.mu.Unlock()
	if l == nil {
		return nil
	}
	l.cancel()
	select {
	case <-l.gone:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// connectivityNode is this node without endpoints.
func (b *Backend) connectivityNode(p *parts) api.ConnectivityNode {
	node := api.ConnectivityNode{Node: b.id.Name}
	p.View(func(s *ipam.State) {
		m, _ := s.Node(b.id.ID)
		node.Address = cmp.Or(hostTarget(s, m), p.Address().Addr())
	})
	return node
}

// lendable returns up to limit running endpoints of a network: those with the lowest addresses among those whose
// namespaces can be entered. In the default network they have the default route, for the test of the way out.
func (p *parts) lendable(ctx context.Context, network string, limit int) []api.ConnectivityEndpoint {
	list := p.Directory.Endpoints()
	slices.SortFunc(list, func(a, b agent.Endpoint) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Key.String(), b.Key.String()))
	})
	var out []api.ConnectivityEndpoint
	for _, e := range list {
		if len(out) == limit {
			break
		}
		up := e.State == agent.StateAttached || e.State == agent.StateProvisional
		// An external service passes pings on to its device, which may be off.
		isContainer := e.Key.Namespace != netsetup.ProbeNamespace && e.Key.Namespace != external.Namespace
		fitsNetwork := cmp.Or(e.Network, ipam.DefaultNetwork) == network && (network != ipam.DefaultNetwork || e.DefaultRoute)
		if !up || !isContainer || !fitsNetwork {
			continue
		}
		x := api.ConnectivityEndpoint{Namespace: e.Key.Namespace, Container: e.Key.ID, Ifname: e.Ifname, Address: e.Address, MTU: cmp.Or(e.MTU, p.Net.MTU()), Network: network}
		x.IPv6Address, _ = p.Net.EndpointIPv6(e.Owner)
		ns, err := p.openVerifiedNamespace(ctx, x.Ref())
		if err != nil {
			continue // on its way out, or somebody else's business
		}
		ns.Close()
		out = append(out, x)
	}
	return out
}

// defaultGateway returns the next hop of the host's default route with the best
// metric, the zero address where there is none.
func defaultGateway() netip.Addr {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	routes, _ := c.Routes() // unreadable: no gateway is probed
	return bestGateway(routes)
}

// bestGateway returns the next hop of the default route with the lowest metric that has one.
func bestGateway(routes []nlx.Route) netip.Addr {
	var best nlx.Route
	for _, r := range routes {
		if r.Dst.Bits() == 0 && r.Via.Is4() && (!best.Via.IsValid() || r.Metric < best.Metric) {
			best = r
		}
	}
	return best.Via
}
