package portadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// ForwardedTo returns the forwarded ports that may lead to a container of the given node.
func ForwardedTo(c directory.Container, node ipam.NodeID, d forwards.Directory) (ports []api.PortForward) {
	if c.Stray {
		return nil
	}
	h := hostOf(c)
	h.Node = node
	for _, h.Network = range c.Networks {
		for _, f := range d.PortsTo(h) {
			ports = append(ports, Describe(f))
		}
	}
	return ports
}

// hostOf returns a container's names as the replicated state has them while it runs. It leaves Node and Network unset.
func hostOf(c directory.Container) zone.Host {
	h := zone.Host{Owner: c.Namespace + "/" + c.ID, Project: c.Project, Marks: zone.Marks{ServiceByLabel: c.ServiceLabel != ""}}
	h.Name = zone.NameOf(c.Name, c.ID)
	if isOfCtr(c) {
		h.Name = zone.NameOf(c.Labels[labels.Hostname], c.ID)
	}
	if service := cmp.Or(c.ServiceLabel, c.Service); service != "" {
		h.Services = []string{strings.ToLower(service)}
	}
	for _, name := range slices.Concat([]string{c.Name, c.Service}, c.Aliases) {
		h.Aliases = append(h.Aliases, strings.ToLower(name))
	}
	return h
}

// isOfCtr reports whether neither Docker nor nerdctl has created a container.
func isOfCtr(c directory.Container) bool {
	return !c.IsDocker() && c.Labels[nerdctlstate.Name] == ""
}

// findStartCommand returns the command that starts a stopped container of a port's target on this node. It returns "" if
// it finds no such container.
func findStartCommand(ctx context.Context, p *Parts, target ipam.NameOwner) string {
	// If one engine does not answer, the other may have the target.
	now := p.Directory.Read(ctx, func(project, _ string) bool { return project == target.Project })
	d := forwards.Directory{Machines: []forwards.Machine{{Name: target.Node}}}
	for _, c := range now.Containers {
		isDown := c.IsStopped() || c.State == api.ServiceRestarting
		if isDown && !c.Stray && target.IsSame(d.TargetOf(hostOf(c))) {
			return netmode.StartCommand(api.ServiceInstance{Namespace: c.Namespace, Name: c.Name, Container: c.ID, State: c.State})
		}
	}
	return ""
}
