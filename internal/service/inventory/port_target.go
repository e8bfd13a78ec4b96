package inventory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// forwardedTo returns the forwarded ports that may lead to a container of the given node.
func forwardedTo(c directory.Container, node ipam.NodeID, d forwards.Directory) (ports []api.PortForward) {
	if c.Stray {
		return nil
	}
	h := hostOf(c)
	h.Node = node
	for _, h.Network = range c.Networks {
		for _, f := range d.PortsTo(h) {
			ports = append(ports, portadmin.Describe(f))
		}
	}
	return ports
}

// hostOf returns a container's names as the replicated state has them while it runs. It leaves Node and Network unset.
func hostOf(c directory.Container) zone.Host {
	label := c.Labels[labels.Service]
	h := zone.Host{Owner: c.Namespace + "/" + c.ID, Project: c.Project, Marks: zone.Marks{ServiceByLabel: label != ""}}
	h.Name = zone.NameOf(c.Name, c.ID)
	if isOfCtr(c) {
		h.Name = zone.NameOf(c.Labels[labels.Hostname], c.ID)
	}
	if service := cmp.Or(label, c.Service); service != "" {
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

// StartCommand returns the command that starts a stopped container of a port's target on this node. It returns "" if it
// finds no such container.
func (inv *Inventory) StartCommand(ctx context.Context, target ipam.PortTarget) string {
	p, err := inv.parts()
	if err != nil {
		return ""
	}
	// If one engine does not answer, the other may have the target.
	all := p.Directory.Read(ctx, func(project, _ string) bool { return project == target.Project }).Containers
	d := forwards.Directory{Machines: []forwards.Machine{{Name: target.Node}}}
	for _, c := range all {
		isStopped := !slices.Contains([]api.ServiceState{api.ServiceRunning, api.ServicePaused, api.ServiceUnknown}, c.State)
		if isStopped && !c.Stray && target.IsSame(d.TargetOf(hostOf(c))) {
			return startCommand(c)
		}
	}
	return ""
}

func startCommand(c directory.Container) string {
	if !isOfCtr(c) {
		return EngineCommand(api.ServiceInstance{Namespace: c.Namespace, Name: c.Name}, "start")
	}
	ctr, id := "ctr --namespace "+shellescape.Quote(c.Namespace), shellescape.Quote(c.ID)
	start := fmt.Sprintf("%s task start -d %s", ctr, id)
	if hasExitedTask := c.State == api.ServiceCompleted || c.State == api.ServiceCrashed; hasExitedTask {
		return fmt.Sprintf("%s task rm %s && %s", ctr, id, start)
	}
	return start
}
