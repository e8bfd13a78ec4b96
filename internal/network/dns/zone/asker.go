package zone

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// Asker identifies a local container on whose behalf a DNS query can be made.
type Asker struct {
	Container string     `json:"container"` // NAMESPACE/CONTAINER
	Addr      netip.Addr `json:"addr"`      // the container's address in its first network
	Networks  []string   `json:"networks"`
	Namespace string     `json:"namespace,omitempty"` // see Host.Namespace
}

// ClientIn returns a stand-in client address, so that a diagnostic query can be answered as if it came from the given
// network. The result is the base address of a prefix, which no container uses. ClientIn prefers a prefix from subnets,
// and falls back to the network's own prefix. It returns the zero address if the network is unknown.
func (z *Zone) ClientIn(network string, subnets []netip.Prefix) netip.Addr {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for _, subnet := range subnets {
		if cmp.Or(z.network(subnet.Addr()).Name, ipam.DefaultNetwork) == network {
			return subnet.Addr()
		}
	}
	for _, n := range z.networks {
		if n.Name == network {
			return n.Prefix.Addr()
		}
	}
	return netip.Addr{}
}

// Askers finds the local containers that the user means when asking a DNS query on a container's behalf. The argument
// typed can be a container's name, ID or address. If no container matches, Askers treats typed as a service name, and
// returns the service's local replicas.
func (z *Zone) Askers(typed string, isLocal func(netip.Addr) bool) []Asker {
	name := strings.ToLower(typed)
	var named, replicas []Host
	z.mu.RLock()
	if v6, err := netip.ParseAddr(typed); err == nil {
		if v4, ok := z.ipv6.active().IPv4(v6); ok {
			typed = v4.String()
		}
	}
	for a := range z.hosts {
		h := z.hosts.get(netip.AddrFrom4(a))
		switch _, id, _ := strings.Cut(h.Owner, "/"); {
		case !isLocal(h.Addr):
		case typed == h.Owner, typed == id, typed == h.Addr.String(), slices.Contains(h.ownNames(), name):
			named = append(named, h)
		case slices.Contains(h.Services, name):
			replicas = append(replicas, h)
		}
	}
	z.mu.RUnlock()
	if len(named) == 0 {
		named = replicas
	}
	slices.SortFunc(named, func(a, b Host) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(slices.Index(a.Networks, a.Network), slices.Index(b.Networks, b.Network)))
	})
	out := []Asker{}
	for _, h := range slices.CompactFunc(named, func(a, b Host) bool { return a.Owner == b.Owner }) {
		if len(h.Networks) == 0 {
			h.Networks = []string{h.Network}
		}
		out = append(out, Asker{Container: h.Owner, Addr: h.Addr, Networks: h.Networks, Namespace: h.Namespace()})
	}
	return out
}
