package compose

import (
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func TestNetworksToKeep(t *testing.T) {
	t.Parallel()
	grants := []api.NetworkGrant{{From: "default", To: "granted"}, {From: "granting", To: "default"}}
	for _, tt := range []struct {
		name          string
		change        func(*api.Network)
		movesServices bool
		want          []string
	}{
		{name: "the defaults", change: func(*api.Network) {}},
		{name: "an exit", change: func(n *api.Network) { n.Exit = "server" }, want: []string{"back"}},
		{name: "an allow-list", change: func(n *api.Network) { n.AllowFrom = ipam.AllowPrivate }, want: []string{"back"}},
		{name: "a second namespace", change: func(n *api.Network) { n.Namespaces = []string{"default", "team"} }, want: []string{"back"}},
		{name: "all namespaces", change: func(n *api.Network) { n.Namespaces = []string{"*"} }, want: []string{"back"}},
		{name: "discovery", change: func(n *api.Network) { n.Discovery = true }, want: []string{"back"}},
		{name: "a grant to it", change: func(n *api.Network) { n.Name = "granted" }, want: []string{"granted"}},
		{name: "a grant from it", change: func(n *api.Network) { n.Name = "granting" }, want: []string{"granting"}},
		{name: "all machines may go down at once", change: func(n *api.Network) { n.Discovery, n.Nodes = true, 2 }, want: []string{"back"}},
		{name: "a move", change: func(n *api.Network) { n.Discovery, n.Nodes = true, 2 }, movesServices: true},
		{name: "a move from the last node", change: func(n *api.Network) { n.Discovery = true }, movesServices: true, want: []string{"back"}},
		{name: "a move with an exit", change: func(n *api.Network) { n.Exit, n.Nodes = "server", 2 }, movesServices: true, want: []string{"back"}},
		{name: "no node", change: func(n *api.Network) { n.Discovery, n.Nodes = true, 0 }, want: []string{"back", "front"}},
	} {
		front := api.Network{Name: "front", Project: "shop", AllowFrom: ipam.AllowNone, Namespaces: []string{"default"}, Nodes: 1}
		back := front
		back.Name = "back"
		tt.change(&back)
		got := slices.Compact(networksToKeep([]api.Network{back, front}, grants, tt.movesServices))
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
