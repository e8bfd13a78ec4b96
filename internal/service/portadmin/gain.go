package portadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service"
)

// GainedPorts implements server.GainedPorts.
func (b *Backend) GainedPorts(_ context.Context, planned []api.PlannedContainer) ([]api.PortForward, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	return GainedByContainers(p, planned), nil
}

// GainedByContainers returns the forwarded ports that will newly lead to containers which this node is about to get.
func GainedByContainers(p *service.Parts, planned []api.PlannedContainer) []api.PortForward {
	var added []zone.Host
	var joined []string
	local := p.LocalNames()
	for _, c := range planned {
		c.Connected = c.Connected || local != nil && slices.Contains(local.Connected, c.Network)
		h := HostOf(c)
		h.Node = p.Subnet.Node
		added = append(added, h)
		if c.Split {
			joined = append(joined, c.Project)
		}
	}
	return Gained(p, added, joined...)
}

// Gained returns the forwarded ports that will newly lead to hosts which this node is about to get. joined lists the
// projects that this node then shares with other machines.
func Gained(p *service.Parts, added []zone.Host, joined ...string) (ports []api.PortForward) {
	p.Read(func(v replica.View) {
		splits := project.SplitsOf(v.Placements()).AfterJoining(p.Subnet.Node, joined...)
		for _, f := range p.Forwards.GainedPorts(v, added, splits) {
			ports = append(ports, Describe(f))
		}
	})
	return ports
}

// HostOf returns a container's names as the replicated state will have them. It leaves the host's Node and Owner unset.
func HostOf(c api.PlannedContainer) zone.Host {
	h := zone.Host{Network: c.Network, Project: c.Project, Marks: zone.Marks{Connected: c.Connected, ServiceByLabel: c.ServiceLabel != ""}}
	if name := cmp.Or(c.ServiceLabel, c.Service); name != "" {
		h.Services = []string{strings.ToLower(name)}
	}
	for _, name := range append(slices.Clone(c.Names), c.Service) {
		h.Name = cmp.Or(h.Name, strings.ToLower(name))
		h.Aliases = append(h.Aliases, strings.ToLower(name))
	}
	return h
}
