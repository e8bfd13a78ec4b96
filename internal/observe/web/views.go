package web

import (
	"cmp"
	"context"
	"net/netip"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// viewTTL is for how long what the node said is shown again. The page asks at most
// every two seconds, and this is less.
const viewTTL = 1500 * time.Millisecond

// views are the source's answers, each remembered for a moment.
type views struct {
	status    *cached[api.StatusReport]
	nodes     *cached[[]api.Node]
	machines  *cached[machineView]
	rows      *cached[[]nodeRow]
	endpoints *cached[[]api.Endpoint] // without requests to other nodes
	details   *cached[endpointView]
	networks  *cached[networkView]
	names     *cached[[]nameRow]
	routes    *cached[routeView]
	raft      *cached[raftView]
	condition *cached[Condition]
	public    *cached[api.PublicView]
	peers     peerCache
}

func newViews(src Source) *views {
	v := &views{peers: peerCache{fetch: src.PeerEndpoints}}
	v.status = newCached(viewTTL, src.Status)
	v.nodes = newCached(viewTTL, src.Nodes)
	v.machines = newCached(viewTTL, func(ctx context.Context) (machineView, error) { return listMachines(ctx, src, v.nodes) })
	v.rows = newCached(viewTTL, func(ctx context.Context) ([]nodeRow, error) { return nodeRows(ctx, src, v.nodes) })
	v.endpoints = newCached(viewTTL, src.ClusterEndpoints)
	v.details = newCached(viewTTL, v.listEndpoints)
	v.condition = newCached(viewTTL, src.Condition)
	v.public = newCached(peerInterval, src.PublicPorts)
	v.networks = newCached(viewTTL, func(ctx context.Context) (networkView, error) { return v.listNetworks(ctx, src) })
	v.names = newCached(viewTTL, func(ctx context.Context) ([]nameRow, error) { return listNames(ctx, src) })
	v.routes = newCached(viewTTL, func(ctx context.Context) (routeView, error) { return lookAtRoutes(ctx, src) })
	v.raft = newCached(viewTTL, func(ctx context.Context) (raftView, error) { return lookAtRaft(ctx, src) })
	return v
}

func (v *views) listEndpoints(ctx context.Context) (endpointView, error) {
	nodes, err := v.nodes.get(ctx)
	if err != nil {
		return endpointView{}, err
	}
	replies := v.peers.get(ctx, nodes)
	replicated, err := v.endpoints.get(ctx)
	if err != nil {
		return endpointView{}, err
	}
	merged := mergeEndpoints(replicated, replies)
	for _, n := range nodes {
		merged.down[n.Name] = isDown(n)
		if n.Self {
			merged.self = n.Name
		}
	}
	return merged, nil
}

// nodeRow is a subnet with its node, or one of both without the other.
type nodeRow struct {
	Name      string       `json:"name"` // empty: nobody holds the subnet
	ID        string       `json:"id"`
	Address   string       `json:"address"`
	Status    string       `json:"status"` // of the node, or of a subnet that nobody holds
	Role      string       `json:"role"`
	Version   string       `json:"version"`
	Self      bool         `json:"self"`
	Endpoints int          `json:"endpoints"`
	Subnet    netip.Prefix `json:"subnet"` // zero: it has none
	Epoch     string       `json:"epoch"`
	State     string       `json:"state"` // of the subnet; empty: none
	Used      int          `json:"used"`
	Free      int          `json:"free"`
	Cooling   int          `json:"cooling"`
	Reserved  int          `json:"reserved"`
	// Network is set for a subnet of another network than default. Such a row repeats its node.
	Network string `json:"network,omitempty"`
}

// share returns how much of what can be handed out is not free, from 0 to 1.
func (r nodeRow) share() float64 {
	total := r.Used + r.Cooling + r.Free
	if total == 0 {
		return 0
	}
	return float64(r.Used+r.Cooling) / float64(total)
}

func nodeRows(ctx context.Context, src Source, members *cached[[]api.Node]) ([]nodeRow, error) {
	nodes, err := members.get(ctx)
	if err != nil {
		return nil, err
	}
	subnets, err := src.Subnets(ctx)
	if err != nil {
		return nil, err
	}
	bySubnet := make(map[netip.Prefix]api.Subnet, len(subnets))
	for _, s := range subnets {
		bySubnet[s.Subnet] = s
	}
	out, byName := make([]nodeRow, 0, len(subnets)), make(map[string]nodeRow, len(nodes))
	for _, n := range nodes {
		row := nodeRow{
			Name: n.Name, ID: n.ID, Address: n.Address, Status: n.Status, Role: n.Role, Version: n.Version, Self: n.Self,
			Endpoints: n.Endpoints, Subnet: n.Subnet, Epoch: n.Epoch,
		}
		if s, ok := bySubnet[n.Subnet]; ok {
			row.fill(s)
			delete(bySubnet, n.Subnet)
		}
		out, byName[n.Name] = append(out, row), row
	}
	for _, s := range subnets { // of other networks, or held by no node
		if _, left := bySubnet[s.Subnet]; !left {
			continue
		}
		row := nodeRow{Status: s.State}
		if s.Network != ipam.DefaultNetwork {
			if holder, ok := byName[s.Node]; ok && s.State == api.SubnetHeld {
				row = holder
			}
			row.Network = s.Network
		}
		row.Subnet = s.Subnet
		row.fill(s)
		out = append(out, row)
	}
	return out, nil
}

func (r *nodeRow) fill(s api.Subnet) {
	r.Epoch, r.State, r.Used, r.Free, r.Cooling, r.Reserved = s.Epoch, s.State, s.Used, s.Free, s.Cooling, s.Reserved
}

// routeRow is a route and whether it is not as it should be.
type routeRow struct {
	api.Route
	Drift bool `json:"drift"`
}

type routeView struct {
	rows    []routeRow
	problem *problem // why the kernel was not asked: drift is that of the last look
}

func lookAtRoutes(ctx context.Context, src Source) (routeView, error) {
	var v routeView
	drift, err := src.RouteDrift(ctx)
	v.problem = problemOf(err)
	routes, err := src.Routes(ctx)
	if err != nil {
		return v, err
	}
	type key struct {
		destination netip.Prefix
		dev         string
		via         netip.Addr
	}
	keyOf := func(r api.Route) key { return key{r.Destination, r.Dev, r.Via} }
	drifted := make(map[key]api.Route, len(drift))
	for _, r := range drift {
		drifted[keyOf(r)] = r
	}
	v.rows = make([]routeRow, 0, len(routes))
	for _, r := range routes {
		row := routeRow{Route: r, Drift: r.State != api.RouteOK && r.State != api.RouteUnreachable}
		if d, ok := drifted[keyOf(r)]; ok {
			row = routeRow{Route: d, Drift: true}
			delete(drifted, keyOf(r))
		}
		v.rows = append(v.rows, row)
	}
	for _, r := range drift { // what came up between the two questions
		if _, left := drifted[keyOf(r)]; left {
			v.rows = append(v.rows, routeRow{Route: r, Drift: true})
		}
	}
	return v, nil
}

type raftView struct {
	Stats api.RaftStats  `json:"stats"`
	Peers []api.RaftPeer `json:"peers"`
}

func lookAtRaft(ctx context.Context, src Source) (v raftView, err error) {
	if v.Stats, err = src.RaftStats(ctx); err != nil {
		return v, err
	}
	v.Peers, err = src.RaftPeers(ctx)
	return v, err
}

var nodeListing = listing[nodeRow]{
	text: func(r nodeRow) []string {
		return []string{r.Name, r.Address, r.Subnet.String(), r.Status, r.Role, r.ID, r.Version, tagText(r.Self, "this node")}
	},
	state: func(r nodeRow) string { return r.Status },
	node:  func(r nodeRow) string { return r.Name },
	first: "name",
	omit:  func(r nodeRow) bool { return r.Network != "" },
	less: map[string]func(a, b nodeRow) int{
		"name":      func(a, b nodeRow) int { return natural(a.Name, b.Name) },
		"address":   func(a, b nodeRow) int { return natural(a.Address, b.Address) },
		"subnet":    func(a, b nodeRow) int { return a.Subnet.Compare(b.Subnet) },
		"status":    byKey(func(r nodeRow) string { return r.Status }),
		"role":      byKey(func(r nodeRow) string { return r.Role }),
		"endpoints": byKey(func(r nodeRow) int { return r.Endpoints }),
		"full":      byKey(nodeRow.share),
		"free":      byKey(func(r nodeRow) int { return r.Free }),
		"version":   byKey(func(r nodeRow) string { return r.Version }),
	},
}

var endpointListing = listing[endpointRow]{
	text: func(e endpointRow) []string {
		return []string{
			e.Container, e.Label, e.DNSName, e.Namespace, e.Node, e.Network, e.State, e.Reason, tagText(e.Down, "machine down"),
			addrText(e.Address), addrText(e.IPv6Address), tagText(e.DockerAddress.IsValid(), "Docker: "+addrText(e.DockerAddress)),
			e.MAC, e.Ifname, e.HostIfname,
		}
	},
	state:   func(e endpointRow) string { return e.State },
	node:    func(e endpointRow) string { return e.Node },
	network: func(e endpointRow) string { return e.Network },
	first:   "container",
	less: map[string]func(a, b endpointRow) int{
		"container": func(a, b endpointRow) int {
			return cmp.Or(natural(a.Label, b.Label), strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Ifname, b.Ifname))
		},
		"namespace": byKey(func(e endpointRow) string { return e.Namespace }),
		"network":   byKey(func(e endpointRow) string { return e.Network }),
		"address":   func(a, b endpointRow) int { return a.Address.Compare(b.Address) },
		"node":      func(a, b endpointRow) int { return natural(a.Node, b.Node) },
		"state":     byKey(func(e endpointRow) string { return e.State }),
		"since":     func(a, b endpointRow) int { return b.Since.Compare(a.Since) }, // the page shows ages
	},
}

var routeListing = listing[routeRow]{
	text: func(r routeRow) []string {
		return []string{r.Destination.String(), addrText(r.Via), r.Dev, r.Node, r.Path, r.State, r.Reason, tagText(r.Drift, "drift")}
	},
	state: func(r routeRow) string { return r.State },
	node:  func(r routeRow) string { return r.Node },
	first: "destination",
	less: map[string]func(a, b routeRow) int{
		"destination": func(a, b routeRow) int { return a.Destination.Compare(b.Destination) },
		"via":         func(a, b routeRow) int { return a.Via.Compare(b.Via) },
		"dev":         byKey(func(r routeRow) string { return r.Dev }),
		"node":        func(a, b routeRow) int { return natural(a.Node, b.Node) },
		"state": func(a, b routeRow) int { // what drifted comes first
			return cmp.Or(trueFirst(a.Drift, b.Drift), strings.Compare(a.State, b.State))
		},
	},
}

func addrText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// natural compares names with numbers in them as people do: node-9 before node-10.
func natural(a, b string) int {
	for a != "" && b != "" {
		if !digit(a[0]) || !digit(b[0]) {
			if a[0] != b[0] {
				return cmp.Compare(a[0], b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}
		x, restA := number(a)
		y, restB := number(b)
		if c := cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)); c != 0 {
			return c
		}
		a, b = restA, restB
	}
	return cmp.Compare(len(a), len(b))
}

func digit(c byte) bool { return c >= '0' && c <= '9' }

// number splits off the digits that s begins with, without leading zeros.
func number(s string) (digits, rest string) {
	i := 0
	for i < len(s) && digit(s[i]) {
		i++
	}
	return strings.TrimLeft(s[:i], "0"), s[i:]
}
