package node

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/dns/control"
)

const (
	// dnsPollInterval is how often the agent checks that the DNS server holds port 53. dnsStartInterval applies instead
	// while the server is starting.
	dnsPollInterval, dnsStartInterval = time.Second, 100 * time.Millisecond
	dnsStatusTimeout                  = time.Second
	// dnsIdleInterval replaces dnsPollInterval while the server holds its port and no network is internal.
	dnsIdleInterval = 10 * time.Second
)

// dnsClient returns a client of this node's DNS server. The caller closes it.
func (n *Node) dnsClient() *control.Client {
	return control.NewClient(control.SocketOf(n.opts.Config.SocketPath()))
}

// ownsDNSPort reports whether the DNS server holds port 53 at the gateway. known is false while
// the server starts or hands over to its successor.
func (p *parts) ownsDNSPort(ctx context.Context, cl *control.Client) (own, known bool) {
	ctx, cancel := context.WithTimeout(ctx, dnsStatusTimeout)
	defer cancel()
	s, err := cl.Status(ctx)
	if err != nil || s.Problem != "" {
		return false, err == nil
	}
	own = s.Listen == p.Gateway() && (s.Bound || s.Protocol == 0) // A server with protocol version 0 does not report Bound.
	return own, own
}

// presetOwnDNS tells netsetup whether the DNS server holds port 53. It must run before the rules are written, so that
// restarting the agent does not interrupt DNS for internal networks.
func (n *Node) presetOwnDNS(ctx context.Context, p *parts) error {
	if !n.opts.Config.DNS.Enabled {
		return nil
	}
	cl := n.dnsClient()
	defer cl.Close()
	own, _ := p.ownsDNSPort(ctx, cl)
	return p.Net.SetOwnDNS(ctx, own)
}

// watchOwnDNS lets internal networks reach port 53 of the gateway only while Stellar's DNS server holds that port. It
// runs until ctx ends.
func (n *Node) watchOwnDNS(ctx context.Context, p *parts) error {
	cl := n.dnsClient()
	defer cl.Close()
	var last, applied, logged bool
	for {
		interval := dnsPollInterval
		switch own, known := p.ownsDNSPort(ctx, cl); {
		case !known:
			interval = dnsStartInterval
		case !applied || own != last:
			err := p.Net.SetOwnDNS(ctx, own)
			if err != nil && !logged && ctx.Err() == nil {
				n.log.Warn("cannot update the DNS rules of internal networks, will retry", "err", err)
			}
			last, applied, logged = own, err == nil, err != nil
		}
		settled := interval == dnsPollInterval && applied && last
		if !awaitDNSPoll(ctx, interval, func() bool { return !settled || p.Networks.HasInternal() }) {
			return nil
		}
	}
}

// awaitDNSPoll waits for up to dnsIdleInterval. It calls urgent once per interval, and stops waiting if urgent returns
// true. The result is false if ctx ends during the wait.
func awaitDNSPoll(ctx context.Context, interval time.Duration, urgent func() bool) bool {
	for range dnsIdleInterval / interval {
		if !chans.Wait(ctx, chans.NextTick(interval)) {
			return false
		}
		if urgent() {
			break
		}
	}
	return true
}
