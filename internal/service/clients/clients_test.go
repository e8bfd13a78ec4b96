package clients

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// bed is a cluster in memory: the real state, and leases that are bound at once.
type bed struct {
	state  *ipam.State
	leases map[ipam.Owner]netip.Addr
	down   error // of the next proposals
}

func id(name string) ipam.NodeID { return ipam.NodeID(strings.Repeat(fmt.Sprintf("%x", name[0]), 16)) }

func (b *bed) apply(t *testing.T, c ...ipam.Command) {
	t.Helper()
	for _, c := range c {
		if err := b.Propose(t.Context(), c); err != nil {
			t.Fatalf("%T: %v", c, err)
		}
	}
}

// member adds a node; without a key it has no WireGuard.
func (b *bed) member(t *testing.T, name, address string, facts ipam.Facts) {
	t.Helper()
	b.apply(t, ipam.RegisterNode{Node: id(name), Name: name, MachineID: name, Address: address + ":9640", Version: ipam.VersionOf("v1"), Mode: ipam.ModeBridge, Role: ipam.RoleServer},
		ipam.ClaimSubnet{Node: id(name), Network: ipam.DefaultNetwork})
	if facts.Node = id(name); facts.Port != 0 {
		facts.Key = [32]byte{name[0]}
		b.apply(t, ipam.SetFacts{Facts: facts})
	}
}

func newBed(t *testing.T) *bed {
	t.Helper()
	b := &bed{state: ipam.New(), leases: map[ipam.Owner]netip.Addr{}}
	b.apply(t, ipam.InitCluster{ClusterID: string(id("x")), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	return b
}

func (b *bed) View(read func(*ipam.State))  { read(b.state) }
func (b *bed) Read(read func(replica.View)) { read(replica.View{State: b.state, CaughtUp: true}) }
func (b *bed) EachPeer(fn func(ipam.Node)) {
	for n := range b.state.Nodes() {
		if n.ID != id("a") {
			fn(n)
		}
	}
}

func (b *bed) Relay(_ context.Context, to ipam.NodeID, _ string) (*client.Client, error) {
	n, _ := b.state.Node(to)
	return nil, api.Errorf(api.CodeUnreachable, "%s is asked", n.Name)
}

func (b *bed) Propose(_ context.Context, c ipam.Command, _ ...ipam.Command) error {
	if b.down != nil {
		return b.down
	}
	data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
	if err != nil {
		return err
	}
	out, err := b.state.Apply(b.state.Index()+1, data)
	if err != nil {
		return err
	}
	return out.Results[0].Err
}

func (b *bed) Bind(_ context.Context, r holder.BindRequest) (holder.Lease, error) {
	addr, ok := b.leases[r.Owner]
	if !ok {
		addr = netip.AddrFrom4([4]byte{172, 16, 0, byte(9 + len(b.leases))})
		b.leases[r.Owner] = addr
	}
	return holder.Lease{Owner: r.Owner, Addr: addr}, nil
}

func (b *bed) Release(_ context.Context, o ipam.Owner) error {
	delete(b.leases, o)
	return nil
}

func (b *bed) held() (out []holder.Lease) {
	for o, a := range b.leases {
		out = append(out, holder.Lease{Owner: o, Addr: a})
	}
	return out
}

// called is when the laptop did.
var called = time.Unix(1_000_000, 0)

func (b *bed) backend() *Backend {
	return New(id("a"), func() (*Parts, error) {
		sub, _ := b.state.SubnetIn(ipam.DefaultNetwork, id("a"))
		return &Parts{
			Cluster: b, Subnet: sub, Leases: b, Held: b.held, DNS: netip.MustParseAddr("169.254.1.1"),
			Look: func() ([]tunnel.Contact, error) {
				return []tunnel.Contact{{Node: routes.ClientPeer("laptop"), Handshake: called}}, nil
			},
		}, nil
	})
}

func TestChoose(t *testing.T) {
	t.Parallel()
	open, hidden := ipam.Facts{Port: 9640}, ipam.Facts{Port: 9640, Hidden: true}
	for _, tt := range []struct {
		name  string
		make  func(t *testing.T, b *bed)
		asked string
		want  string // the member, or a part of the error
	}{
		{"this one", func(t *testing.T, b *bed) {
			b.member(t, "b", "203.0.113.1", open)
			b.member(t, "a", "203.0.113.2", open)
		}, "", "a"},
		{"one that can be called from everywhere", func(t *testing.T, b *bed) {
			b.member(t, "a", "192.168.1.2", open)
			b.member(t, "b", "192.168.1.3", open)
			b.member(t, "c", "203.0.113.1", open)
		}, "", "c"},
		{"no hidden one, none without WireGuard, none that is drained", func(t *testing.T, b *bed) {
			b.member(t, "a", "203.0.113.1", hidden)
			b.member(t, "b", "203.0.113.2", ipam.Facts{})
			b.member(t, "c", "203.0.113.3", open)
			b.apply(t, ipam.DrainNode{Node: id("c"), Drain: true})
			b.member(t, "d", "192.168.1.4", open)
		}, "", "d"},
		{"there is none", func(t *testing.T, b *bed) { b.member(t, "a", "203.0.113.1", hidden) }, "", "no node can accept clients"},
		{"the one that is asked for", func(t *testing.T, b *bed) {
			b.member(t, "a", "203.0.113.1", open)
			b.member(t, "b", "192.168.1.2", open)
		}, "b", "b"},
		{"a hidden one is asked for", func(t *testing.T, b *bed) {
			b.member(t, "a", "203.0.113.1", open)
			b.member(t, "b", "192.168.1.2", hidden)
		}, "b", "b is behind a NAT"},
		{"one without WireGuard is asked for", func(t *testing.T, b *bed) { b.member(t, "a", "203.0.113.1", ipam.Facts{}) }, "a", "a has no WireGuard"},
		{"one that was removed is asked for", func(t *testing.T, b *bed) {
			b.member(t, "a", "203.0.113.1", open)
			b.member(t, "b", "203.0.113.2", open)
			b.apply(t, ipam.RemoveNode{Node: id("b"), Force: true})
		}, "b", "b was removed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t)
			tt.make(t, b)
			asked := ipam.NodeID("")
			if tt.asked != "" {
				asked = id(tt.asked)
			}
			n, err := choose(b.state, id("a"), asked)
			if err != nil && strings.Contains(err.Error(), tt.want) && api.CodeOf(err) == api.CodeConflict {
				return
			}
			if err != nil || n.Name != tt.want {
				t.Errorf("%s, %v", n.Name, err)
			}
		})
	}
}

func TestClient(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.member(t, "a", "203.0.113.1", ipam.Facts{Port: 51820})
	b.member(t, "b", "203.0.113.2", ipam.Facts{Port: 9640})
	e := b.backend()
	got, err := e.AddClient(t.Context(), api.ClientSpec{Name: "laptop", Key: [32]byte{1}})
	if err != nil || got.Via != "a" || got.Endpoint.String() != "203.0.113.1:51820" || got.Key != [32]byte{'a'} || fmt.Sprint(got.Reaches) != "[172.16.0.0/12 169.254.1.1/32]" {
		t.Fatalf("%+v, %v", got, err)
	}
	if again, err := e.AddClient(t.Context(), api.ClientSpec{Name: "laptop", Key: [32]byte{1}}); err != nil || again.Address != got.Address {
		t.Errorf("again: %+v, %v", again, err)
	}
	_, err = e.AddClient(t.Context(), api.ClientSpec{Name: "laptop", Key: [32]byte{2}})
	if x, ok := errors.AsType[*api.Error](err); !ok || x.Code != api.CodeConflict || !strings.Contains(x.Hint, "stellar client rm laptop") {
		t.Errorf("another laptop: %v", err)
	}
	if _, err := e.AddClient(t.Context(), api.ClientSpec{Name: "phone", Key: [32]byte{3}, Via: string(id("b"))}); err == nil || err.Error() != "b is asked" {
		t.Errorf("by another member: %v", err)
	}
	if list, err := e.Clients(t.Context()); err != nil || len(list) != 1 || list[0].Via != "a" || !list[0].Handshake.Equal(called) {
		t.Errorf("%+v, %v", list, err)
	}

	// What was begun in vain is released, and what a client has is not.
	b.down = errors.New("no leader")
	if _, err := e.AddClient(t.Context(), api.ClientSpec{Name: "tablet", Key: [32]byte{4}}); !errors.Is(err, b.down) {
		t.Errorf("without a leader: %v", err)
	}
	b.down = nil
	container := ipam.Owner{Kind: ipam.OwnerContainer, ID: "web", Interface: "eth0"}
	b.leases[container] = netip.MustParseAddr("172.16.0.99")
	settle := func(want int) {
		t.Helper()
		p, _ := e.parts()
		e.settle(t.Context(), p)
		if _, there := b.leases[container]; !there || len(b.leases) != want {
			t.Errorf("leases are %v", b.leases)
		}
	}
	settle(2)
	if c, err := e.RemoveClient(t.Context(), "laptop"); err != nil || c.Address != got.Address {
		t.Errorf("%+v, %v", c, err)
	}
	settle(1)
	if _, err := e.RemoveClient(t.Context(), "laptop"); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("again: %v", err)
	}
}

// TestClientReachesAllRanges: AllowedIPs cover the networks outside the cluster's range, too.
func TestClientReachesAllRanges(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.member(t, "a", "203.0.113.1", ipam.Facts{Port: 51820})
	b.apply(t, ipam.CreateNetwork{Name: "big", Prefix: netip.MustParsePrefix("10.99.0.0/16"), SubnetBits: 26, Namespaces: "default"},
		ipam.CreateNetwork{Name: "staging", Prefix: netip.MustParsePrefix("172.31.255.0/24"), SubnetBits: 26, Namespaces: "default"})
	got, err := b.backend().AddClient(t.Context(), api.ClientSpec{Name: "laptop", Key: [32]byte{1}})
	if want := "[172.16.0.0/12 10.99.0.0/16 169.254.1.1/32]"; err != nil || fmt.Sprint(got.Reaches) != want {
		t.Errorf("got %v, %v, want %s", got.Reaches, err, want)
	}
}
