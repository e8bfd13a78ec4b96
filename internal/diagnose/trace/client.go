package trace

import (
	"time"

	"stellar.io/stellar/internal/base/cause"
)

// Client holds the state of a WireGuard client that connects to this node.
type Client struct {
	Connected bool
	Handshake time.Time     // the time of the last handshake, or zero if there was none
	Closed    cause.Finding // the firewall rule that drops the client's handshakes, if any
}

// The client method appends a hop to the path. The hop shows the state of the tunnel between a WireGuard client and its
// node.
func (p *path) client() {
	f, c := p.f, p.f.Client
	v := fine("connected by WireGuard, %s", f.Local.Address)
	switch {
	case !f.link(f.HostIfname).Up():
		v = broken(cause.WireGuard, cause.FixRestart(), "%s is missing or down", f.HostIfname)
	case c.Closed.Code != "":
		v = brokenFix(c.Closed.Code, c.Closed.Fix(), "%s", c.Closed.Message)
	case c.Handshake.IsZero():
		v = broken(cause.PeerUnreachable, "switch WireGuard on at the client; if `stellar client ls` still shows no handshake, open the UDP port in your provider's firewall",
			"client %s has not connected to node %s", f.Local.Container, f.Node)
	case !c.Connected:
		v = warning(cause.PeerUnreachable, "", "client %s is idle or switched off: its last handshake was at %s", f.Local.Container, c.Handshake.UTC().Format(time.RFC3339))
	}
	p.add(whatClient, f.Local.Container, v)
}
