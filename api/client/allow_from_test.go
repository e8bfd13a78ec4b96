package client

import (
	"context"
	"testing"

	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/api/stellar/v1/stellarv1connect"
	"stellar.io/stellar/ipam"
)

// oldAgent and oldNetworks answer as an agent of level 2 does. Their other methods panic.
type (
	oldAgent    struct{ stellarv1connect.AgentClient }
	oldNetworks struct {
		stellarv1connect.NetworksClient
	}
)

func (oldAgent) Version(context.Context, *stellarv1.VersionRequest) (*stellarv1.VersionResponse, error) {
	return &stellarv1.VersionResponse{Version: "old"}, nil
}

func (oldNetworks) Inspect(context.Context, *stellarv1.NetworksInspectRequest) (*stellarv1.NetworksInspectResponse, error) {
	return &stellarv1.NetworksInspectResponse{Network: &stellarv1.Network{Name: "staging"}}, nil
}

// TestAllowFromOldAgent: an agent that would ignore the sources is not sent the request.
func TestAllowFromOldAgent(t *testing.T) {
	t.Parallel()
	c := &Client{agent: oldAgent{}, networks: oldNetworks{}}
	_, initErr := c.InitCluster(t.Context(), api.ClusterSpec{AllowFrom: ipam.AllowNone})
	_, createErr := c.CreateNetwork(t.Context(), api.NetworkSpec{Name: "staging", AllowFrom: ipam.AllowNone})
	_, setErr := c.SetNetwork(t.Context(), api.NetworkChange{Name: "staging", AllowFrom: ipam.AllowNone})
	for name, err := range map[string]error{"init": initErr, "create": createErr, "set": setErr} {
		if api.CodeOf(err) != api.CodeConflict {
			t.Errorf("%s: %v", name, err)
		}
	}
	if d, err := c.Network(t.Context(), "staging"); err != nil || d.AllowFrom != ipam.AllowAny {
		t.Errorf("an old agent's network allows %q (%v), want any", d.AllowFrom, err)
	}
}

// recordingPorts counts the ports that it is asked to open. If isOld is true, it ignores allow-lists and pins.
type recordingPorts struct {
	stellarv1connect.PortsClient
	isOld  bool
	opened int
}

func (p *recordingPorts) Add(_ context.Context, m *stellarv1.PortsAddRequest) (*stellarv1.PortsAddResponse, error) {
	if !m.GetDryRun() {
		p.opened++
	}
	port := &stellarv1.PortForward{}
	if !p.isOld {
		port.AllowFrom, port.Pin = m.GetAllowFrom(), &stellarv1.PortTarget{Node: m.GetPin()}
	}
	return &stellarv1.PortsAddResponse{Port: port}, nil
}

// TestPortAllowFromOldAgent: an agent that would ignore a port's allow-list is not asked to open the port.
func TestPortAllowFromOldAgent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		isOld  bool
		list   ipam.AllowFrom
		opened int
	}{
		{true, ipam.AllowPrivate, 0},
		{true, ipam.AllowAny, 1},
		{true, "", 1},
		{false, ipam.AllowPrivate, 1},
	} {
		ports := &recordingPorts{isOld: tt.isOld}
		c := &Client{ports: ports}
		_, err := c.AddPortForward(t.Context(), api.PortForwardSpec{Port: "2222", Target: "git", AllowFrom: tt.list})
		if refused := api.CodeOf(err) == api.CodeConflict; ports.opened != tt.opened || refused != (tt.opened == 0) {
			t.Errorf("%+v: %d ports are opened: %v", tt, ports.opened, err)
		}
	}
}

// TestPortPinOldAgent checks that an agent which would ignore a pin is not asked to open the port.
func TestPortPinOldAgent(t *testing.T) {
	t.Parallel()
	for _, isOld := range []bool{true, false} {
		ports := &recordingPorts{isOld: isOld}
		c := &Client{ports: ports}
		_, err := c.AddPortForward(t.Context(), api.PortForwardSpec{Port: "2222", Target: "git", Pin: "home"})
		refused, opened := api.CodeOf(err) == api.CodeConflict, ports.opened > 0
		if refused != isOld || opened == isOld {
			t.Errorf("old agent %t: %d ports are opened: %v", isOld, ports.opened, err)
		}
	}
}
