package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// checkIPv6 adds the status check for IPv6. The check passes if this node has set up the cluster's IPv6 prefix and has
// IPv6 routes to all peers.
func checkIPv6(prefix netip.Prefix, host netsetup.IPv6Status, list []routes.Status, add addCheck) {
	var cut []string
	reason := ""
	for _, s := range list {
		if s.State == routes.Rejected && !slices.Contains(cut, s.Node) {
			cut, reason = append(cut, s.Node), cmp.Or(reason, s.Reason)
		}
	}
	switch {
	case host.Disabled:
		add(api.CheckIPv6, api.Warn, cmp.Or(host.Reason, "this host has IPv6 disabled")+"; its containers have IPv4 only")
	case host.Reason != "":
		add(api.CheckIPv6, api.Err, host.Reason+" (IPv4 is not affected; the agent retries)")
	case host.Prefix != prefix:
		add(api.CheckIPv6, api.Warn, fmt.Sprintf("setting up %s", prefix))
	case len(cut) == 1:
		add(api.CheckIPv6, api.Warn, fmt.Sprintf("no IPv6 route to node %s: %s", cut[0], reason))
	case len(cut) > 1:
		add(api.CheckIPv6, api.Warn, fmt.Sprintf("no IPv6 route to %s (stellar route ls -o wide); %s: %s", plural.Count(len(cut), "node"), cut[0], reason))
	default:
		add(api.CheckIPv6, api.OK, prefix.String())
	}
}
