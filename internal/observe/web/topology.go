package web

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// maxDrawn is the maximum number of machines in the diagram. The table still lists every machine.
	maxDrawn = 64
	// maxLinkedSites is the maximum number of sites between which the diagram draws lines.
	maxLinkedSites = 8
)

// Topology is the part of the replicated state that decides the paths between nodes.
type Topology struct {
	Policy  routes.Policy
	Relay   string            // the ID of the relay node, if any
	Members map[string]Member // by node id
}

// Member describes one node in a Topology.
type Member struct {
	Side    routes.Side
	Router  netip.Addr // the node's infrastructure router, if any
	Clients []string   // the names of the node's WireGuard clients
}

// TopologyOf returns the topology in s. The result shares no memory with s.
func TopologyOf(s *ipam.State) Topology {
	t := Topology{Policy: routes.PolicyOf(s), Relay: s.Setting(ipam.SettingRelay), Members: map[string]Member{}}
	clients := map[ipam.NodeID][]string{}
	for c, lease := range s.Clients() {
		clients[lease.Node] = append(clients[lease.Node], c.Name)
	}
	for n := range s.Nodes() {
		if !n.Removed {
			router, _ := s.RouterOf(n.ID)
			t.Members[string(n.ID)] = Member{Side: routes.SideOf(s, n.ID), Router: router, Clients: clients[n.ID]}
		}
	}
	return t
}

// machine describes a node in the topology view. Path and Why describe the path from the node that the user selected.
// Machine, RoundTripMs and LastAnswerMs are always measured from the local node.
type machine struct {
	api.Node
	Self    bool       `json:"self"`
	NAT     bool       `json:"nat"`
	Relay   bool       `json:"relay"`
	Router  netip.Addr `json:"router,omitzero"`
	Clients []string   `json:"clients,omitempty"`
	Why     string     `json:"why,omitempty"`

	side routes.Side
}

// isDown reports whether a node's machine is down. A lost node counts as down unless its machine answers probes.
func isDown(n api.Node) bool {
	return n.Machine == string(monitor.Dead) || n.Status == api.NodeLost && n.Machine != string(monitor.Alive)
}

func (m machine) down() bool { return isDown(m.Node) }

// machineView holds the members of the cluster, sorted by name.
type machineView struct {
	all    []machine
	policy routes.Policy
	relay  string // the name of the relay node
}

func listMachines(ctx context.Context, src Source, nodes *cached[[]api.Node]) (machineView, error) {
	list, err := nodes.get(ctx)
	if err != nil {
		return machineView{}, err
	}
	t, err := src.Topology(ctx)
	if err != nil {
		return machineView{}, err
	}
	v := machineView{policy: t.Policy}
	for _, n := range list {
		if n.Status == api.NodeRemoved && !n.Self {
			continue
		}
		member := t.Members[n.ID]
		m := machine{
			Node: n, Self: n.Self, NAT: member.Side.Hidden, Relay: t.Policy.Relay && n.ID == t.Relay,
			Router: member.Router, Clients: member.Clients, side: member.Side,
		}
		if m.Relay {
			v.relay = m.Name
		}
		v.all = append(v.all, m)
	}
	slices.SortFunc(v.all, func(a, b machine) int { return natural(a.Name, b.Name) })
	return v, nil
}

// conditions counts the machines by their status. A machine that answers no probes counts as "dead" instead.
func (v machineView) conditions() map[string]int {
	counts := map[string]int{}
	for _, m := range v.all {
		if m.Machine == string(monitor.Dead) {
			counts[m.Machine]++
		} else {
			counts[m.Status]++
		}
	}
	return counts
}

// between returns the path that container traffic takes between two machines, and the reason for that path. Both
// results are empty if a and b are the same machine. They are also empty if either is an infrastructure router, because
// routers run no containers.
func (v machineView) between(a, b machine) (path, why string) {
	if a.ID == b.ID || a.Role == api.RoleRouter || b.Role == api.RoleRouter {
		return "", ""
	}
	p, why := routes.Between(a.side, b.side, v.policy)
	return string(p), why
}

// withPathsFrom returns a copy of all machines, in which Path and Why describe how the named machine reaches each one.
// If the name is unknown, the local machine is the starting point instead. The first result is the name of the starting
// point.
func (v machineView) withPathsFrom(name string) (selected string, all []machine) {
	i := slices.IndexFunc(v.all, func(m machine) bool { return m.Name == name })
	if i < 0 {
		i = slices.IndexFunc(v.all, func(m machine) bool { return m.Self })
	}
	if i < 0 {
		return "", nil
	}
	all = slices.Clone(v.all)
	for j := range all {
		all[j].Path, all[j].Why = v.between(v.all[i], all[j])
	}
	return all[i].Name, all
}

func (s *Server) machines(ctx context.Context, query url.Values) (page[machine], error) {
	v, err := s.views.machines.get(ctx)
	if err != nil {
		return page[machine]{}, err
	}
	_, all := v.withPathsFrom(query.Get("from"))
	return machineListing.of(all, query)
}

var machineListing = listing[machine]{
	text: func(m machine) []string {
		return []string{
			m.Name, m.Address, addrText(m.Link), m.Status, m.Machine, m.Path, m.Why, m.Role,
			tagText(m.Self, "this node"), tagText(m.NAT, "NAT"), tagText(m.Relay, "relay"),
		}
	},
	state: func(m machine) string { return m.Status },
	node:  func(m machine) string { return m.Name },
	first: "name",
	less: map[string]func(a, b machine) int{
		"name":    func(a, b machine) int { return natural(a.Name, b.Name) },
		"status":  byKey(func(m machine) string { return m.Status }),
		"machine": byKey(func(m machine) string { return m.Machine }),
		"path":    byKey(func(m machine) string { return m.Path }),
		"address": func(a, b machine) int { return natural(a.Address, b.Address) },
		"role":    byKey(func(m machine) string { return m.Role }),
		"rtt":     byKey(func(m machine) float64 { return m.RoundTripMs }),
		"answer":  byKey(func(m machine) float64 { return m.LastAnswerMs }),
	},
}

// tagText turns a boolean field into searchable text: word if the field is set, and "" otherwise. This lets a search
// for "NAT" find the machines behind a NAT.
func tagText(set bool, word string) string {
	if set {
		return word
	}
	return ""
}

// diagram is the data for the page's topology drawing.
type diagram struct {
	From    string `json:"from"` // the selected node
	Sites   []site `json:"sites"`
	Links   []link `json:"links"` // empty if there are more than maxLinkedSites sites
	Total   int    `json:"total"`
	Omitted int    `json:"omitted"` // the number of machines that are not drawn
	Relay   string `json:"relay"`
	Encrypt bool   `json:"encrypt"`
}

// site is a group of machines in the diagram that have the same LAN and the same NAT status. The infrastructure routers
// form a separate site.
type site struct {
	NAT      bool      `json:"nat"`
	Routers  bool      `json:"routers"`
	Paths    []string  `json:"paths"` // the kinds of paths within the site
	Machines []machine `json:"machines"`
}

// link describes the paths between two sites.
type link struct {
	A     int      `json:"a"` // A and B are indexes into diagram.Sites
	B     int      `json:"b"`
	Paths []string `json:"paths"`
	Down  bool     `json:"down"` // the required relay or all machines of one site are down
}

func (s *Server) topology(ctx context.Context, query url.Values) (diagram, error) {
	v, err := s.views.machines.get(ctx)
	if err != nil {
		return diagram{}, err
	}
	from, all := v.withPathsFrom(query.Get("from"))
	drawn := selectDrawn(all, from)
	d := diagram{
		From: from, Sites: groupSites(drawn), Links: []link{}, Total: len(all), Omitted: len(all) - len(drawn),
		Relay: v.relay, Encrypt: v.policy.Encrypt,
	}
	relayDown := slices.ContainsFunc(all, func(m machine) bool { return m.Relay && m.down() })
	for i, a := range d.Sites {
		d.Sites[i].Paths = v.paths(a, a)
		for j := i + 1; j < len(d.Sites) && len(d.Sites) <= maxLinkedSites; j++ {
			b := d.Sites[j]
			if paths := v.paths(a, b); len(paths) > 0 {
				cut := relayDown && slices.Equal(paths, []string{string(routes.Relay)})
				d.Links = append(d.Links, link{A: i, B: j, Paths: paths, Down: cut || a.down() || b.down()})
			}
		}
	}
	return d, nil
}

// selectDrawn picks at most maxDrawn machines for the diagram, sorted by name. It always includes this node, the
// selected node and the relay, and then prefers machines with a problem.
func selectDrawn(all []machine, from string) []machine {
	essential := func(m machine) bool { return m.Self || m.Relay || m.Name == from }
	drawn := slices.SortedStableFunc(slices.Values(all), func(a, b machine) int {
		return cmp.Or(trueFirst(essential(a), essential(b)), trueFirst(a.down(), b.down()), trueFirst(a.Status != api.NodeReady, b.Status != api.NodeReady))
	})
	drawn = drawn[:min(len(drawn), maxDrawn)]
	slices.SortFunc(drawn, func(a, b machine) int { return natural(a.Name, b.Name) })
	return drawn
}

// groupSites groups machines into sites, in order of first appearance.
func groupSites(machines []machine) []site {
	type key struct {
		lan          string
		nat, routers bool
	}
	sites, index := []site{}, map[key]int{}
	for _, m := range machines {
		k := key{lan: m.side.LAN, nat: m.NAT}
		if m.Role == api.RoleRouter {
			k = key{routers: true}
		}
		i, ok := index[k]
		if !ok {
			i, index[k] = len(sites), len(sites)
			sites = append(sites, site{NAT: k.nat, Routers: k.routers})
		}
		sites[i].Machines = append(sites[i].Machines, m)
	}
	return sites
}

func (s site) down() bool {
	return !slices.ContainsFunc(s.Machines, func(m machine) bool { return !m.down() })
}

// paths returns the distinct paths between the machines of two sites, sorted.
func (v machineView) paths(a, b site) []string {
	paths := []string{}
	for _, x := range a.Machines {
		for _, y := range b.Machines {
			if path, _ := v.between(x, y); path != "" && !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return paths
}
