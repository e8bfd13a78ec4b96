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
	// dnsIdleInterval is a slower interval for the same check. Only the firewall rules of internal networks depend on
	// the result. So the agent slows down if there is no internal network and the last check was positive.
	dnsIdleInterval = 10 * time.Second
)

// dnsClient returns a client of this node's DNS server. The caller closes it.
func (n *Node) dnsClient() *control.Client {
	return control.NewClient(control.SocketOf(n.opts.Config.SocketPath()))
}

// ownsDNSPort reports whether port 53 of the gateway is served by Stellar's DNS server. The second result is false if
// that cannot be determined yet, for example while the server is starting or handing over to a new process.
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

// presetOwnDNS tells netsetup at startup whether Stellar's DNS server holds port 53 of the gateway.
//
// Until netsetup knows that it does, its firewall rules block internal networks from that port. Call presetOwnDNS
// before the rules are first written, or each restart of the agent would interrupt DNS in those networks.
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
