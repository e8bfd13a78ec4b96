package catalog

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/ipam"
)

type fakePinner struct{ onHost, set []bridgepin.Pin }

func (p *fakePinner) Observe() ([]bridgepin.Pin, error) { return slices.Clone(p.onHost), nil }
func (p *fakePinner) Add(int, time.Time) error          { return nil }

func (p *fakePinner) Set(pins []bridgepin.Pin, _ time.Time) (bool, error) {
	p.set = pins
	return false, nil
}

// TestSavedAddressOfRestartedContainer restarts a container while the agent is stopped. The next agent must neither
// list nor pin the saved Docker address, which may now be another container's.
func TestSavedAddressOfRestartedContainer(t *testing.T) {
	t.Parallel()
	kept, restarted := netip.MustParsePrefix("172.18.0.2/16"), netip.MustParsePrefix("172.18.0.3/16")
	pinner := &fakePinner{onHost: []bridgepin.Pin{
		{Addr: kept.Addr(), Port: "kept"}, {Addr: restarted.Addr(), Port: "old"}, {Addr: restarted.Addr().Next(), Port: "unlisted"},
	}}
	db, web := running("db", "10.1.0.2"), running("web", "10.1.0.3")
	db.DockerAddresses, web.DockerAddresses = map[string]netip.Prefix{ipam.DefaultNetwork: kept}, map[string]netip.Prefix{ipam.DefaultNetwork: restarted}
	a, _ := newTestNodes(t)
	a.cfg.Pinner = pinner
	a.apply(ipam.RemoveNode{Node: nodeID("b"), Force: true})
	a.switchOn()
	expectPinned := func(want []bridgepin.Pin) {
		t.Helper()
		a.count()
		a.stop()
		if listed := a.keeper.Load().state.withDockerAddress(a.cfg.Node); len(listed) != len(want) || !slices.Equal(pinner.set, want) {
			t.Errorf("%d Docker addresses are listed, and the pins are %v; want %v", len(listed), pinner.set, want)
		}
	}
	a.start()
	a.connect(db, web)
	pins := slices.Clone(pinner.onHost[:2])
	for i, c := range []directory.Container{db, web} {
		pins[i].Container = containerID(a.cfg.Node, c.Key)[:12]
	}
	expectPinned(pins)
	pinner.onHost[1].Port = "new"
	a.start()
	expectPinned(pins[:1])
}
