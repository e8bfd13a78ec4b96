package project

import (
	"slices"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestAreReplicas(t *testing.T) {
	t.Parallel()
	splits := SplitsOf(slices.Values([]ipam.Placement{
		{Node: "a", Project: "shop", Joined: true},
		{Node: "b", Project: "shop", Joined: true},
		{Node: "a", Project: "panel", Services: "web"},
		{Node: "b", Project: "panel", Services: "web"},
	}))
	service := func(node ipam.NodeID, project, name string) Identity {
		return Identity{Node: node, Project: project, Service: name}
	}
	for _, c := range []struct {
		name string
		a, b Identity
		want bool
	}{
		{"one service of a split project", service("a", "shop", "web"), service("b", "shop", "web"), true},
		{"a machine without a record beside a joined machine", service("a", "shop", "web"), service("c", "shop", "Web"), true},
		{"two machines that have not joined the split project", service("c", "shop", "web"), service("d", "shop", "web"), false},
		{"two services of a split project", service("a", "shop", "web"), service("b", "shop", "db"), false},
		{"two projects of one name", service("a", "panel", "web"), service("b", "panel", "web"), false},
		{"a scaled service on one machine", service("a", "panel", "web"), service("a", "panel", "web"), true},
		{"one service name in two projects", service("a", "shop", "web"), service("b", "panel", "web"), false},
		{"containers without a service", Identity{Node: "a"}, Identity{Node: "b"}, false},
		{"the same label", Identity{Node: "a", ServiceLabel: "api"}, Identity{Node: "b", ServiceLabel: "API"}, true},
		{"different labels", Identity{Node: "a", ServiceLabel: "api"}, Identity{Node: "b", ServiceLabel: "web"}, false},
		{"a label that equals a compose service", Identity{Node: "a", ServiceLabel: "web"}, service("b", "shop", "web"), false},
	} {
		if forward, backward := splits.AreReplicas(c.a, c.b), splits.AreReplicas(c.b, c.a); forward != c.want || backward != c.want {
			t.Errorf("%s: got %t, and %t in reverse order; want %t", c.name, forward, backward, c.want)
		}
	}
}

func TestSharesNames(t *testing.T) {
	t.Parallel()
	splits := Splits{"shop": {"a", "b"}}
	composed := func(node ipam.NodeID, project, service string) Identity {
		return Identity{Node: node, Project: project, Service: service}
	}
	for _, c := range []struct {
		name string
		a, b Identity
		want bool
	}{
		{"two services of a split project", composed("a", "shop", "web"), composed("b", "shop", "db"), true},
		{"two projects of one name", composed("a", "panel", "web"), composed("b", "panel", "web"), false},
		{"two projects on one machine", composed("a", "blue", "web"), composed("a", "green", "web"), false},
		{"one label", Identity{Node: "a", Project: "blue", ServiceLabel: "web"}, Identity{Node: "b", ServiceLabel: "Web"}, true},
		{"a label and a compose service", composed("a", "blue", "web"), Identity{Node: "b", ServiceLabel: "web"}, false},
		{"containers without a service", Identity{Node: "a"}, Identity{Node: "b"}, false},
	} {
		if forward, backward := splits.SharesNames(c.a, c.b), splits.SharesNames(c.b, c.a); forward != c.want || backward != c.want {
			t.Errorf("%s: got %t, and %t in reverse order; want %t", c.name, forward, backward, c.want)
		}
	}
}
