package scenario

import (
	"fmt"
	"go/build"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// shapedFastPath is the feature in which containers' packets pass a shaper without a tunnel.
const shapedFastPath = "a direct route to a node with a shaper and the fast path"

// exitEvents are the events that the fixed seeds must cause at one end of an exit's tunnel.
var exitEvents = []Kind{PowerOff, StopAgent, Reboot, FlushFirewall, Restore}

// features names what a scenario contains.
func features(s Scenario) map[string]bool {
	has := map[string]bool{}
	add := func(name string, present bool) { has[name] = has[name] || present }
	w := s.Start
	homes := map[int]bool{}
	for _, i := range w.Members() {
		n := w.Nodes[i]
		add("site "+string(w.Kind(i)), true)
		add("mode "+n.Mode, true)
		add("small MTU", w.Sites[n.Site].MTU > 0)
		add("firewall", n.Firewall)
		add("iptables: "+string(n.Iptables), true)
		add("ufw-docker", n.Iptables == Ufw && w.HasBridges(i))
		add("second link", n.SecondLink)
		add("fast path in mode "+n.Mode, n.FastPath && !n.Shaper && w.HasNeighbors(i))
		if w.Kind(i) == Home {
			homes[n.Site] = true
		}
	}
	for i, c := range w.Containers {
		if w.Nodes[c.Node].Member {
			add("client "+string(c.Client), true)
			add("port "+string(c.Publish), true)
			add("replica", c.Replica)
			add("named network", c.Networks[0] > 0)
			add("internal network", w.internal(Source{FromContainer, i}))
			add("several networks by "+string(c.Client), len(c.Networks) > 1)
			add("several networks in mode "+w.Nodes[c.Node].Mode, len(c.Networks) > 1)
			add("ports in a later network", c.Publish != "" && w.primary(i) != c.Networks[0])
			add("project on several nodes", c.Client == Compose && slices.ContainsFunc(w.Containers, func(o Container) bool { return o.Client == Compose && o.Node != c.Node }))
			add("Docker's networks on several nodes", c.Client == DockerBridge && slices.ContainsFunc(w.Containers, func(o Container) bool {
				return o.Client == DockerBridge && o.Node != c.Node && w.Nodes[o.Node].Member && o.Networks[0] == c.Networks[0]
			}))
			add("an internal network of Docker", c.Client == DockerBridge && w.internal(Source{FromContainer, i}))
			add("project behind a NAT", c.Client == Compose && !w.CanServe(c.Node))
		}
	}
	for _, p := range w.Paths() {
		from, to := w.NodeOf(p.From), w.Containers[p.To].Node
		bridged := w.Bridged(p.From) && p.At == AtContainer && w.Containers[p.To].Client == DockerBridge
		if bridged && from != to && w.SitePath(from, to) == "direct" && w.Reach(p) == Allowed && w.SourceNetwork(p) == p.Network {
			fastFrom, fastTo := w.Nodes[from].FastPath && !w.Nodes[from].Shaper, w.Nodes[to].FastPath && !w.Nodes[to].Shaper
			add("Docker's bridges with the fast path on one node", fastFrom != fastTo)
			add("Docker's bridges with the fast path on both nodes", fastFrom && fastTo)
		}
	}
	if f := w.Forward; f.Open {
		to := w.Containers[f.Container]
		add("forwarded port "+string(f.Kind), true)
		add("forwarded port on one site", to.Node != f.Node && w.SameSite(to.Node, f.Node))
		add("forwarded port through the tunnel", !w.SameSite(to.Node, f.Node))
		add("forwarded port to an external service", to.Client == External)
		add("forwarded port whose target has a namesake", f.ByAlias)
		add("forwarded port with the allow-list "+string(f.Clients), true)
	}
	for _, c := range w.Containers[len(w.realContainers()):] {
		add("external service to a "+string(c.Target), w.Nodes[c.Node].Member)
		add("external service in a named network", w.Nodes[c.Node].Member && c.Networks[0] > 0)
	}
	add("two homes", len(homes) > 1)
	add("grant", len(w.Grants) > 0)
	add("laptop", w.Laptop.ID != 0)
	add("encryption", w.Encrypt)
	for _, e := range s.Events {
		add(string(e.Kind), true)
		add("reboot with Docker", slices.Contains([]Kind{Reboot, PowerOff, RebootElsewhere}, e.Kind) && w.Nodes[e.Node].Docker)
		add(fmt.Sprint("a disk that cannot be written, on a server: ", w.IsServer(e.Node)), e.Kind == FullDisk || e.Kind == ReadOnlyDisk)
		add("reboot with Docker's networks", e.Kind == Reboot && w.HasBridges(e.Node))
		add("reboot with a shaper and the fast path", slices.Contains([]Kind{Reboot, PowerOff, RebootElsewhere}, e.Kind) && w.Nodes[e.Node].Shaper && w.Nodes[e.Node].FastPath)
		add(shapedFastPath, slices.ContainsFunc(w.Paths(), func(p Path) bool {
			from, to := w.NodeOf(p.From), w.Containers[p.To].Node
			return p.From.Kind == FromContainer && p.At == AtContainer && w.Nodes[to].Shaper && w.Nodes[to].FastPath && w.SitePath(from, to) == "direct" && w.Reach(p) == Allowed
		}))
		add("reboot with an external service", e.Kind == Reboot && slices.ContainsFunc(w.Containers, func(c Container) bool { return c.Client == External && c.Node == e.Node }))
		add("reboot with an allow-list", e.Kind == Reboot && w.Forward.Open && w.Forward.Clients != NoList && w.Forward.Node == e.Node)
		add("restore with an allow-list", e.Kind == Restore && w.Forward.Open && w.Forward.Clients != NoList)
		for i, c := range w.realContainers() {
			from := Source{FromContainer, i}
			add("exit for a container by "+string(c.Client), w.On(c.Node) && w.usesExit(from, w.Settings))
			add("exit beside the network of the default route", w.On(c.Node) && w.usesExit(from, w.Settings) && w.primary(i) != w.Exit.Network)
			add("exit and the event "+string(e.Kind), slices.Contains(exitEvents, e.Kind) && w.On(c.Node) && w.usesExit(from, w.Settings) && (e.Node == c.Node || e.Node == ExitNode))
		}
		add("IPv6 is switched off", e.Kind == ToggleIPv6 && w.IPv6)
		for _, p := range w.Paths() {
			if !p.IPv6 || !w.IPv6 {
				continue
			}
			to, v := w.Containers[p.To], w.Reach(p)
			add(fmt.Sprint("IPv6 from ", p.From.Kind, ", allowed: ", v == Allowed), v != Unspecified)
			add("IPv6 to a port "+string(to.Publish), p.At != AtContainer && p.At != AtInternet && to.Publish != PortAddress)
			add("IPv6 by the relay", p.At == AtContainer && v == Allowed && w.relayed(w.NodeOf(p.From), to.Node))
			add("IPv6 behind a firewall", v == Allowed && w.Nodes[to.Node].Firewall)
		}
		w = w.After(e)
	}
	maps.DeleteFunc(has, func(_ string, present bool) bool { return !present })
	return has
}

// A change of the generator changes what each seed means. Then choose FixedSeeds anew.
func TestFixedSeedsCoverEverything(t *testing.T) {
	all, fixed := map[string]bool{}, map[string]bool{}
	for seed := range uint64(500) {
		maps.Copy(all, features(Generate(seed, Events)))
	}
	for _, kind := range Kinds() {
		if !all[string(kind)] {
			t.Errorf("no scenario has the event %q", kind)
		}
	}
	for _, seed := range FixedSeeds {
		maps.Copy(fixed, features(Generate(seed, Events)))
	}
	for feature := range all {
		if !fixed[feature] {
			t.Errorf("no fixed seed has: %s", feature)
		}
	}
	if !slices.ContainsFunc(FixedSeeds[:SeedsInCI], func(seed uint64) bool { return features(Generate(seed, Events))[shapedFastPath] }) {
		t.Errorf("no seed of CI has: %s", shapedFastPath)
	}
}

func TestGenerate(t *testing.T) {
	for seed := range uint64(500) {
		s := Generate(seed, Events)
		if longer := Generate(seed, 2*Events); !reflect.DeepEqual(s, Scenario{longer.Start, longer.Events[:len(s.Events)]}) {
			t.Fatalf("seed %d does not repeat", seed)
		}
		w := s.Start
		for _, e := range s.Events {
			w = w.After(e)
			if n := len(w.Members()); n < 2 || n > 5 {
				t.Fatalf("seed %d has %d members", seed, n)
			}
			// What the model leaves open is not tested, so without a fault that must be little.
			for _, p := range w.Paths() {
				outsider := p.From.Kind == FromInternet || p.From.Kind == FromNeighbor
				if w.Fault.Kind == "" && w.Reach(p) == Unspecified && p.From.Kind != FromGuest && !w.MayUseExit(p) && !(outsider && (w.Nodes[w.Containers[p.To].Node].Firewall || w.Nodes[w.Host(p)].Firewall)) {
					t.Fatalf("seed %d says nothing of %s", seed, w.DescribePath(p))
				}
			}
		}
	}
}

// TestBrokenPathsAreFindings: where a permitted path between containers is down, the model lets no check
// at its ends say "no findings".
func TestBrokenPathsAreFindings(t *testing.T) {
	for seed := range uint64(100) {
		s := Generate(seed, Events)
		w := s.Start
		for _, e := range s.Events {
			w = w.After(e)
			diagnoses := w.Diagnoses()
			for _, p := range w.Paths() {
				if p.From.Kind != FromContainer || p.At != AtContainer || w.up(p) || w.permits(p, w.Settings).Verdict != Allowed {
					continue
				}
				for _, d := range diagnoses {
					if slices.Contains(w.ends(p), d.Node) && d.Must.Code == "" {
						t.Fatalf("seed %d: %s is down, and node %d need not say so", seed, w.DescribePath(p), d.Node)
					}
				}
			}
		}
	}
}

func TestSharesNothingWithTheProduct(t *testing.T) {
	pkg, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	if i := slices.IndexFunc(pkg.Imports, func(path string) bool { return strings.Contains(path, ".") }); i >= 0 {
		t.Errorf("the model imports %s", pkg.Imports[i])
	}
}

// typical is a public server with a proxy, and two homes with a replica each.
func typical() *World {
	return &World{
		Sites: []Site{{Kind: Public, IPv6: true}, {Kind: Home}, {Kind: Home}},
		Nodes: []Node{{Name: "a", Member: true, Server: true}, {Name: "b", Site: 1, Member: true}, {Name: "c", Site: 2, Member: true}},
		Containers: []Container{
			{Name: "proxy", Networks: []int{0}, Publish: PortPrivate, HostPort: 8000},
			{Name: "b1", Node: 1, Networks: []int{0}, Replica: true}, {Name: "c1", Node: 2, Networks: []int{0}, Replica: true},
			{Name: "db", Node: 2, Networks: []int{1}},
		},
		Settings: Settings{Networks: []Network{{Name: "default", AllowFrom: "private"}, {Name: "vault", Internal: true, AllowFrom: "none"}}, Grants: []Grant{{0, 1, "tcp/7000"}}},
	}
}

func TestReach(t *testing.T) {
	container := func(i int) Source { return Source{FromContainer, i} }
	serverOff, ended := []Event{{Kind: PowerOff}}, Event{Kind: ChangeGrant, Grant: Grant{0, 1, "tcp/7000"}}
	dbInBoth := []Event{{Kind: Attach, Node: 2, Container: 3}}
	ipv6, open := []Event{{Kind: ToggleIPv6}}, []Event{{Kind: ToggleIPv6}, {Kind: SetAllowFrom, AllowFrom: "any"}}
	for _, tt := range []struct {
		events []Event
		path   Path
		want   Verdict
	}{
		{nil, Path{container(1), 2, AtContainer, "udp", 7001, 0, false, false, Source{}}, Allowed},
		{serverOff, Path{container(1), 2, AtContainer, "udp", 7001, 0, false, false, Source{}}, Unspecified},
		{nil, Path{container(0), 3, AtContainer, "tcp", 7000, 1, false, false, Source{}}, Allowed},
		{nil, Path{container(0), 3, AtContainer, "udp", 7000, 1, false, false, Source{}}, Forbidden},
		{serverOff, Path{container(3), 1, AtContainer, "tcp", 7000, 0, false, false, Source{}}, Forbidden},
		{[]Event{ended}, Path{container(2), 3, AtContainer, "tcp", 7000, 1, false, false, Source{}}, Forbidden},
		{[]Event{{Kind: StopAgent, Node: 2}, ended}, Path{container(2), 3, AtContainer, "tcp", 7000, 1, false, false, Source{}}, Unspecified},
		{nil, Path{Source{FromHost, 0}, 3, AtContainer, "udp", 7001, 1, false, false, Source{}}, Allowed},
		{nil, Path{container(3), 0, AtInternet, "tcp", 7000, 0, false, false, Source{}}, Forbidden},
		{nil, Path{Source{Kind: FromInternet}, 0, AtContainer, "tcp", 7000, 0, false, false, Source{}}, Forbidden},
		{nil, Path{container(1), 0, AtPublic, "tcp", 8000, 0, false, false, Source{}}, Forbidden},
		{nil, Path{Source{FromHost, 0}, 0, AtLAN, "tcp", 8000, 0, false, false, Source{}}, Allowed},
		{dbInBoth, Path{container(3), 0, AtInternet, "tcp", 7000, 0, false, false, Source{}}, Allowed},
		{dbInBoth, Path{container(3), 1, AtContainer, "tcp", 7000, 0, false, false, Source{}}, Allowed},
		{dbInBoth, Path{container(0), 3, AtContainer, "udp", 7000, 1, false, false, Source{}}, Forbidden},
		{nil, Path{Source{FromHost, 0}, 0, AtLAN, "tcp", 8000, 0, true, false, Source{}}, Forbidden},
		{ipv6, Path{Source{FromHost, 0}, 0, AtLAN, "tcp", 8000, 0, true, false, Source{}}, Allowed},
		{ipv6, Path{container(0), 3, AtContainer, "tcp", 7000, 1, true, false, Source{}}, Allowed},
		{ipv6, Path{container(0), 3, AtContainer, "udp", 7000, 1, true, false, Source{}}, Forbidden},
		{open, Path{Source{Kind: FromInternet}, 0, AtContainer, "tcp", 7000, 0, false, false, Source{}}, Allowed},
		{open, Path{Source{Kind: FromInternet}, 0, AtContainer, "tcp", 7000, 0, true, false, Source{}}, Forbidden},
	} {
		w := typical()
		for _, e := range tt.events {
			w = w.After(e)
		}
		if got := w.Reach(tt.path); got != tt.want {
			t.Errorf("%s after %v: verdict %d, want %d", w.DescribePath(tt.path), tt.events, got, tt.want)
		}
	}
}

// TestAllowListAndExternalService forwards a port of the server to a device behind the first home.
func TestAllowListAndExternalService(t *testing.T) {
	const nas = 4
	forwarded := func(from Source, at Address) Path {
		return Path{From: from, To: nas, At: at, Proto: "tcp", Port: FirstPort, Forwarded: true}
	}
	stranger, proxy, home := forwarded(Source{Kind: FromInternet}, AtPublic), forwarded(Source{FromContainer, 0}, AtLAN), forwarded(Source{FromHost, 1}, AtPublic)
	secondPort := Path{From: Source{FromContainer, 0}, To: nas, At: AtContainer, Proto: "udp", Port: SecondPort}
	backup, restore := Event{Kind: MakeBackup}, Event{Kind: Restore}
	setList := func(l AllowList) Event { return Event{Kind: SetAllowList, Clients: l} }
	for _, tt := range []struct {
		events []Event
		path   Path
		want   Verdict
	}{
		{nil, stranger, Allowed},
		{nil, home, Forbidden},
		{[]Event{setList(NoList)}, home, Allowed},
		{[]Event{setList(OnlyPrivate)}, stranger, Forbidden},
		{[]Event{setList(Nobody)}, proxy, Allowed},
		{[]Event{backup, setList(NoList), restore}, home, Forbidden},
		{[]Event{backup, setList(Nobody), restore}, proxy, Forbidden},
		{nil, secondPort, Forbidden},
		{[]Event{{Kind: ToggleExternalPort, Container: nas}}, secondPort, Allowed},
	} {
		w := typical()
		w.Containers = append(w.Containers, Container{Name: "nas", Node: 1, Networks: []int{0}, Client: External, Target: Device})
		w.Forward = Forward{Kind: PortTCP, Port: FirstPort, Container: nas, Open: true, Clients: OnlyStranger}
		for _, e := range tt.events {
			w = w.After(e)
		}
		if got := w.Reach(tt.path); got != tt.want {
			t.Errorf("%s after %v: verdict %d, want %d", w.DescribePath(tt.path), tt.events, got, tt.want)
		}
	}
}

// TestExit lets the network default leave through the server.
func TestExit(t *testing.T) {
	internet := func(container int, ipv6 bool) Path {
		return Path{From: Source{FromContainer, container}, At: AtInternet, Proto: "tcp", Port: FirstPort, IPv6: ipv6}
	}
	toggle, ipv6, backup, restore := Event{Kind: ToggleExit}, Event{Kind: ToggleIPv6}, Event{Kind: MakeBackup}, Event{Kind: Restore}
	for _, tt := range []struct {
		events     []Event
		path       Path
		want       Verdict
		wantByExit bool
	}{
		{nil, internet(1, false), Allowed, false},
		{[]Event{toggle}, internet(1, false), Allowed, true},
		{[]Event{toggle}, internet(0, false), Allowed, false},
		{[]Event{toggle, ipv6}, internet(1, true), Forbidden, true},
		{[]Event{toggle, ipv6}, internet(0, true), Allowed, false},
		{[]Event{toggle, {Kind: PowerOff}}, internet(1, false), Unspecified, true},
		{[]Event{toggle, {Kind: StopAgent}}, internet(1, false), Allowed, true},
		{[]Event{toggle, toggle}, internet(1, false), Allowed, false},
		{[]Event{backup, toggle, restore}, internet(1, false), Allowed, true},
	} {
		w := typical()
		for _, e := range tt.events {
			w = w.After(e)
		}
		if got, byExit := w.Reach(tt.path), w.LeavesByExit(tt.path); got != tt.want || byExit != tt.wantByExit {
			t.Errorf("%s after %v: verdict %d, by the exit %t; want %d and %t", w.DescribePath(tt.path), tt.events, got, byExit, tt.want, tt.wantByExit)
		}
	}
}

// TestOutsideNameBehindExit checks which containers still resolve outside names while the exit node is off.
func TestOutsideNameBehindExit(t *testing.T) {
	for client, want := range map[Client]bool{Ctr: true, DockerBridge: false} {
		w := typical()
		w.Containers[1].Client = client
		w = w.After(Event{Kind: ToggleExit})
		l := Lookup{From: Source{FromContainer, 1}, Name: OutsideName}
		if !w.Resolve(l).Specified {
			t.Errorf("%s: the answer is unspecified although the exit works", client)
		}
		if got := w.After(Event{Kind: PowerOff}).Resolve(l).Specified; got != want {
			t.Errorf("%s: without the exit node, the answer is specified: %t, want %t", client, got, want)
		}
	}
}

func TestResolve(t *testing.T) {
	for _, tt := range []struct {
		events []Event
		asker  int
		name   string
		want   string // specified, must, may, dead
	}{
		{nil, 0, "web", "{true [{1 0} {2 0}] [] []}"},
		{[]Event{{Kind: PowerOff, Node: 2}}, 0, "web", "{true [{1 0}] [] [{2 0}]}"},
		{[]Event{{Kind: PowerOff, Node: 2}}, 0, "c1", "{true [{2 0}] [] []}"},
		{[]Event{{Kind: PowerOff}}, 1, "web", "{true [{1 0}] [{2 0}] []}"},
		{[]Event{{Kind: StopAgent}, {Kind: Recreate, Node: 2, Container: 2}}, 1, "c1", "{false [] [] []}"},
		{nil, 0, "db.vault.stellar.internal", "{true [{3 1}] [] []}"},
		{[]Event{{Kind: Attach, Container: 3}}, 0, "db", "{true [{3 0}] [] []}"},
		{[]Event{{Kind: Attach, Container: 3}, {Kind: Attach, Container: 1, Network: 1}}, 3, "web", "{true [{1 1}] [] []}"},
		{nil, 3, "proxy.default.stellar.internal", "{true [] [] []}"},
		{nil, 3, OutsideName, "{true [] [] []}"},
	} {
		w := typical()
		for _, e := range tt.events {
			w = w.After(e)
		}
		l := Lookup{From: Source{FromContainer, tt.asker}, Name: tt.name}
		a := w.Resolve(l)
		if got := fmt.Sprintf("{%t %v %v %v}", a.Specified, a.Must, a.May, a.Dead); got != tt.want {
			t.Errorf("%s after %v: %s, want %s", w.DescribeLookup(l), tt.events, got, tt.want)
		}
	}
}
