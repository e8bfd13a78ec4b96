// Package clients lets machines outside the cluster in, such as laptops: each calls one
// member by WireGuard and has an address of that member's subnet. No other node needs to know.
//
// What it promises:
//   - a client is in the replicated state or it is not. Tunnel, routes and the lease of its
//     address follow from that (package routes, Run), so that whatever dies in between is
//     made up for;
//   - a member has to be called, so one behind a NAT lets nobody in.
package clients

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

const (
	// listPatience is how long a member may take to tell of its clients' connections.
	listPatience = 2 * time.Second
	// settleEvery is how often leases are compared with the clients without a reason.
	settleEvery = 10 * time.Second
)

// Cluster is what this package needs of the membership.
type Cluster interface {
	membership.Peers
	View(func(*ipam.State))
	replica.Reader
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// Leases are those of this node's subnet.
type Leases interface {
	Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error)
	Release(ctx context.Context, o ipam.Owner) error
}

// Parts are what the node has once it belongs to a cluster.
type Parts struct {
	Cluster Cluster
	Subnet  ipam.Subnet
	Leases  Leases
	// Held returns all leases of the subnet.
	Held func() []holder.Lease
	// Look tells how the tunnel's peers stand.
	Look func() ([]tunnel.Contact, error)
	// DNS answers names, zero without; Search are the domains for those that are not complete.
	DNS    netip.Addr
	Search []string
}

// Backend answers the API for clients. Make it with New; Run it while the node has its parts.
type Backend struct {
	id    ipam.NodeID
	parts func() (*Parts, error)
	loop  *loop.Loop
	// adding is locked from the lease of an address to the client that has it.
	adding sync.Mutex
}

var _ server.Clients = (*Backend)(nil)

// New returns the backend of the node id. parts returns what is missing as an error.
func New(id ipam.NodeID, parts func() (*Parts, error)) *Backend {
	return &Backend{id: id, parts: parts, loop: loop.New(loop.Config{})}
}

// Changed is to be called when the clients may have changed. It does not block.
func (b *Backend) Changed() {
	b.loop.Wake()
}

// Run releases the addresses of clients that are no more, until ctx ends.
func (b *Backend) Run(ctx context.Context) error {
	b.loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if p, err := b.parts(); err == nil {
			b.settle(ctx, p)
		}
		return loop.TickWithin(settleEvery), nil
	})
	return nil
}

// settle releases what no client has. An error is the journal's, which says so itself: it is
// tried again.
func (b *Backend) settle(ctx context.Context, p *Parts) {
	b.adding.Lock()
	defer b.adding.Unlock()
	for _, l := range p.Held() {
		if l.Owner.Kind != ipam.OwnerClient {
			continue
		}
		gone := false
		p.Cluster.Read(func(v replica.View) {
			_, _, exists := v.Client(l.Owner.ID)
			gone = v.CaughtUp && !exists
		})
		if gone {
			_ = p.Leases.Release(ctx, l.Owner)
		}
	}
}

// AddClient implements server.Clients.
func (b *Backend) AddClient(ctx context.Context, s api.ClientSpec) (api.ClientAccess, error) {
	p, err := b.parts()
	if err != nil {
		return api.ClientAccess{}, err
	}
	var via ipam.Node
	p.Cluster.View(func(st *ipam.State) {
		if err = free(st, s); err == nil {
			via, err = choose(st, b.id, ipam.NodeID(s.Via))
		}
	})
	if err != nil {
		return api.ClientAccess{}, err
	}
	if via.ID == b.id {
		return b.letIn(ctx, p, s)
	}
	c, err := p.Cluster.Relay(ctx, via.ID, via.Address)
	if err != nil {
		return api.ClientAccess{}, err
	}
	s.Via = string(via.ID)
	return c.AddClient(ctx, s)
}

// free refuses a name that another client has.
func free(s *ipam.State, spec api.ClientSpec) error {
	c, l, taken := s.Client(spec.Name)
	if !taken || c.Key == spec.Key {
		return nil
	}
	via, _ := s.Node(l.Node)
	return api.Errorf(api.CodeConflict, "client %s already exists and connects through %s", spec.Name, via.Name).
		WithHint("choose another name, or first: stellar client rm " + spec.Name)
}

// choose returns the member that a client is to call: the one that is asked for, else one
// that can be called, best from everywhere, best this one.
func choose(s *ipam.State, self, asked ipam.NodeID) (ipam.Node, error) {
	if asked != "" {
		n, _ := s.Node(asked)
		return n, callable(s, n)
	}
	var able []ipam.Node
	for n := range s.Nodes() {
		if callable(s, n) == nil && !n.Draining {
			able = append(able, n)
		}
	}
	if len(able) == 0 {
		return ipam.Node{}, api.Errorf(api.CodeConflict, "no node can accept clients: each is behind a NAT, has no WireGuard or is drained").
			WithHint("forward a UDP port to a node; then, " + hint.SetConfig("advertise", "IP:PORT").On("that node").Quoted() + "; `stellar check` shows WireGuard problems")
	}
	rank := func(n ipam.Node) int {
		at, _ := netip.ParseAddrPort(n.Address)
		switch {
		case at.Addr().IsPrivate():
			return 2
		case at.Addr().Is6(): // not every laptop has it
			return 1
		}
		return 0
	}
	elsewhere := func(n ipam.Node) int {
		if n.ID == self {
			return 0
		}
		return 1
	}
	return slices.MinFunc(able, func(a, b ipam.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), elsewhere(a)-elsewhere(b), cmp.Compare(a.Name, b.Name))
	}), nil
}

// callable says why a client cannot call a member.
func callable(s *ipam.State, n ipam.Node) error {
	const other = "choose another node with --via, or omit --via"
	f, known := s.Facts(n.ID)
	at, err := netip.ParseAddrPort(n.Address)
	switch {
	case n.Removed || n.ID == "":
		return api.Errorf(api.CodeConflict, "node %s was removed", n.Name).WithHint(other)
	case known && f.Hidden:
		return api.Errorf(api.CodeConflict, "node %s is behind a NAT, so clients cannot connect to it", n.Name).WithHint(other)
	case !known || f.Key == [32]byte{} || err != nil || !at.IsValid():
		return api.Errorf(api.CodeConflict, "node %s has no WireGuard", n.Name).WithHint(other)
	}
	return nil
}

// letIn adds a client of this node.
func (b *Backend) letIn(ctx context.Context, p *Parts, s api.ClientSpec) (out api.ClientAccess, err error) {
	b.adding.Lock()
	defer b.adding.Unlock()
	defer b.Changed() // what was begun in vain is released
	// The lease is an entry of its own, so check the limit before it.
	p.Cluster.View(func(st *ipam.State) { err = st.Admit(ipam.AddClient{Client: ipam.Client{Name: s.Name}}) })
	if err != nil {
		return out, err
	}
	owner := ipam.ClientOwner(s.Name)
	l, err := p.Leases.Bind(ctx, holder.BindRequest{Owner: owner})
	if err != nil {
		return out, membership.Outcome(err)
	}
	err = p.Cluster.Propose(ctx, ipam.AddClient{Fence: p.Subnet.Fence(), Addr: l.Addr, Client: ipam.Client{Name: s.Name, Key: s.Key}})
	if err != nil {
		return out, err
	}
	p.Cluster.View(func(st *ipam.State) {
		n, _ := st.Node(b.id)
		f, _ := st.Facts(b.id)
		at, _ := netip.ParseAddrPort(n.Address)
		out = api.ClientAccess{
			Client: api.Client{Name: s.Name, Address: l.Addr, Via: n.Name}, Endpoint: netip.AddrPortFrom(at.Addr(), f.Port), Key: f.Key,
			Reaches: st.Ranges(), DNS: p.DNS, Search: p.Search,
		}
	})
	if out.DNS.IsValid() && !slices.ContainsFunc(out.Reaches, func(r netip.Prefix) bool { return r.Contains(out.DNS) }) {
		out.Reaches = append(out.Reaches, netip.PrefixFrom(out.DNS, out.DNS.BitLen()))
	}
	return out, nil
}

// Clients implements server.Clients.
func (b *Backend) Clients(ctx context.Context) ([]api.Client, error) {
	p, err := b.parts()
	if err != nil {
		return nil, err
	}
	var out []api.Client
	vias := map[ipam.NodeID]bool{} // that are to be asked
	p.Cluster.View(func(s *ipam.State) {
		for c, l := range s.Clients() {
			n, _ := s.Node(l.Node)
			out = append(out, api.Client{Name: c.Name, Address: l.Addr, Via: n.Name})
			vias[n.ID] = n.ID != b.id
		}
	})
	contacts, err := p.Look()
	if err != nil {
		return nil, err
	}
	for _, c := range contacts {
		for i := range out {
			if c.Node == routes.ClientPeer(out[i].Name) {
				out[i].Handshake = c.Handshake
			}
		}
	}
	if _, forwarded := server.Forwarded(ctx); forwarded || len(out) == 0 {
		return out, nil
	}
	answers := membership.AskPeers(ctx, some{p.Cluster, vias}, listPatience, func(ctx context.Context, c *client.Client) ([]api.Client, error) { return c.Clients(ctx) })
	for _, a := range answers {
		for i := range out {
			if out[i].Via != a.Node.Name {
				continue
			}
			if a.Err != nil {
				out[i].Silent = a.Node.Name + " does not answer"
			}
			for _, c := range a.Value {
				if c.Name == out[i].Name {
					out[i].Handshake = c.Handshake
				}
			}
		}
	}
	return out, nil
}

// some are those of the other members that are wanted.
type some struct {
	membership.Peers
	wanted map[ipam.NodeID]bool
}

func (s some) EachPeer(fn func(ipam.Node)) {
	s.Peers.EachPeer(func(n ipam.Node) {
		if s.wanted[n.ID] {
			fn(n)
		}
	})
}

// RemoveClient implements server.Clients. The member that it calls need not answer: it cuts
// the client off as soon as it hears of it.
func (b *Backend) RemoveClient(ctx context.Context, name string) (api.Client, error) {
	p, err := b.parts()
	if err != nil {
		return api.Client{}, err
	}
	var via ipam.Node
	out := api.Client{Name: name}
	found := false
	p.Cluster.View(func(s *ipam.State) {
		var l ipam.Lease
		_, l, found = s.Client(name)
		via, _ = s.Node(l.Node)
		out.Address, out.Via = l.Addr, via.Name
	})
	if !found {
		return out, api.Errorf(api.CodeNotFound, "no client %q", name).
			WithHint("`stellar client ls` lists the clients; removing a node also removes its clients")
	}
	return out, p.Cluster.Propose(ctx, ipam.RemoveClient{Node: via.ID, Name: name})
}
