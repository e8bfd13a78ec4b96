package publicports

import (
	"context"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// PreviewPortForward implements server.PublicPorts.
func (b *Backend) PreviewPortForward(ctx context.Context, f api.PortForward) (api.PublicView, error) {
	p, err := b.Parts()
	if err != nil {
		return api.PublicView{}, err
	}
	port := forwardedPort(f)
	if !admitsInternet(port) {
		return api.PublicView{}, nil
	}
	var targets []target
	p.Read(func(v replica.View) {
		listener, _ := v.NodeByName(f.Node)
		port.Addresses = advertisedHost(v.State, listener).openAt(f.HostAddress, false)
		targets = targetsOf(v, p.Forwards, f)
	})
	if _, forwarded := server.Forwarded(ctx); forwarded {
		targets = slices.DeleteFunc(targets, func(t target) bool { return t.node.ID != b.ID })
	}
	if len(targets) == 0 {
		gap := newGap(b.Name, cause.PortForward, "start the container first", "the target %s does not run, so its host names are unknown", f.Target)
		return api.PublicView{Items: []api.PublicPort{port}, Gaps: []api.CheckFinding{gap}}, nil
	}
	reports := make([]api.PublicView, len(targets))
	var asking sync.WaitGroup
	for i, t := range targets {
		asking.Go(func() { reports[i] = b.previewOn(ctx, p, t, f, port) })
	}
	asking.Wait()
	var view api.PublicView
	for _, report := range reports {
		view.Items, view.Gaps = append(view.Items, report.Items...), append(view.Gaps, report.Gaps...)
	}
	return view, nil
}

// target is a container to which a forwarded port can lead.
type target struct {
	node      ipam.Node
	container forwards.Container
}

// targetsOf returns one target for each node that runs a container to which f can lead.
func targetsOf(v replica.View, keeper *forwards.Keeper, f api.PortForward) (targets []target) {
	planned := portadmin.Planned(f)
	directory, hosts := keeper.Preview(v)
	directory.Ports = []ipam.PortForward{planned}
	directory.SetHosts(hosts)
	for _, c := range directory.Containers(planned) {
		if !slices.ContainsFunc(targets, func(t target) bool { return t.node.ID == c.Node }) {
			node, _ := v.Node(c.Node)
			targets = append(targets, target{node: node, container: c})
		}
	}
	return targets
}

// previewOn describes the planned port with one of its targets.
func (b *Backend) previewOn(ctx context.Context, p *Parts, t target, f api.PortForward, port api.PublicPort) api.PublicView {
	if t.node.ID == b.ID {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		s := b.newScan(ctx, p)
		port = s.withTarget(port, t.container)
		return api.PublicView{Items: []api.PublicPort{port}, Gaps: s.gaps}
	}
	report, gap := askPeer(ctx, p, t.node, func(c *client.Client, ctx context.Context) (api.PublicView, error) {
		return c.PreviewPortForward(ctx, f)
	})
	if gap == nil {
		return report
	}
	gap.Message += ", so the host names that " + f.Target + " may serve are unknown"
	port.TargetNode = t.node.Name
	return api.PublicView{Items: []api.PublicPort{port}, Gaps: []api.CheckFinding{*gap}}
}
