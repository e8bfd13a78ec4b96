package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"testing"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// fixedCluster is a Cluster that is only read. It does not change while a device runs.
type fixedCluster struct {
	Cluster
	state    *ipam.State
	caughtUp bool
}

func (r *fixedCluster) View(fn func(*ipam.State)) { fn(r.state) }

func (r *fixedCluster) Read(fn func(replica.View)) {
	fn(replica.View{State: r.state, CaughtUp: r.caughtUp})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tunnelEnd gives a node of the fixture a WireGuard interface on host, and publishes its key.
func (f *fixture) tunnelEnd(name string, host *testx.NetNS, link, address string) tunnel.Config {
	f.t.Helper()
	private, errPrivate := tunnel.NewKey()
	public, errPublic := private.Public()
	noError(f.t, errors.Join(errPrivate, errPublic))
	cfg := tunnel.Config{Name: fmt.Sprintf("r%d-%s", os.Getpid(), name), Port: 9640, Private: private, Address: netip.MustParseAddr(address)}
	host.WireGuard(f.t, cfg.Name)
	f.do(ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: link + ":9640", Version: ipam.VersionOf("test"), Mode: ipam.ModeBridge})
	f.do(ipam.SetFacts{Facts: ipam.Facts{Node: nodeID(name), Key: public, Port: cfg.Port, Link: netip.MustParseAddr(link)}})
	return cfg
}

// runDevice runs d on host until stop is called.
func runDevice(t *testing.T, host *testx.NetNS, d *tunnel.Device) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- host.Do(func() error { return d.Run(ctx, func() {}) }) }()
	return func() {
		cancel()
		noError(t, <-ended)
	}
}

// TestAdvanceAfterRestart: a session that an earlier process has set up counts, whether the routes or
// the tunnel's peers are compared first. Otherwise the IPv6 route is deleted, and the IPv4 route
// leaves the tunnel before the peer accepts plain packets.
func TestAdvanceAfterRestart(t *testing.T) {
	f := newFixture(t)
	hosts := testx.NewLAN(t, 2).Hosts
	a, b := f.tunnelEnd("a", hosts[0], "192.0.2.1", "172.16.0.1"), f.tunnelEnd("b", hosts[1], "192.0.2.2", "172.16.4.1")
	f.encrypt(ipam.EncryptAlways)

	toA := routes.TunnelPeers(f.state, nodeID("b"))
	var peer *tunnel.Device
	noError(t, hosts[1].Do(func() (err error) {
		peer, err = tunnel.Open(b, func() ([]tunnel.Peer, bool) { return toA, true })
		return err
	}))
	defer func() { noError(t, peer.Close()) }()
	defer runDevice(t, hosts[1], peer)()

	cfg := Config{
		Self: nodeID("a"), Source: a.Address, Link: netip.MustParseAddr("192.0.2.1"), File: f.file, Tunnel: a, Logger: slog.New(slog.DiscardHandler),
		IPv6: func() IPv6 { return IPv6{Prefix: netip.MustParsePrefix("fd00:a::/96")} },
	}
	start := func(r *fixedCluster) (w *Ways) {
		noError(t, hosts[0].Do(func() (err error) {
			w, err = New(cfg, r)
			return errors.Join(err, w.lack)
		}))
		t.Cleanup(func() { noError(t, w.Close()) })
		return w
	}
	tunnelled := func(w *Ways) error {
		wants := routes.Wants{Subnet: netip.MustParsePrefix("172.16.0.0/22")}
		w.Advance(&wants)
		if p := wants.Peers[0]; p.Path != routes.Tunnel || p.IPv6.Path != routes.Tunnel {
			return fmt.Errorf("IPv4: %s (%s), IPv6: %s (%s)", p.Path, p.Why, p.IPv6.Path, p.IPv6.Why)
		}
		return nil
	}

	r := &fixedCluster{state: f.state, caughtUp: true}
	w := start(r)
	stop := runDevice(t, hosts[0], w.device)
	wait.Until(t, "a handshake", func() error {
		if len(w.Endpoints()) == 0 {
			return errors.New("none yet")
		}
		return tunnelled(w)
	})
	stop()
	f.encrypt("") // b never confirms it
	r.state = f.state
	noError(t, tunnelled(w))
	if !w.save() {
		t.Fatal(w.saveErr)
	}

	if err := tunnelled(start(r)); err != nil {
		t.Errorf("before the tunnel's first round: %v", err)
	}

	r = &fixedCluster{state: ipam.New()}
	w = start(r)
	stop = runDevice(t, hosts[0], w.device)
	wait.Until(t, "the tunnel's first round", func() error {
		if w.Contacts() == nil {
			return errors.New("not yet")
		}
		return nil
	})
	stop()
	r.state, r.caughtUp = f.state, true
	if err := tunnelled(w); err != nil {
		t.Errorf("after a round with an empty replica: %v", err)
	}
}
