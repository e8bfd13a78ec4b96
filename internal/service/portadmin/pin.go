package portadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// PinCommand returns the `port add` that pins f to the target that a selector stands for. The command keeps the port's
// allow-list.
func PinCommand(f api.PortForward, selector string) string {
	f.AllowFrom, f.Masquerade = "", false
	return AddCommand(f) + zone.PinFlag(selector)
}

// resolveName fills in the Target and the Network of f, given the values of --network and --pin. The stored port keeps
// its network, unless --pin selects a target that runs only in other networks.
func (c cluster) resolveName(f, stored ipam.PortForward, network, selector string) (_ ipam.PortForward, err error) {
	selected := slices.DeleteFunc(slices.Clone(c.hosts), func(h zone.Host) bool { return !h.IsCalled(f.Target) || !c.Owners().Matches(selector, &h) })
	runsInStoredNetwork := slices.ContainsFunc(selected, func(h zone.Host) bool { return h.Network == stored.Network })
	movesAway := selector != "" && len(selected) > 0 && !runsInStoredNetwork
	_, storedNetworkExists := c.state.Network(stored.Network)
	if network == "" && storedNetworkExists && stored.Target == f.Target && !movesAway {
		network = stored.Network
	}
	if len(selected) == 0 { // A refusal then names the targets that the user can choose.
		selected = c.hosts
	}
	f.Target, f.Network, err = findNetwork(c.state, selected, f.Target, network)
	return f, err
}

// chooseTarget returns the target that a selector stands for, or the running target that f's name means on the port's node
// if the selector is empty. stored is the present pin of the port. The result has no Owner if the target does not run.
func (c cluster) chooseTarget(f ipam.PortForward, stored ipam.NameOwner, selector string) (zone.Choice, error) {
	d := c.withPort(f)
	if nearest := d.Nearest(f); selector == "" && len(nearest) == 1 {
		return nearest[0], nil
	}
	running, selected := d.Select(f, ""), d.Select(f, selector)
	switch {
	case len(selected) == 1:
		return selected[0], nil
	case len(selected) > 1 && selector == "":
		return zone.Choice{}, api.Errorf(api.CodeConflict, "%d unrelated targets are called %s in network %s", len(selected), f.Target, f.Network).
			WithHint(zone.SelectorHint(selected))
	case len(selected) > 1:
		return zone.Choice{}, api.Errorf(api.CodeConflict, "--pin %s matches %d unrelated targets called %s", input.Quote(selector), len(selected), f.Target).
			WithHint(zone.SelectorHint(selected))
	case selector == "":
		const pinAhead = "start it first; or pin the port in advance, with --pin NODE/PROJECT for a compose service, or --pin NODE for a container"
		return zone.Choice{}, api.Errorf(api.CodeNotFound, "no running container is called %s in network %s", f.Target, f.Network).
			WithHint(input.Suggest(f.Target, targetNames(c.hosts), pinAhead))
	case zone.SelectorNames(selector, stored): // A script may repeat the command while the target is stopped.
		stored.Namespace = cmp.Or(stored.Namespace, ipam.DefaultNamespace)
		return zone.Choice{NameOwner: stored}, nil
	case len(running) == 0:
		return zone.Choice{NameOwner: futureTarget(f.Target, selector)}, nil
	}
	return zone.Choice{}, api.Errorf(api.CodeNotFound, "--pin %s matches no running target called %s in network %s", input.Quote(selector), f.Target, f.Network).
		WithHint("start that target first; or " + zone.SelectorHint(running))
}

// futureTarget returns the target with the given name that a selector stands for, if no such target runs. NODE/PROJECT
// is that project's service, and NODE is a container.
func futureTarget(name, selector string) ipam.NameOwner {
	node, projectName, _ := strings.Cut(strings.ToLower(selector), "/")
	if projectName == "" {
		return ipam.NameOwner{Node: node, Name: name, Namespace: ipam.DefaultNamespace}
	}
	return ipam.NameOwner{Node: node, Project: projectName, Service: name, Namespace: ipam.DefaultNamespace}
}

// FetchReports implements forwards.FetchReports.
func FetchReports(ctx context.Context, p *Parts, id ipam.NodeID) (map[ipam.ListenPort]forwards.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var node ipam.Node
	p.View(func(s *ipam.State) { node, _ = s.Node(id) })
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return nil, err
	}
	answers, err := c.PortForwards(ctx, api.PortForwardQuery{Index: indexOf(p)})
	if err != nil {
		return nil, err
	}
	_, d := p.Forwards.Routes()
	reports := map[ipam.ListenPort]forwards.Report{}
	for _, f := range d.Ports {
		i := slices.IndexFunc(answers, func(answer api.PortForward) bool { return Is(answer, f) })
		if i < 0 {
			continue
		}
		report := forwards.Report{Masquerade: answers[i].Masquerade}
		if answers[i].Container != "" {
			report.Pin = answers[i].Pin
		}
		reports[f.ListenPort] = report
	}
	return reports, nil
}
