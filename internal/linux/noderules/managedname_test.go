package noderules

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

// verdictsWithNames sends all packets through the rules of n, after renaming some of mixedLinks. It returns the marks
// of the packets that pass, under the interfaces' original names.
func verdictsWithNames(t *testing.T, n Node, names map[string]string) map[packet]string {
	t.Helper()
	links := slices.Clone(mixedLinks)
	for i, l := range links {
		links[i].name = cmp.Or(names[l.name], l.name)
	}
	if n.Docker != nil {
		docker := *n.Docker
		docker.Uplinks = []string{cmp.Or(names["eth0"], "eth0"), "stellar-wg"}
		n.Docker = &docker
	}
	ports := []uint16{80, n.AgentPorts[0].Port(), translatedPort}
	r, packets := newRouter(t, links), allPackets(links, false, ports...)
	startWriter(t, r.NetNS, n)
	r.send(t, packets)
	passed, marks := r.passed(t, packets), map[packet]string{}
	for i, p := range allPackets(mixedLinks, false, ports...) {
		marks[p] = passed[packets[i]]
	}
	return marks
}

// TestNamesChangeNoVerdict checks that an uplink or a plain Docker bridge is treated the same under another name.
func TestNamesChangeNoVerdict(t *testing.T) {
	t.Parallel()
	lookalikes := map[string]string{"eth0": "br-storage", "br-plain": "br-static"}
	for name, tt := range map[string]struct {
		names  map[string]string
		change func(*Node)
	}{
		"lookalikes":                 {lookalikes, func(n *Node) { n.Lookalikes = []string{"br-storage", "br-static"} }},
		"lookalikes, without Docker": {lookalikes, func(n *Node) { n.Lookalikes, n.Docker = []string{"br-storage", "br-static"}, nil }},
		"custom bridge":              {map[string]string{"br-plain": "lab0"}, func(n *Node) { n.Docker.CustomBridges = []string{"lab0"} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := mixedHost()
			tt.change(&n)
			// The reference's uplink begins with "br-" too, so that the same shortcuts apply.
			reference := map[string]string{}
			if tt.names["eth0"] != "" {
				reference["eth0"] = "br-lan"
			}
			want, got := verdictsWithNames(t, n, reference), verdictsWithNames(t, n, tt.names)
			differences := 0
			for p := range want {
				// A shortcut may approve a packet for a published port; see compareVerdicts.
				onlyMarksDiffer := p.port == translatedPort && got[p] != "" && want[p] != ""
				if got[p] == want[p] || onlyMarksDiffer {
					continue
				}
				differences++
				if differences <= 10 {
					t.Errorf("%+v: got %s, want %s", p, cmp.Or(got[p], "dropped"), cmp.Or(want[p], "dropped"))
				}
			}
		})
	}
}

// TestUnknownPrefixedInterface covers an interface that appears while no agent runs. It may be a managed bridge or a
// lookalike, so its packets must neither skip --allow-from nor be dropped within the bridge.
func TestUnknownPrefixedInterface(t *testing.T) {
	t.Parallel()
	toContainer := packet{in: "br-storphaned", from: "203.0.113.7", to: "10.223.0.2", port: 80}
	withinBridge := packet{in: "br-storphaned", from: "10.99.0.129", to: "10.209.0.129", port: 80}
	for name, docker := range map[string]*Docker{"with Docker": mixedHost().Docker, "without Docker": nil} {
		n := mixedHost()
		n.Docker = docker
		if marks := verdictsWithNames(t, n, nil); marks[toContainer] != "" || marks[withinBridge] == "" {
			t.Errorf("%s: passed to a container: %t, within the bridge: %t", name, marks[toContainer] != "", marks[withinBridge] != "")
		}
	}
}

func TestExceptionExcludesLookalikes(t *testing.T) {
	t.Parallel()
	n := dockerHost()
	n.Lookalikes = []string{"br-storage"}
	e := Iptables{LinkPrefix: "veth", Uplinks: n.Lookalikes, DockerPresent: true}.Exception(n)
	for chain, list := range map[string][]string{"Forward": e.Forward, "Docker": e.Docker} {
		if text := strings.Join(list, "\n"); strings.Contains(text, ManagedBridgePrefix+"+") || !strings.Contains(text, n.Docker.Bridges[0].Name) {
			t.Errorf("%s must name the managed bridge without a pattern:\n%s", chain, text)
		}
	}
}
