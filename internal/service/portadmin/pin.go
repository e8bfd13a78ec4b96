package portadmin

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/engine/runline"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// PinCommand returns the `port add` that pins f to the target that a selector stands for. The command keeps the port's
// allow-list.
func PinCommand(f api.PortForward, selector string) string {
	f.AllowFrom = ""
	return AddCommand(f) + pinFlag(selector)
}

func pinFlag(selector string) string { return " --pin " + runline.Quote(selector) }

// preparePin returns an error if the cluster cannot store an operator's pin now. Otherwise this node's replica is current
// afterwards. Unlike a failed proposal, the error proves that nothing has changed.
func preparePin(ctx context.Context, p *service.Parts) error {
	err := membership.Outcome(p.Store.LinearizableRead(ctx))
	if err == nil {
		p.View(func(s *ipam.State) { err = refuseOlderMembers(s, ipam.ChosenPinLevel, "--pin") })
	}
	return err
}

// withChosenPin fills in the network and the pin of f, given the values of --network and --pin. hosts lists all
// containers of the cluster.
func withChosenPin(s *ipam.State, d forwards.Directory, hosts []zone.Host, f ipam.PortForward, network, selector string) (_ ipam.PortForward, err error) {
	node, _, _ := strings.Cut(selector, "/")
	if d.ByName(strings.ToLower(node)).ID == "" {
		return f, refuseUnknownNode(s, node)
	}
	var stored ipam.PortForward
	if i := slices.IndexFunc(d.Ports, func(o ipam.PortForward) bool { return o.ListenPort == f.ListenPort }); i >= 0 {
		stored = d.Ports[i]
	}
	selected := slices.DeleteFunc(slices.Clone(hosts), func(h zone.Host) bool { return !h.IsCalled(f.Target) || !d.Matches(selector, h) })
	runsOnlyElsewhere := len(selected) > 0 && !slices.ContainsFunc(selected, func(h zone.Host) bool { return h.Network == stored.Network })
	_, storedNetworkExists := s.Network(stored.Network)
	storedNetworkFits := storedNetworkExists && stored.Target == f.Target && !runsOnlyElsewhere
	if network == "" && storedNetworkFits {
		network = stored.Network
	}
	if len(selected) == 0 { // The refusal below then names the targets that the user can choose.
		selected = hosts
	}
	if f.Target, f.Network, err = findNetwork(s, selected, f.Target, network); err != nil {
		return f, err
	}
	d.Ports = []ipam.PortForward{f}
	d.SetHosts(hosts)
	targets := d.Select(f, selector)
	namesStoredPin := strings.EqualFold(selector, stored.Pin.Node) || strings.EqualFold(selector, forwards.QualifiedSelector(stored.Pin))
	if len(targets) == 0 && namesStoredPin && f.SameTarget(stored) { // A script may repeat the command while the target is stopped.
		targets = append(targets, stored.Pin)
	}
	if len(targets) != 1 {
		return f, refuseSelector(d, f, selector, targets)
	}
	f.Pin, f.PinChosen = targets[0], true
	return f, nil
}

// refuseSelector returns the error for a value of --pin that stands for no target, or for several.
func refuseSelector(d forwards.Directory, f ipam.PortForward, selector string, targets []ipam.PortTarget) error {
	refusal := api.Errorf(api.CodeNotFound, "--pin %s matches no running target called %s in network %s", input.Quote(selector), f.Target, f.Network)
	fixes := []string{"start that target first"}
	choices := d.Choices(f)
	if len(targets) > 0 {
		refusal = api.Errorf(api.CodeConflict, "--pin %s matches %d unrelated targets called %s", input.Quote(selector), len(targets), f.Target)
		fixes = nil
		choices = slices.DeleteFunc(choices, func(c forwards.Choice) bool { return !slices.ContainsFunc(targets, c.IsSame) })
	}
	// The hint has no whole command, because the user may have typed further flags, such as --allow-from.
	for _, c := range choices[:min(len(choices), maxChoices)] {
		fixes = append(fixes, "for "+c.String()+", use"+pinFlag(c.Selector))
	}
	return refusal.WithHint(strings.Join(fixes, "; or "))
}

// FetchReports implements forwards.Sources.Reports.
func FetchReports(ctx context.Context, p *service.Parts, id ipam.NodeID) (map[ipam.ListenPort]forwards.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var node ipam.Node
	p.View(func(s *ipam.State) { node, _ = s.Node(id) })
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return nil, err
	}
	// The node must not answer for an earlier port with the same number. A restored log can end before a port's revision.
	_, d := p.Forwards.Routes()
	var added uint64
	for _, h := range d.Histories {
		added = max(added, h.Added.Index)
	}
	answers, err := c.PortForwards(ctx, api.PortForwardQuery{Index: min(added, indexOf(p))})
	if err != nil {
		return nil, err
	}
	reports := map[ipam.ListenPort]forwards.Report{}
	for _, f := range d.Ports {
		if i := slices.IndexFunc(answers, func(answer api.PortForward) bool { return Is(answer, f) }); i >= 0 {
			reports[f.ListenPort] = forwards.Report{Container: answers[i].Container, Pin: answers[i].Pin, Former: answers[i].FormerTarget}
		}
	}
	return reports, nil
}
