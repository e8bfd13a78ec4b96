package check

import (
	"fmt"
	"net/netip"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/routes/tunnel"
)

// Client is a laptop or phone that connects to this node by WireGuard.
type Client struct {
	Name    string
	Addr    netip.Addr
	Contact tunnel.Contact
	// Connected is true if the client's last handshake is still valid.
	Connected bool
}

// clients reports the firewall rules that drop the handshakes of WireGuard clients. It sends no probes, because a client
// may be switched off.
func (j *judgement) clients() {
	if j.f.Tunnel == "" {
		return
	}
	for _, c := range j.f.Clients[:min(len(j.f.Clients), maxSamples)] {
		if closed, isClosed := j.f.ClosedToClient(c); isClosed {
			j.recordOnce(apifinding.ForReport(closed))
		}
	}
}

// ClosedToClient returns a finding if the client is not connected and this host's firewall drops its handshakes.
func (f Facts) ClosedToClient(c Client) (cause.Finding, bool) {
	if c.Connected || !f.Address.Addr().Is4() {
		return cause.Finding{}, false
	}
	handshake := f.fromStranger()
	if last := c.Contact.Endpoint.Addr(); last.Is4() {
		handshake.Src = last
	}
	d := f.closed(handshake, 0, f.TunnelPort)
	return cause.Finding{
		Code: cause.UDPFiltered, Subject: d.Where, Message: fmt.Sprintf("%s drops the handshakes of client %s at %s: %s", d.Where, c.Name, d, d.Rule),
	}.WithFix(d.Fix), d.ports != nil
}
