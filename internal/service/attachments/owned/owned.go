// Package owned attaches the network namespaces that the agent's own process has created. It makes the calls that a CNI
// client would cause, under the name of a reserved CNI network.
package owned

import (
	"context"
	"net/netip"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/ipam"
)

const ifname = "eth0"

// Endpoints implements external.Endpoints.
type Endpoints struct {
	Agent      *agent.Agent
	CNINetwork string
}

// Attach implements external.Endpoints.
func (o Endpoints) Attach(ctx context.Context, name, network, path string) error {
	_, err := o.Agent.Add(ctx, agent.Request{Network: o.CNINetwork, ContainerID: name, Ifname: ifname, NetNS: path, Hostname: name, Realm: network})
	return err
}

// Detach implements external.Endpoints.
func (o Endpoints) Detach(ctx context.Context, selected func(name string) bool) error {
	_, err := o.Agent.CollectUnknown(ctx, o.CNINetwork, false, func(name, _ string) bool { return !selected(name) })
	return err
}

// Lookup implements external.Endpoints.
func (o Endpoints) Lookup(name string) (lease netip.Addr, hostIfname string, up bool) {
	list := o.Agent.EndpointsWith(func(e *agent.Endpoint) bool {
		return e.Owner.Kind == ipam.OwnerCNI && e.Owner.Namespace == o.CNINetwork && e.Owner.ID == name
	})
	if len(list) == 0 {
		return netip.Addr{}, "", false
	}
	e := list[0]
	return e.Address, e.HostIfname, e.State == agent.StateAttached || e.State == agent.StateProvisional
}
