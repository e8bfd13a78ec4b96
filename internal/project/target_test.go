package project

import (
	"testing"

	"stellar.io/stellar/ipam"
)

func TestAreNamesakes(t *testing.T) {
	t.Parallel()
	splits := Splits{"shop": {"a", "b"}}
	service := func(node ipam.NodeID, project, name string) Target {
		return Target{Identity: Identity{Node: node, Project: project, Service: name}}
	}
	connected := func(t Target) Target { t.Connected = true; return t }
	labelled := func(t Target) Target { t.ServiceLabel = t.Service; return t }
	external := func(node ipam.NodeID) Target { return Target{Identity: Identity{Node: node}, External: true} }
	for _, c := range []struct {
		name                  string
		a, b                  Target
		namesakes, mayReplace bool
	}{
		{"connected networks of two machines", connected(service("a", "p", "web")), connected(service("b", "p", "web")), true, false},
		{"a connected and a managed network", connected(service("a", "p", "web")), service("b", "p", "web"), true, false},
		{"one service in managed networks", service("a", "p", "web"), service("b", "p", "web"), false, true},
		{"two projects in managed networks", service("a", "p", "web"), service("b", "q", "web"), false, false},
		{"a split project", connected(service("a", "shop", "web")), connected(service("b", "shop", "web")), false, true},
		{"one label", connected(labelled(service("a", "p", "web"))), connected(labelled(service("b", "q", "web"))), false, true},
		{"two projects on one machine", service("a", "blue", "web"), service("a", "green", "web"), true, false},
		{"two projects with one label", labelled(service("a", "blue", "web")), labelled(service("a", "green", "web")), false, true},
		{"a service and another project's container", service("a", "trial", "web"), service("a", "edge", "proxy"), true, false},
		{"a service and a container of its project", service("a", "edge", "web"), service("a", "edge", "proxy"), false, true},
		{"a service and a plain container of that name", service("a", "p", "web"), Target{Identity: Identity{Node: "a"}, Name: "web"}, true, false},
		{"an alias in two projects", service("a", "blue", "app"), service("a", "green", "app"), false, true},
		{"an alias of a plain container", connected(service("a", "p", "web")), connected(service("a", "", "")), false, true},
		{"an external service and a container", external("a"), service("a", "", ""), true, false},
		{"two external services", external("a"), external("b"), true, false},
		{"one external service", external("a"), external("a"), false, true},
	} {
		for _, pair := range [][2]Target{{c.a, c.b}, {c.b, c.a}} {
			namesakes, mayReplace := splits.AreNamesakes("web", pair[0], pair[1]), splits.MayReplace("web", pair[0], pair[1])
			if namesakes != c.namesakes || mayReplace != c.mayReplace {
				t.Errorf("%s: namesakes %t, may replace %t; want %t, %t", c.name, namesakes, mayReplace, c.namesakes, c.mayReplace)
			}
		}
	}
}
