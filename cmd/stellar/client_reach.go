package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/ipam"
)

// printClientReach lists the destinations to which a WireGuard client can connect.
func printClientReach(ctx context.Context, cl *client.Client, name string, stderr io.Writer) {
	fmt.Fprintf(stderr, "Whoever has this configuration can connect to:\n"+
		"  every machine of the cluster: its published and forwarded ports, and its sshd and other programs unless its firewall blocks them\n"+
		"  the network %s: all ports of its containers, external services, laptops and phones\n", ipam.DefaultNetwork)
	if _, grants, err := cl.Networks(ctx); err != nil { // The client exists already, so the command must not fail.
		fmt.Fprintf(stderr, "  the networks that `stellar network allow %s` has opened, which are unknown: %v\n", ipam.DefaultNetwork, err)
	} else {
		printGrantedNetworks(grants, stderr)
	}
	fmt.Fprintf(stderr, "To cut the device off: stellar client rm %s\n", name)
}

// printGrantedNetworks prints a line for each network that a grant opens to the default network.
func printGrantedNetworks(grants []api.NetworkGrant, stderr io.Writer) {
	const allPorts = "all ports"
	ports := map[string][]string{}
	for _, g := range grants {
		if g.From == ipam.DefaultNetwork {
			ports[g.To] = append(ports[g.To], cmp.Or(g.Port, allPorts))
		}
	}
	for _, network := range slices.Sorted(maps.Keys(ports)) {
		open := strings.Join(ports[network], ", ")
		if slices.Contains(ports[network], allPorts) {
			open = allPorts
		}
		fmt.Fprintf(stderr, "  the network %s: %s of its containers and external services\n", network, open)
	}
}
