package web

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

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
}

func (s *Server) ports(ctx context.Context, query url.Values) (portPage, error) {
	v, err := s.views.details.get(ctx)
	if err != nil {
		return portPage{}, err
	}
	machines, err := s.views.machines.get(ctx)
	if err != nil {
		return portPage{}, err
	}
	nat := map[string]bool{}
	for _, m := range machines.all {
		nat[m.Name] = m.NAT
	}
	var rows []portRow
	for _, e := range v.rows {
		for _, p := range e.Ports {
			target := e.Address
			if p.HostAddress.Is6() {
				target = e.IPv6Address
			}
			rows = append(rows, portRow{
				PublishedPort: p, Node: e.Node, NAT: nat[e.Node], Container: containerName(e), Namespace: e.Namespace, Network: e.Network, Address: target,
				Clients: clientsOf(p, ""),
			})
		}
	}
	forwarded, err := s.views.forwards.get(ctx)
	if err != nil {
		return portPage{}, err
	}
	for _, f := range forwarded {
		rows = append(rows, portRow{
			PublishedPort: f.PublishedPort, Node: f.Node, NAT: nat[f.Node], Container: f.Target, Network: f.Network, Address: f.Address,
			Clients: clientsOf(f.PublishedPort, f.AllowFrom), AllowFrom: f.AllowFrom, Target: &forwardTarget{f.TargetNode, problemOfPort(f)},
		})
	}
	p, err := portListing.of(rows, query)
	return portPage{p, v.coverage}, err
}

var portListing = listing[portRow]{
	text: func(r portRow) []string {
		return []string{r.String(), r.Clients, string(r.AllowFrom), strconv.Itoa(r.HostPort) + "/" + r.Protocol, r.Node, r.Container, r.Namespace, r.Network, addrText(r.Address)}
	},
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
