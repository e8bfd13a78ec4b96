package web

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// portRow is a published or forwarded port, or a range of them.
type portRow struct {
	api.PublishedPort
	Node      string     `json:"node"`
	NAT       bool       `json:"nat"` // the node is behind a NAT
	Container string     `json:"container"`
	Namespace string     `json:"namespace"`
	Network   string     `json:"network"`
	Address   netip.Addr `json:"address"` // the container's address
	// Clients says how Stellar restricts the port; see clientsOf.
	Clients   string         `json:"clients"`
	AllowFrom ipam.AllowFrom `json:"allowFrom,omitempty"`
	Public    bool           `json:"public"` // the first screen lists the port
	// Target is set only for a forwarded port. Container then holds the name of the forward's target.
	Target *forwardTarget `json:"target,omitempty"`
}

// clientsOf returns "private", "host", "allow-list" or "unrestricted". An unrestricted port is not open to anyone if its
// node is behind a NAT or a firewall.
func clientsOf(p api.PublishedPort, list ipam.AllowFrom) string {
	switch {
	case p.Reach != publish.Anyone:
		return p.Reach
	case list != "":
		return "allow-list"
	}
	return "unrestricted"
}

// forwardTarget holds the target node of a forwarded port, and the port's problem, if any.
type forwardTarget struct {
	Node    string            `json:"node"`
	Problem *api.CheckFinding `json:"problem,omitempty"`
}

type portPage struct {
	page[portRow]
	coverage
	// PublicCount is the number of the public ports, and Gaps say why some may be missing. The query's filters affect neither.
	PublicCount int         `json:"publicCount"`
	Gaps        findingList `json:"gaps"`
}

func (s *Server) ports(ctx context.Context, query url.Values) (portPage, error) {
	var endpoints endpointView
	var machines machineView
	var public api.PublicView
	var errs [3]error
	var asking sync.WaitGroup // A silent node delays each of the answers.
	asking.Go(func() { endpoints, errs[0] = s.views.details.get(ctx) })
	asking.Go(func() { machines, errs[1] = s.views.machines.get(ctx) })
	asking.Go(func() { public, errs[2] = s.views.public.get(ctx) })
	c, err := s.views.condition.get(ctx)
	asking.Wait()
	if err = cmp.Or(cmp.Or(errs[:]...), err); err != nil {
		return portPage{}, err
	}
	rows := withPublic(slices.Concat(publishedRows(endpoints.rows), forwardedRows(c.Forwards)), public.Items)
	nat := map[string]bool{}
	for _, m := range machines.all {
		nat[m.Name] = m.NAT
	}
	for i := range rows {
		rows[i].NAT, rows[i].Clients = nat[rows[i].Node], clientsOf(rows[i].PublishedPort, rows[i].AllowFrom)
	}
	p, err := portListing.of(rows, query)
	return portPage{page: p, coverage: endpoints.coverage, PublicCount: len(public.Items), Gaps: listFindings(public.Gaps)}, err
}

func publishedRows(endpoints []api.Endpoint) (rows []portRow) {
	for _, e := range endpoints {
		for _, p := range e.Ports {
			target := e.Address
			if p.HostAddress.Is6() {
				target = e.IPv6Address
			}
			rows = append(rows, portRow{
				PublishedPort: p, Node: e.Node, Container: containerName(e), Namespace: e.Namespace, Network: e.Network, Address: target,
			})
		}
	}
	return rows
}

func forwardedRows(forwards []api.PortForward) (rows []portRow) {
	for _, f := range forwards {
		target := &forwardTarget{Node: f.TargetNode}
		if f.Problem != nil {
			target.Problem = new(withCaveat(*f.Problem))
		}
		rows = append(rows, portRow{
			PublishedPort: f.PublishedPort, Node: f.Node, Container: f.Target, Network: f.Network, Address: f.Address,
			AllowFrom: f.AllowFrom, Target: target,
		})
	}
	return rows
}

// withPublic marks one row for each public port. It adds the rows that are missing, such as those of Docker's
// containers outside Stellar's networks.
func withPublic(rows []portRow, public []api.PublicPort) []portRow {
	for _, p := range public {
		i := slices.IndexFunc(rows, func(r portRow) bool { return !r.Public && r.shows(p) })
		if i < 0 {
			row := portRow{PublishedPort: p.PublishedPort, Node: p.Node, Container: p.Target, Network: p.Network, AllowFrom: p.AllowFrom}
			if p.Kind == api.PublicForwarded {
				row.Target = &forwardTarget{Node: p.TargetNode}
			}
			i, rows = len(rows), append(rows, row)
		}
		rows[i].Public = true
	}
	return rows
}

// shows reports whether the row describes the public port p. Docker's list may name a wildcard address that an endpoint omits.
func (r portRow) shows(p api.PublicPort) bool {
	isWildcard := func(a netip.Addr) bool { return !a.IsValid() || a.IsUnspecified() }
	sameAddress := r.HostAddress == p.HostAddress || isWildcard(r.HostAddress) && isWildcard(p.HostAddress)
	sameKind := (r.Target != nil) == (p.Kind == api.PublicForwarded)
	samePort := r.Protocol == p.Protocol && r.HostPort == p.HostPort
	return r.Node == p.Node && sameKind && sameAddress && samePort
}

// portText returns the texts by which a search finds a port.
func portText(r portRow) []string {
	ports := api.PublicPort{PublishedPort: r.PublishedPort}
	text := []string{
		r.String(), bracketed(r.HostAddress) + ":" + ports.Listen(), bracketed(r.Address) + ports.Destination(),
		r.Clients, string(r.AllowFrom), r.Node, r.Container, r.Namespace, r.Network,
		tagText(r.IPv6, "IPv6"), tagText(r.NAT, "NAT"), tagText(r.Public, "public"),
	}
	if r.Target == nil {
		return text
	}
	text = append(text, tagText(r.Target.Node != "", "on "+r.Target.Node))
	if f := r.Target.Problem; f != nil {
		text = append(text, f.Message, "Fix: "+f.Mend)
	}
	return text
}

// bracketed returns an address as it stands before a port.
func bracketed(a netip.Addr) string {
	if a.Is6() {
		return "[" + a.String() + "]"
	}
	return addrText(a)
}

var portListing = listing[portRow]{
	text:  portText,
	state: func(r portRow) string { return r.Clients },
	node:  func(r portRow) string { return r.Node },
	first: "port",
	less: map[string]func(a, b portRow) int{
		"port": func(a, b portRow) int {
			return cmp.Or(cmp.Compare(a.HostPort, b.HostPort), strings.Compare(a.Protocol, b.Protocol), natural(a.Node, b.Node), a.HostAddress.Compare(b.HostAddress))
		},
		"node":      func(a, b portRow) int { return natural(a.Node, b.Node) },
		"reach":     byKey(func(r portRow) string { return r.Clients }),
		"container": func(a, b portRow) int { return natural(a.Container, b.Container) },
		"target":    func(a, b portRow) int { return a.Address.Compare(b.Address) },
		"network":   byKey(func(r portRow) string { return r.Network }),
	},
}
