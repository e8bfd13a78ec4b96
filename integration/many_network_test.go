//go:build release

package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// All nodes follow the state. Only some have a host whose kernel they change, because this
// machine's processors would be the limit of more.
const manyNetworkNodes, manyNetworkHosts = 64, 8

// TestManyNodesNetworks: followers put a new network in force, and its removal, also when a
// network of the same name and prefix comes next.
func TestManyNodesNetworks(t *testing.T) {
	t.Parallel()
	m := newManyWithHosts(t)
	for range 3 {
		m.createAndRemoveNetwork()
	}
	m.equal(m.crowds)
}

func newManyWithHosts(t testing.TB) *many {
	t.Helper()
	var paths []string
	for _, h := range testx.NewLAN(t, manyNetworkHosts).Hosts {
		paths = append(paths, h.Path)
	}
	m := newMany(t, manyNetworkNodes, 2)
	m.follow()
	m.crowds[0].call("Crowd.Host", paths, &None{}, 2*quiet)
	return m
}

// createAndRemoveNetwork returns the time from the proposal of a network until it was in force on all hosts.
func (m *many) createAndRemoveNetwork() time.Duration {
	m.t.Helper()
	leader, _ := m.leader()
	var created, removed Change
	var since []int64
	leader.call("Server.CreateNetwork", "staging", &created, quiet)
	m.crowds[0].call("Crowd.InForce", created.Index, &since, 2*quiet) // its own timeout names the node
	took := time.Duration(slices.Max(since) - created.Began)
	leader.call("Server.RemoveNetwork", "staging", &removed, quiet)
	m.crowds[0].call("Crowd.InForce", removed.Index, &since, 2*quiet)
	return took
}

// CreateNetwork proposes a network.
func (m *manyServer) CreateNetwork(name string, r *Change) error {
	ctx, cancel := context.WithTimeout(context.Background(), quiet)
	defer cancel()
	c := ipam.CreateNetwork{Name: name, SubnetBits: 26, Namespaces: "default"}
	r.Began = monotonic()
	var err error
	m.node.store.View(func(s *ipam.State) { c.Prefix, err = s.FreePrefix(c.SubnetBits, nil) })
	if err != nil {
		return err
	}
	if _, err := m.node.propose(ctx, []ipam.Command{c}); err != nil {
		return err
	}
	m.node.store.View(func(s *ipam.State) { r.Index = s.Access(name).Changed })
	return nil
}

// RemoveNetwork does that.
func (m *manyServer) RemoveNetwork(name string, r *Change) error {
	ctx, cancel := context.WithTimeout(context.Background(), quiet)
	defer cancel()
	_, err := m.node.propose(ctx, []ipam.Command{ipam.RemoveNetwork{Name: name}})
	m.node.store.View(func(s *ipam.State) { r.Index = s.Index() })
	return err
}

// Host gives the first followers a host each, whose kernel they keep as the cluster says.
func (m *manyCrowd) Host(hosts []string, _ *None) error {
	m.hosts = len(hosts)
	for i, path := range hosts {
		if err := m.list[i].host(path); err != nil {
			return fmt.Errorf("%s: %w", m.list[i].id.Short(), err)
		}
	}
	return nil
}

func (n *crowdNode) host(path string) error {
	ctx := context.Background()
	host, err := os.Open(path)
	if err != nil {
		return err
	}
	var network ipam.Network
	var subnet ipam.Subnet
	n.store.View(func(s *ipam.State) {
		network, _ = s.Network(ipam.DefaultNetwork)
		subnet, _ = s.SubnetIn(ipam.DefaultNetwork, n.id)
	})
	kernel, err := netsetup.New(netsetup.Config{Node: n.id, Network: network.Prefix, Subnet: subnet.Prefix, Masquerade: true, HostNS: host, Logger: processLog})
	if err != nil {
		return err
	}
	if err := kernel.Ensure(ctx); err != nil {
		return err
	}
	n.networks = networks.New(networks.Config{
		Node: n.id, File: filepath.Join(n.dir, "networks.json"), Cluster: crowdState{n}, Kernel: kernel, Logger: processLog,
		Allocator: holder.Config{JournalPath: filepath.Join(n.dir, "journal"), Store: n.store}, Phase: func(string) {},
	})
	if err := n.networks.Start(ctx, networks.Network{Network: network, Subnet: subnet}, nil); err != nil {
		return err
	}
	changed := n.networks.Changed
	n.seen.told.Store(&changed)
	for _, run := range []func(context.Context) error{kernel.Run, n.networks.Run} {
		go run(ctx) //nolint:errcheck // until the process ends
	}
	return nil
}

// InForce waits until all followers with a host keep to the state of an index, and answers since when.
func (m *manyCrowd) InForce(index uint64, at *[]int64) error {
	*at = make([]int64, m.hosts)
	errs := make([]error, m.hosts)
	ctx, cancel := context.WithTimeout(context.Background(), quiet)
	defer cancel()
	inParallel(m.hosts, m.hosts, func(i int) {
		if now, err := m.list[i].networks.InForce(ctx, index); now < index {
			errs[i] = fmt.Errorf("%s is at %d of %d: %w", m.list[i].id.Short(), now, index, err)
		}
		(*at)[i] = monotonic()
	})
	return errors.Join(errs...)
}

// crowdState is the state as networks.Manager asks for it.
type crowdState struct{ n *crowdNode }

func (f crowdState) View(fn func(*ipam.State)) { f.n.store.View(fn) }
func (f crowdState) Barred() error             { return nil }

func (f crowdState) Read(fn func(replica.View)) {
	f.View(func(s *ipam.State) { fn(replica.View{State: s, CaughtUp: true}) })
}

func (f crowdState) Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error {
	_, err := f.n.propose(ctx, append([]ipam.Command{c}, more...))
	return err
}
