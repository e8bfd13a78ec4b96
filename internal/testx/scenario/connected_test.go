package scenario

import (
	"maps"
	"slices"
	"testing"
)

// wantedConnectedFeatures lists what ConnectedSeeds must contain. An event counts if it happens to a container in
// connected networks, or to the node of such a container.
var wantedConnectedFeatures = []string{
	"a peer on the same bridge", "a connected peer on another node", "a peer without Docker", "a grant", "the laptop", "a stranger at a forwarded port",
	"a guest at a private network", "several networks", "only internal networks", "an exit", "bridge", "routed", string(Ufw),
	string(Attach), string(Detach), string(Recreate), string(Reboot), string(KillAgent), string(FlushFirewall), string(Join),
	string(Restore), string(RestoreElsewhere), string(Rejoin), string(Replace),
}

// connectedFeatures returns what a scenario does with containers in connected networks.
func connectedFeatures(s Scenario) map[string]bool {
	has := map[string]bool{}
	add := func(name string, present bool) {
		if present {
			has[name] = true
		}
	}
	w := s.Start
	for _, e := range s.Events {
		w = w.After(e)
		for i, c := range w.Containers {
			if !w.InConnectedNetworks(i) || !w.On(c.Node) {
				continue
			}
			concernsNode := !slices.Contains([]Kind{Attach, Detach, Recreate}, e.Kind)
			add(string(e.Kind), e.Node == c.Node && (concernsNode || e.Container == i))
			add("several networks", len(c.Networks) > 1)
			add("only internal networks", w.internal(Source{FromContainer, i}))
			add("an exit", w.usesExit(Source{FromContainer, i}, w.Settings))
			add(w.Nodes[c.Node].Mode, true)
			add(string(w.Nodes[c.Node].Iptables), true)
		}
		for _, p := range w.Paths() {
			isPrivate := p.At == AtContainer && w.Networks[p.Network].AllowFrom == "private" && !w.Networks[p.Network].Project
			add("a guest at a private network", isPrivate && p.From.Kind == FromGuest && w.InConnectedNetworks(p.To) && w.Reach(p) == Forbidden)
			if !w.InConnectedNetworks(p.To) || w.Reach(p) != Allowed {
				continue
			}
			add("a stranger at a forwarded port", p.Forwarded && p.From.Kind == FromInternet)
			add("the laptop", p.From.Kind == FromLaptop)
			if p.At == AtContainer && p.From.Kind == FromContainer {
				add("a peer on the same bridge", w.OnOneBridge(p.From, Endpoint{p.To, p.Network}))
				add("a connected peer on another node", w.Bridged(p.From) && w.NodeOf(p.From) != w.Host(p))
				add("a peer without Docker", !w.Nodes[w.NodeOf(p.From)].Docker)
				add("a grant", w.SourceNetwork(p) != p.Network)
			}
		}
	}
	return has
}

func TestConnectedSeedsCoverEverything(t *testing.T) {
	has := map[string]bool{}
	for _, seed := range ConnectedSeeds {
		maps.Copy(has, connectedFeatures(GenerateConnected(seed, Events)))
	}
	for _, feature := range wantedConnectedFeatures {
		if !has[feature] {
			t.Errorf("no seed has connected networks with: %s", feature)
		}
	}
}
