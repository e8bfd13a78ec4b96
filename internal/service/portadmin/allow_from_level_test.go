package portadmin

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"stellar.io/stellar/ipam"
)

// loneState applies each proposal at once.
type loneState struct {
	state *ipam.State
	level int // the highest level of any proposal
}

func (s *loneState) View(read func(*ipam.State)) { read(s.state) }

func (s *loneState) Propose(_ context.Context, first ipam.Command, more ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: append([]ipam.Command{first}, more...)}.Encode()
	if err != nil {
		return err
	}
	level, _, levelErr := ipam.EntryLevel(data)
	s.level = max(s.level, level)
	outcome, err := s.state.Apply(s.state.Index()+1, data)
	for _, r := range outcome.Results {
		err = errors.Join(err, r.Err)
	}
	return errors.Join(levelErr, err)
}

func TestAllowFromAnyRaisesNoLevel(t *testing.T) {
	t.Parallel()
	cluster := &loneState{state: ipam.New()}
	err := cluster.Propose(t.Context(),
		ipam.InitCluster{ClusterID: "00112233445566778899aabbccddeeff", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: "0123456789abcdef0123456789abcdef", Name: "server", Mode: ipam.ModeBridge})
	port, parseErr := parseForward("server", "443", "traefik")
	if err := errors.Join(err, parseErr); err != nil {
		t.Fatal(err)
	}
	add := func(list ipam.AllowFrom) ipam.AllowFrom {
		t.Helper()
		command := ipam.AddPortForward{ListenPort: port.ListenPort, Network: ipam.DefaultNetwork, Target: port.Target, TargetPort: port.TargetPort, AllowFrom: list}
		if err := proposeAdd(t.Context(), cluster, command); err != nil {
			t.Fatal(err)
		}
		return cluster.state.PortForwards()[0].AllowFrom
	}
	add(ipam.AllowAny)
	if cluster.level >= ipam.PortAllowFromLevel {
		t.Errorf("a port for everyone has level %d", cluster.level)
	}
	if restricted, opened := add(ipam.AllowPrivate), add(ipam.AllowAny); restricted != ipam.AllowPrivate || opened != "" {
		t.Errorf("the port's list is %q, and then %q", restricted, opened)
	}
}
