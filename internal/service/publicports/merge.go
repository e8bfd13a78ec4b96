package publicports

import (
	"cmp"
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// merge joins the nodes' reports, which are keyed by the node's name. The result does not depend on which node merges.
//
// A report has two kinds of ports. The reporting node's ports are public. A port of another node is a forwarded port
// whose target runs on the reporting node, and only describes that target.
func merge(reports map[string]api.PublicView) (view api.PublicView) {
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		report := reports[node]
		listed := api.PublicNode{Name: node}
		if len(report.Nodes) > 0 {
			listed.Addresses = report.Nodes[0].Addresses
		}
		view.Nodes = append(view.Nodes, listed)
		view.Gaps = append(view.Gaps, report.Gaps...)
		for _, port := range report.Items {
			if port.Node != node {
				continue
			}
			port, isDescribed := withRemoteTarget(port, reports)
			view.Items = append(view.Items, port)
			if !isDescribed && len(reports[port.TargetNode].Gaps) == 0 {
				view.Gaps = append(view.Gaps, newGap(port.TargetNode, cause.PortSilent, "on node "+port.TargetNode+": stellar status",
					"node %s has not described %s, the target of port %s of node %s", port.TargetNode, port.Target, port.Listen(), node))
			}
		}
	}
	slices.SortStableFunc(view.Items, func(a, b api.PublicPort) int {
		return cmp.Or(
			cmp.Compare(a.Node, b.Node), cmp.Compare(a.HostPort, b.HostPort), cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Kind, b.Kind), a.HostAddress.Compare(b.HostAddress),
		)
	})
	return view
}

// withRemoteTarget adds what another node has reported about a forwarded port's target. If the listening node has named
// no target node, the first node with such a report counts. isDescribed is false if the named node has no such report.
func withRemoteTarget(port api.PublicPort, reports map[string]api.PublicView) (_ api.PublicPort, isDescribed bool) {
	if port.Kind != api.PublicForwarded || port.TargetNode == port.Node {
		return port, true
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		mayHaveTarget := port.TargetNode == "" || port.TargetNode == node
		if node == port.Node || !mayHaveTarget {
			continue
		}
		for _, target := range reports[node].Items {
			if target.Node == port.Node && target.PublishedPort == port.PublishedPort {
				port.TargetNode, port.External, port.Proxy = node, target.External, target.Proxy
				port.HidesClients = port.HidesClients || target.HidesClients
				port.Inactive = cmp.Or(port.Inactive, target.Inactive)
				return port, true
			}
		}
	}
	return port, port.TargetNode == ""
}
