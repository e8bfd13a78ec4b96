package portforward

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// ExitClientLabel is the conntrack label of the connections that an exit node forwards to the internet.
const ExitClientLabel = layout.ExitClientLabel

// Exit describes this node's part in the networks' exits, which share the transit addresses and the tunnel's outside
// sources with the forwarded ports. Package exitroute plans the routes into the tunnel.
type Exit struct {
	// PolicyRouted is true if a network of this node has an exit, even an unusable one.
	PolicyRouted bool `json:"policyRouted,omitempty"`
	// Gateway is the transit address of this node's exit node, or zero.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// Clients lists the transit addresses of the nodes whose exit node is this node.
	Clients []netip.Addr `json:"clients,omitempty"`
}

// Equal reports whether e and other need the same rules.
func (e Exit) Equal(other Exit) bool {
	return e.PolicyRouted == other.PolicyRouted && e.Gateway == other.Gateway && slices.Equal(e.Clients, other.Clients)
}

// ExitSources is Host.OutsideSources for a node that has an exit. It also covers the host's public subnets, because their
// other addresses belong to the internet, and their replies come through the exit. The nftables rules admit nothing but
// replies from those addresses.
func ExitSources(h Host) []netip.Prefix {
	h.LAN = slices.DeleteFunc(slices.Clone(h.LAN), func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() && !publish.IsPrivate(p.Addr()) })
	return h.OutsideSources()
}

// stale reports whether a connection belongs to a former client, or began before this node masqueraded its client.
func (e Exit) stale(f nlx.Flow, transit netip.Addr) bool {
	if !slices.Contains(e.Clients, f.Src.Addr()) {
		return f.HasLabel(ExitClientLabel)
	}
	return f.Dst.Addr() != transit && f.ReplyDst == f.Src.Addr()
}
