package netsetup

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// SetOwnDNS records whether Stellar's DNS server is the one serving port 53 of the gateway. If own is false, internal
// networks are blocked from that port, because another DNS server would forward their queries to the outside.
//
// SetOwnDNS is idempotent, and may be called before Ensure. After an error, call it again.
func (n *Network) SetOwnDNS(_ context.Context, own bool) error {
	n.filters.ownDNS.Store(own)
	if err := n.filters.rules.Update(func(node *noderules.Node) { node.OwnDNS = n.filters.ownDNS.Load() }); err != nil {
		return fmt.Errorf("DNS rules of internal networks: %w", err)
	}
	return nil
}

// RedirectDNS redirects DNS queries from port 53 of the gateway to another port, and returns that port. By listening
// there, Stellar's DNS server leaves other programs free to bind port 53 on the wildcard address. If Config.DNS is
// false, RedirectDNS removes the redirection and returns 0.
//
// RedirectDNS is idempotent, and may be called before Ensure.
func (n *Network) RedirectDNS() (port uint16, err error) {
	if err := n.updateRules(context.Background(), func(node *noderules.Node) { node.RedirectDNS = n.cfg.DNS }); err != nil {
		return 0, fmt.Errorf("redirect port 53 of the gateway: %w", err)
	}
	if !n.cfg.DNS {
		return 0, nil
	}
	n.filters.staleDNSFlows.Store(true)
	return dnsrelay.Port, nil
}

// forgetUntranslatedDNS deletes the conntrack entries of UDP queries that arrived while the NAT rules of RedirectDNS were missing.
// Otherwise a client that keeps its socket, such as nginx, would never reach the server again.
func (fs *filters) forgetUntranslatedDNS() error {
	if !fs.cfg.rewriteRefused || !fs.staleDNSFlows.Swap(false) {
		return nil
	}
	c, err := nlx.Dial(fs.hostNS(), unix.NETLINK_NETFILTER)
	if err == nil {
		defer c.Close()
		_, err = c.DeleteFlowsTo(unix.IPPROTO_UDP, []uint16{publish.DNSPort}, func(f nlx.Flow) bool {
			return f.Dst.Addr() == fs.cfg.Gateway && !f.HasLabel(layout.DNSLabel)
		})
	}
	if err != nil {
		fs.staleDNSFlows.Store(true)
	}
	return err
}
