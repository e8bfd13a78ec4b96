package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Events is the number of events in a scenario, not counting ToggleIPv6, disk faults, and the events of the forwarded
// port, of external services and of the exit.
const Events = 10

// FixedSeeds are seeds that together cover every kind of site, feature, client and event. CI runs the first SeedsInCI
// of them.
var FixedSeeds = []uint64{1236, 3247, 11111, 4265, 8636, 261917361, 72, 390, 22320, 1298, 2284, 272, 508, 85, 412626809, 381674173}

// SeedsInCI is the number of FixedSeeds that fit in CI's time limit. None of them needs the binary of an earlier
// release.
const SeedsInCI = 3

// Scenario is a cluster and what happens to it.
type Scenario struct {
	Start  *World
	Events []Event
}

// Generate returns the scenario for a seed. A longer scenario with the same seed begins with the same events.
func Generate(seed uint64, events int) Scenario { return generate(seed, events, false) }

func generate(seed uint64, events int, connected bool) Scenario {
	g := generator{rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 6))}
	s := Scenario{Start: g.world()}
	w := s.Start
	w.ConnectsBridges = connected && !w.Old
	w.addDocker(rand.New(rand.NewPCG(seed, dockerStream)))
	w.addBridges(rand.New(rand.NewPCG(seed, bridgeStream)))
	w.addFastPath(rand.New(rand.NewPCG(seed, fastPathStream)))
	w.addShapers(rand.New(rand.NewPCG(seed, shaperStream)))
	hosts := rand.New(rand.NewPCG(seed, hostStream))
	w.addIptables(hosts)
	ports := rand.New(rand.NewPCG(seed, forwardStream))
	w.addForward(ports)
	externals, lists := rand.New(rand.NewPCG(seed, externalStream)), rand.New(rand.NewPCG(seed, allowListStream))
	w.addExternals(externals)
	usesLists := w.addAllowList(lists)
	exits := rand.New(rand.NewPCG(seed, exitStream))
	w.addExit(exits)
	add := func(e Event) { s.Events, w = append(s.Events, e), w.After(e) }
	if e, ok := w.addNamesake(); ok {
		add(e)
	}
	for range events {
		if !w.Old && w.Fault.Kind == "" && g.chanceIPv6(map[bool]int{true: 12, false: 25}[w.IPv6]) {
			members := w.Members()
			add(Event{Kind: ToggleIPv6, Node: members[g.ipv6.IntN(len(members))]})
		}
		if node := hosts.IntN(len(w.Nodes)); hosts.IntN(100) < 8 && w.mayLoseDisk(node) {
			add(Event{Kind: []Kind{FullDisk, ReadOnlyDisk}[hosts.IntN(2)], Node: node})
			add(Event{Kind: Repair, Node: node})
		}
		if ports.IntN(100) < map[bool]int{true: 8, false: 30}[w.Forward.Open] && w.mayToggleForward() {
			add(Event{Kind: ToggleForward})
		}
		if e, ok := w.allowListEvent(lists); ok && usesLists {
			add(e)
		}
		if e, ok := w.externalEvent(externals); ok {
			add(e)
		}
		if e, ok := w.exitEvent(exits); ok {
			add(e)
		}
		add(g.event(w))
	}
	return s
}

// dockerStream selects a separate random stream for choosing the nodes that run Docker, so that the choice does not
// affect the rest of a scenario.
const dockerStream = 1

// addDocker randomly switches some nodes and their containers from ctr to Docker.
func (w *World) addDocker(r *rand.Rand) {
	for i := range w.Nodes {
		w.Nodes[i].Docker = r.IntN(100) < 30 && !w.Old && !w.Nodes[i].Nerdctl
	}
	for i, c := range w.Containers {
		if w.Nodes[c.Node].Docker {
			w.Containers[i].Client = Docker
		}
	}
}

// bridgeStream selects the random stream that decides whether a cluster uses Docker's networks.
const bridgeStream = 7

// addBridges randomly decides whether the cluster uses Docker's networks. If so, all nodes without nerdctl run Docker.
// Their containers outside `default` use Docker's networks, and have no published ports or IPv6.
func (w *World) addBridges(r *rand.Rand) {
	drawn := r.IntN(100) < 15 && !w.Old
	w.Bridges = drawn || w.ConnectsBridges
	if !w.Bridges {
		return
	}
	kind := Managed
	if w.ConnectsBridges {
		kind = Connected
	}
	for i, n := range w.Networks {
		if i > 0 && !n.Project {
			w.Networks[i].Docker = kind
		}
	}
	for i, n := range w.Nodes {
		w.Nodes[i].Docker = !n.Nerdctl
		if w.ConnectsBridges && w.Nodes[i].Docker {
			// This firewall would drop the traffic of Docker's own bridges. The node may still get ufw.
			w.Nodes[i].Firewall = false
		}
	}
	for i := range w.Containers {
		switch c := &w.Containers[i]; {
		case !w.Nodes[c.Node].Docker:
		case slices.Contains(c.Networks, 0):
			c.Client = Docker
		default:
			c.Client, c.Publish, c.AAAA = DockerBridge, "", false
			slices.Sort(c.Networks) // Docker orders them by name
		}
	}
	// Back up all networks, because a network missing from the backup would be restored without --docker.
	if w.Backup != nil {
		w.Backup = new(w.clone())
	}
}

// fastPathStream selects the random stream that chooses the nodes with the fast path.
const fastPathStream = 9

func (w *World) addFastPath(r *rand.Rand) {
	for i := range w.Nodes {
		w.Nodes[i].FastPath = r.IntN(100) < 60 && !w.Old
	}
}

// shaperStream selects the random stream that chooses the nodes with a traffic shaper.
const shaperStream = 21

func (w *World) addShapers(r *rand.Rand) {
	for i := range w.Nodes {
		w.Nodes[i].Shaper = r.IntN(100) < 25 && !w.Old
	}
}

// hostStream selects a separate random stream for iptables firewalls and disk faults, so that they do not affect the
// rest of a scenario.
const hostStream = 3

func (w *World) addIptables(r *rand.Rand) {
	for i, n := range w.Nodes {
		kind := []IptablesKind{Ufw, LastReject, "", "", ""}[r.IntN(5)]
		if !n.Firewall && !w.Old {
			w.Nodes[i].Iptables = kind
		}
	}
}

// mayLoseDisk reports whether a node's containers can start while its disk is not writable. A Docker container cannot
// if it is new, or if it was stopped while the disk was still writable (internals/reliability.md).
func (w *World) mayLoseDisk(node int) bool {
	return !w.Old && w.Fault.Kind == "" && w.Nodes[node].Member && !w.Nodes[node].Docker
}

// generator makes the random choices for a scenario. IPv6 choices use a separate stream, so that they do not affect the
// other choices.
type generator struct {
	*rand.Rand
	ipv6 *rand.Rand
}

func (g generator) chanceIPv6(percent int) bool { return g.ipv6.IntN(100) < percent }

func (g generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g generator, options ...T) T { return options[g.IntN(len(options))] }

// world generates a random cluster. A cluster that starts on the old release uses only basic features,
// because the model describes today's defaults.
func (g generator) world() *World {
	w := &World{Old: g.chance(12)}
	size := pick(g, 2, 3, 3, 3, 4, 4, 4, 5)
	allFollow, project := g.chance(40), !w.Old && g.chance(30)
	for i := range size {
		w.Nodes = append(w.Nodes, Node{
			Name: string(rune('a' + i)), Site: g.site(w), Mode: pick(g, "bridge", "routed"),
			Firewall: !w.Old && g.chance(25), SecondLink: g.chance(25), Nerdctl: g.chance(25) || project && g.chance(60), Follow: i > 0 && (allFollow || g.chance(15)),
		})
		if i < 2 || i < size-1 || g.chance(65) {
			w.apply(Event{Kind: Join, Node: i})
		}
	}
	g.settings(w)
	for i := range w.Nodes {
		for k := range pick(g, 1, 2, 2) {
			w.Containers = append(w.Containers, g.container(w, i, k, project))
		}
	}
	if !w.Old && w.onlyServer() {
		// The backup was made either right after `cluster init` or after the whole setup.
		w.Backup = pick(g, &Settings{Networks: slices.Clone(w.Networks[:1])}, new(w.clone()))
	}
	return w
}

// site returns the site of the next node, and adds it if it is new.
func (g generator) site(w *World) int {
	kind := pick(g, Public, Public, Cloud, Switch, Routed, Home, Home, Home, Home, Home)
	switch {
	case len(w.Sites) == 0:
		kind = pick(g, Public, Public, Public, Public, Cloud, Cloud, Switch, Routed, Home)
	case w.Sites[0].Kind == Home: // Nodes at other sites could not join a server behind a NAT.
		return 0
	case len(w.Nodes) == 1 && (w.Sites[0].Kind == Switch || w.Sites[0].Kind == Routed):
		return 0
	}
	if w.Old && (kind == Cloud || kind == Routed) {
		kind = Public
	}
	var same []int
	for i, s := range w.Sites {
		if s.Kind == kind {
			same = append(same, i)
		}
	}
	if len(same) > 0 && (kind == Switch || kind == Routed || kind == Home && (len(same) == 2 || g.chance(45))) {
		return pick(g, same...)
	}
	site := Site{Kind: kind, IPv6: g.chanceIPv6(75)}
	if !w.Old && kind != Public && g.chance(25) {
		site.MTU = pick(g, 1492, 1400)
	}
	w.Sites = append(w.Sites, site)
	return len(w.Sites) - 1
}

func (g generator) settings(w *World) {
	w.Networks = []Network{{Name: "default", AllowFrom: pick(g, "private", "private", "none", "any")}}
	if g.chance(80) {
		w.Networks = append(w.Networks, Network{Name: "staging", AllowFrom: pick(g, "private", "private", "none", "any")})
	}
	if g.chance(50) {
		w.Networks = append(w.Networks, Network{Name: "vault", Internal: true, AllowFrom: "none"})
	}
	for range g.IntN(3) {
		if e, ok := g.grant(w); ok {
			w.apply(e)
		}
	}
	if via := w.Members(w.Dialable); len(via) > 0 && g.chance(50) {
		w.apply(Event{Kind: AddLaptop, Node: pick(g, via...)})
	}
	if w.Old {
		for i := range w.Networks {
			w.Networks[i].AllowFrom = "any"
		}
		return
	}
	w.Encrypt, w.IPv6 = g.chance(25), g.chanceIPv6(65)
}

func (g generator) container(w *World, node, k int, project bool) Container {
	n := w.Nodes[node]
	// nerdctl would take a name such as "a1" for the start of an id.
	c := Container{Name: fmt.Sprintf("on-%s%d", n.Name, k+1), Node: node, Client: Ctr, Replica: g.chance(50), AAAA: !w.Old && g.chanceIPv6(40), HostPort: 8000 + 10*k}
	c.Networks = []int{0}
	if g.chance(55) {
		c.Networks[0] = g.network(w)
	}
	if second := g.network(w); !w.Old && second != c.Networks[0] && g.chance(45) {
		c.Networks = append(c.Networks, second)
	}
	if n.Nerdctl {
		c.Client = pick(g, NerdctlLabel, NerdctlCNI)
	}
	if n.Nerdctl && n.Member && project && g.chance(80) {
		g.service(w, &c)
	}
	if slices.ContainsFunc(c.Networks, func(n int) bool { return !w.Networks[n].Internal }) && g.chance(60) {
		c.Publish = pick(g, PortTCP, PortUDP, PortRange, PortPrivate, PortLoopback)
		if n.SecondLink && g.chance(30) {
			c.Publish = PortAddress
		}
	}
	return c
}

// network picks a random network that the operator created. In w.Networks, these come before the compose project's
// networks.
func (g generator) network(w *World) int {
	return g.IntN(len(slices.DeleteFunc(slices.Clone(w.Networks), func(n Network) bool { return n.Project })))
}

// service makes c a service of the project, and adds the project's networks that it uses.
func (g generator) service(w *World, c *Container) {
	front := Network{Name: ProjectName + "-front", AllowFrom: "none", Project: true}
	back := Network{Name: ProjectName + "-back", Internal: true, AllowFrom: "none", Project: true}
	external := c.Networks[0]
	c.Client, c.Networks = Compose, nil
	for _, n := range pick(g, []Network{front}, []Network{back}, []Network{front, back}, []Network{back, front}) {
		if !slices.Contains(w.Networks, n) {
			w.Networks = append(w.Networks, n)
		}
		c.Networks = append(c.Networks, slices.Index(w.Networks, n))
	}
	// Keep replicas out of external networks, where DNS would prefer their own project's replicas.
	if !c.Replica && g.chance(50) {
		c.Networks = append(c.Networks, external)
	}
}

// grant returns a random event that adds or revokes a grant. Two networks have at most one grant in each direction.
func (g generator) grant(w *World) (Event, bool) {
	if len(w.Grants) > 0 && g.chance(50) {
		return Event{Kind: ChangeGrant, Grant: pick(g, w.Grants...)}, true
	}
	grant := Grant{g.network(w), g.network(w), pick(g, "", "", fmt.Sprint("tcp/", FirstPort), fmt.Sprint("udp/", FirstPort))}
	taken := slices.ContainsFunc(w.Grants, func(o Grant) bool { return o.From == grant.From && o.To == grant.To })
	return Event{Kind: ChangeGrant, Grant: grant}, grant.From != grant.To && !taken
}

// weights holds the relative frequency of each kind of event. An event that is impossible on the chosen node is
// discarded.
var weights = []struct {
	kind   Kind
	weight int
}{
	{PowerOff, 6}, {LineDown, 4}, {BlockUDP, 2}, {StopAgent, 3}, {StopContainerd, 1},
	{Recreate, 8}, {Attach, 8}, {Detach, 14}, {RestartAgent, 2}, {KillAgent, 3}, {RestartContainerd, 2}, {Reboot, 5}, {RebootElsewhere, 3},
	{NewLease, 6}, {NewPublicAddress, 4}, {Move, 12}, {FlushFirewall, 3}, {RestoreFirewall, 2},
	{Join, 30}, {Promote, 5}, {Leave, 3}, {Remove, 2},
	{ChangeGrant, 6}, {SetAllowFrom, 2}, {ToggleEncrypt, 3}, {AddLaptop, 2}, {RemoveLaptop, 3},
	{DamageStore, 4}, {DamageJournal, 1}, {MakeBackup, 8}, {Restore, 20}, {RestoreElsewhere, 12},
}

// Kinds returns all kinds of events.
func Kinds() []Kind {
	kinds := []Kind{Repair, Upgrade, ToggleIPv6, ToggleForward, SetAllowList, ToggleExternalPort, ToggleExit, FullDisk, ReadOnlyDisk}
	for _, w := range weights {
		kinds = append(kinds, w.kind)
	}
	return kinds
}

func (g generator) kind() Kind {
	total := 0
	for _, w := range weights {
		total += w.weight
	}
	i := 0
	for n := g.IntN(total); n >= weights[i].weight; i++ {
		n -= weights[i].weight
	}
	return weights[i].kind
}

// event returns a random event that is possible in w.
func (g generator) event(w *World) Event {
	if w.Old {
		return Event{Kind: Upgrade, Node: pick(g, w.Members()...)}
	}
	if w.Fault.Kind != "" && g.chance(45) {
		return Event{Kind: Repair, Node: w.Fault.Node}
	}
	for {
		e, ok := Event{Kind: g.kind()}, true
		if e.Kind == ChangeGrant {
			e, ok = g.grant(w)
		}
		e.Node = g.IntN(len(w.Nodes))
		switch e.Kind {
		case Recreate, Attach, Detach:
			e.Container, e.Network = g.IntN(len(w.realContainers())), g.network(w)
			e.Node = w.Containers[e.Container].Node
		case Move:
			e.Site = g.IntN(len(w.Sites))
		case SetAllowFrom:
			e.Network, e.AllowFrom = g.network(w), pick(g, "none", "private", "any")
		}
		if ok && w.possible(e) {
			return e
		}
	}
}
