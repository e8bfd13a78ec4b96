// Package publicports answers what the internet can reach: the forwarded and published ports of the nodes with a public
// address, and the host names that a reverse proxy serves behind them.
//
// Each node reports its own ports and its own proxies on request, and the asking node merges the reports. Nothing is
// replicated. Whatever a node fails to report becomes a gap, so an incomplete view never looks complete.
//
// The package runs in the agent. Start reading at view.go.
package publicports

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/internal/service/proxies"
	"stellar.io/stellar/ipam"
)

const (
	// reportTimeout limits the work on this node's own report. peerTimeout is longer, so that a peer whose dockerd hangs
	// still has time to report that.
	reportTimeout = 4 * time.Second
	peerTimeout   = reportTimeout + membership.RelayTimeout
)

// Unseen returns what a view does not cover even without gaps, as phrases for users. Every view has the first phrase.
func Unseen(view api.PublicView) []string {
	phrases := []string{"firewalls, and the ports that other programs or your router open"}
	hasTraefik := slices.ContainsFunc(view.Items, func(p api.PublicPort) bool { return p.Proxy != nil && p.Proxy.Program == proxies.Traefik })
	if hasTraefik {
		phrases[0] = "firewalls, the ports that other programs or your router open, and whether Traefik has accepted the last edit of its files"
	}
	var targets []string
	for _, p := range view.Items {
		if MayBeUnknownProxy(p) && p.Inactive == "" && !slices.Contains(targets, p.Target) {
			targets = append(targets, p.Target)
		}
	}
	if len(targets) > 0 {
		phrases = append(phrases, fmt.Sprintf("which host names are served by %.200s", strings.Join(targets, ", ")))
	}
	return phrases
}

// MayBeUnknownProxy reports whether a port leads to a web server that Stellar does not recognize as a reverse proxy.
func MayBeUnknownProxy(p api.PublicPort) bool {
	return p.Proxy == nil && (p.ContainerPort == 80 || p.ContainerPort == 443)
}

// Parts are the components of a running node that a Backend uses.
type Parts struct {
	*membership.Member
	Directory *directory.Directory
	Forwards  *forwards.Keeper
	External  *external.Keeper
}

// Backend implements server.PublicPorts. ID and Name identify the local node.
type Backend struct {
	ID     ipam.NodeID
	Name   string
	Parts  func() (*Parts, error)
	Docker *dockerstate.API
	// Served returns what this node's discovery sockets serve.
	Served func() []catalog.Served
}

// PublicPorts implements server.PublicPorts.
func (b *Backend) PublicPorts(ctx context.Context) (api.PublicView, error) {
	p, err := b.Parts()
	if err != nil {
		return api.PublicView{}, err
	}
	if _, forwarded := server.Forwarded(ctx); forwarded {
		return b.ownReport(ctx, p), nil
	}
	var own api.PublicView
	var reporting sync.WaitGroup
	reporting.Go(func() { own = b.ownReport(ctx, p) })
	var mu sync.Mutex // guards reports
	reports := map[string]api.PublicView{}
	p.EachPeer(func(node ipam.Node) {
		report, gap := askPeer(ctx, p, node, (*client.Client).PublicPorts)
		if gap != nil {
			gap.Message += ", so its published ports and its proxies' host names are missing"
			p.View(func(s *ipam.State) { report = replicatedReport(s, node, *gap) })
		}
		mu.Lock()
		defer mu.Unlock()
		reports[node.Name] = report
	})
	reporting.Wait()
	p.Read(func(v replica.View) {
		if !v.Complete() {
			own.Gaps = append(own.Gaps, newGap(b.Name, cause.NoLeader, "stellar status",
				"node %s has not caught up with the cluster, so other nodes may be missing", b.Name))
		}
	})
	reports[b.Name] = own
	return merge(reports), nil
}

// askPeer returns another node's report, or a gap that says why there is none.
func askPeer(ctx context.Context, p *Parts, node ipam.Node, call func(*client.Client, context.Context) (api.PublicView, error)) (api.PublicView, *api.CheckFinding) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var report api.PublicView
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		silent := service.SilentAgent(node.Name, p.Monitored().Of(node.ID))
		return report, new(newGap(node.Name, silent.Code, silent.Mend, "%s", silent.Message))
	}
	if report, err = call(c, ctx); err != nil {
		return api.PublicView{}, new(newGap(node.Name, cause.AgentDown, "on node "+node.Name+": stellar status", "node %s sent no report (%v)", node.Name, err))
	}
	return report, nil
}

// replicatedReport stands in for the report of a silent node. That node's kernel keeps forwarding its ports.
func replicatedReport(s *ipam.State, node ipam.Node, gap api.CheckFinding) api.PublicView {
	host := advertisedHost(s, node)
	report := api.PublicView{Nodes: []api.PublicNode{{Name: node.Name, Addresses: host.public()}}, Gaps: []api.CheckFinding{gap}}
	for _, f := range s.PortForwards() {
		port := forwardedPort(portadmin.Describe(f))
		port.Addresses = host.openAt(port.HostAddress, false)
		if f.Node == node.Name && admitsInternet(port) && host.listsForwarded(port.HostAddress) {
			report.Items = append(report.Items, port)
		}
	}
	return report
}

func forwardedPort(f api.PortForward) api.PublicPort {
	return api.PublicPort{
		Node: f.Node, Kind: api.PublicForwarded, PublishedPort: f.PublishedPort, AllowFrom: f.AllowFrom, Target: f.Target, Network: f.Network,
		HidesClients: f.Masquerade && (f.HidesClients || f.Pin.External),
	}
}

func newGap(node, code, fix, format string, args ...any) api.CheckFinding {
	return api.CheckFinding{Node: node, Code: code, Severity: api.SeverityWarning, Message: fmt.Sprintf(format, args...), Mend: fix}
}
