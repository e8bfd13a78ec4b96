package networks

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

func named(name, prefix string) ipam.CreateNetwork {
	return ipam.CreateNetwork{Name: name, Prefix: netip.MustParsePrefix(prefix), SubnetBits: 26, Namespaces: "default"}
}

// TestNetworkFailsAlone: the other networks bind addresses and are in force, the failed one names
// its cause everywhere, and it recovers without a change in the cluster.
func TestNetworkFailsAlone(t *testing.T) {
	t.Parallel()
	misfit := errors.New("does not fit")
	c := &cluster{t: t, state: state(t), invalid: map[string]error{"bad": misfit}}
	apply(t, c.state, named("bad", "10.1.0.0/24"))
	apply(t, c.state, named("good", "10.2.0.0/24"))
	bad, good := c.state.Access("bad").Changed, c.state.Access("good").Changed
	m, stop := c.start(t.TempDir())
	defer stop()
	bind := func(network string) error {
		_, err := m.Bind(t.Context(), holder.BindRequest{Owner: web(network), Network: network})
		return err
	}
	now, cancel := context.WithCancel(t.Context())
	cancel()
	_, late := m.InForce(now, good)
	if err := errors.Join(bind("good"), bind(ipam.DefaultNetwork), late); err != nil {
		t.Error(err)
	}
	if err := bind("bad"); !errors.Is(err, misfit) {
		t.Errorf("bind in the failed network: %v", err)
	}
	if at, err := m.InForce(now, bad); at >= bad || !errors.Is(err, misfit) {
		t.Errorf("the failed network is in force at %d: %v", at, err)
	}
	if got := m.Checks(); len(got) != 1 || got[0].State != api.Err || got[0].Problem != "network bad has failed on this node: does not fit" {
		t.Errorf("status: %+v", got)
	}
	c.mu.Lock()
	c.invalid = nil
	c.mu.Unlock()
	c.until("the network has recovered", func() bool { return len(m.Checks()) == 0 })
	if err := bind("bad"); err != nil {
		t.Error(err)
	}
}

func TestExistingReservedName(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t, named("host", "10.1.0.0/24"))}
	m, stop := c.start(t.TempDir())
	defer stop()
	if _, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("x"), Network: "host"}); err != nil {
		t.Error(err)
	}
	if got := m.Checks(); len(got) != 1 || got[0].State != api.Warn || !strings.Contains(got[0].Problem, "network host has a reserved name") || !strings.Contains(got[0].Fix, "stellar network rm") {
		t.Errorf("status: %+v", got)
	}
}

// TestNoClaimInFullNetwork: a node that joined after a network was full writes nothing to the log.
func TestNoClaimInFullNetwork(t *testing.T) {
	t.Parallel()
	full := named("full", "10.1.0.0/24")
	full.SubnetBits = 24
	late := ipam.NodeID(strings.Repeat("b", 32))
	c := &cluster{t: t, state: state(t, full, ipam.RegisterNode{Node: late, Name: "late", Mode: ipam.ModeBridge})}
	m := &Manager{cfg: Config{Node: late, Cluster: c}}
	before := c.state.Index()
	if err := m.claim(t.Context(), PlanOf(c.state, late).named()[0]); err == nil || !strings.Contains(err.Error(), "--add-subnet") {
		t.Errorf("claim: %v, want the command that adds a prefix", err)
	}
	if c.state.Index() != before {
		t.Error("a claim was proposed")
	}
}
