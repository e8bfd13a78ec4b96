package node

import (
	"context"
	"strings"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/linux/resolved"
	"stellar.io/stellar/internal/network/dns/zone"
)

// startHostNames keeps Stellar's DNS domain registered with systemd-resolved. If the configuration disables that, it
// removes the registration.
func (n *Node) startHostNames(ctx context.Context, g *errgroup.Group, p *parts) {
	if c := n.opts.Config.DNS; !c.Enabled || !c.SystemdResolved {
		if err := resolved.Remove(); err != nil {
			n.log.Warn("cannot unregister the domain from systemd-resolved", "err", err)
		}
		return
	}
	p.resolved = resolved.New(resolved.Config{Domain: strings.TrimSuffix(zone.Domain, "."), Server: p.Gateway(), Logger: n.log})
	g.Go(func() error { return p.resolved.Run(ctx) })
}

// checkHostNames returns a warning if Stellar's DNS domain could not be registered with systemd-resolved.
func (n *Node) checkHostNames() []api.Check {
	p := n.current()
	if p.resolved == nil {
		return nil
	}
	if err := p.resolved.Err(); err != nil {
		check := api.Check{Name: cause.HostNames, State: api.Warn, Reason: "this host does not resolve container names: " + err.Error()}
		return []api.Check{check.WithFix("if resolvectl status shows no server, set DNS= in /etc/systemd/resolved.conf; then: " + hint.Restart("systemd-resolved").String())}
	}
	return nil
}
