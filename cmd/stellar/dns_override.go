package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// recordNotice explains who gets a record whose typed name may be a public one.
type recordNotice struct {
	record   zone.Record // as the cluster has stored it
	settings []api.Setting
	networks []api.Network
	grants   []api.NetworkGrant
}

func (n recordNotice) hasNetwork(name string) bool {
	return slices.ContainsFunc(n.networks, func(network api.Network) bool { return network.Name == name })
}

func (n recordNotice) print(stderr io.Writer) {
	name, target := n.record.PublicName(), n.record.Value()
	if !n.record.Override {
		if strings.Count(name, ".") > 1 { // The usual form NAME.NETWORK needs no explanation.
			fmt.Fprintf(stderr, "%s is a name in the network %s, so it overrides no public name.\n", name, zone.LastLabel(name))
		}
		return
	}
	if target == name {
		fmt.Fprintf(stderr, "%s keeps its public address, even below a wildcard.\n", name)
		return
	}
	fmt.Fprintf(stderr, "Laptops, phones and the containers that reach the target now get this record in place of the public address of %s.\n", name)
	targetKey := api.SettingName + strings.TrimSuffix(n.record.Target, "."+zone.Domain)
	isRecord := slices.ContainsFunc(n.settings, func(s api.Setting) bool { return s.Key == api.SettingName+target || s.Key == targetKey })
	network := zone.LastLabel(strings.TrimSuffix(n.record.Target, "."+zone.Domain))
	switch {
	case n.record.Target == "" || isRecord:
	case !strings.Contains(target, "."):
		fmt.Fprintf(stderr, "warning: a container %s runs in no network or in several, so each client looks for that name only in its own networks. "+
			"To select a network, repeat the command with the target %[1]s.NETWORK\n", target)
	case !zone.InZone(n.record.Target):
		fmt.Fprintf(stderr, "The cluster has no network %s, so the target %s is looked up as a public name.\n", network, target)
	case n.hasNetwork(network):
		explainTargetNetwork(network, n.grants, stderr)
	}
}

// explainTargetNetwork says which networks resolve an override whose target is in the given network.
func explainTargetNetwork(network string, grants []api.NetworkGrant, stderr io.Writer) {
	askers := []string{network}
	for _, g := range grants {
		if g.To == network && !slices.Contains(askers, g.From) {
			askers = append(askers, g.From)
		}
	}
	fmt.Fprintf(stderr, "These networks reach its target: %s. Containers in other networks keep the public address.\n", strings.Join(askers, ", "))
	if !slices.Contains(askers, ipam.DefaultNetwork) {
		fmt.Fprintf(stderr, "To let laptops and phones connect by HTTPS: stellar network allow %s %s --port tcp/443\n", ipam.DefaultNetwork, network)
	}
}
