package diagnose

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// addWaiting fills in the facts of a machine that is in no cluster. own is the address at which other machines call it.
// reason says what the machine waits for, and has the fix as its hint.
func addWaiting(ctx context.Context, cfg config.Config, own netip.AddrPort, reason error, g *check.Given) {
	g.Waiting = &check.Waiting{Reason: reason.Error(), Fix: membership.FixOf(reason)}
	g.Unsent = []check.Unsent{{Reason: "they need a cluster", Excused: true}}
	g.Address, g.TunnelPort = own, cmp.Or(cfg.Tunnel.Port, own.Port())
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	for _, entry := range cfg.Cluster.Entries() {
		name, _, _ := net.SplitHostPort(entry)       // The configuration is valid.
		found, err := candidates.Resolve(ctx, entry) // The agent's own reason names an entry that does not resolve.
		if err != nil {
			continue
		}
		for _, at := range slices.DeleteFunc(found, isOwnAddress) {
			isKnown := slices.ContainsFunc(g.Waiting.Listed, func(p check.Peer) bool { return p.Address == at })
			if !isKnown { // A machine may be listed by its address and in a name.
				g.Waiting.Listed = append(g.Waiting.Listed, check.Peer{Name: name, Address: at})
			}
		}
	}
}

// waitReason says why the node has no cluster. notReady is the reason why it has no parts, which a router never gets.
func (b *Backend) waitReason(notReady error) error {
	if b.cfg.Role != config.RoleRouter {
		return notReady
	}
	return api.Errorf(api.CodeNotInitialized, "this infrastructure router is not in a cluster yet").WithHint("stellar cluster join NODE --token-file FILE")
}

func isOwnAddress(at netip.AddrPort) bool {
	return at.Addr().IsLoopback() || hostaddr.InterfaceOf(at.Addr()) != ""
}
