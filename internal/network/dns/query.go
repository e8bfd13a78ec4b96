package dns

import (
	"cmp"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// Asker is a container of this node as a client of the DNS server.
type Asker struct {
	Container string     `json:"container"` // NAMESPACE/CONTAINER
	Addr      netip.Addr `json:"addr"`      // in its first network
	Networks  []string   `json:"networks"`
}

// query answers as a container on this node would be: the one at the URL's client, or else one of
// its network, or of default.
func (s *Server) query(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuestion))
	if err != nil {
		return
	}
	network := cmp.Or(r.URL.Query().Get("network"), ipam.DefaultNetwork)
	q := &query{raw: raw, network: "tcp", local: true}
	if q.client, err = netip.ParseAddr(r.URL.Query().Get("client")); err != nil {
		q.client = s.zone.clientIn(network, s.settings.Load().Clients)
	}
	if !q.client.IsValid() && network != ipam.DefaultNetwork {
		http.Error(w, ErrNoNetwork.Error(), http.StatusUnprocessableEntity)
		return
	}
	reply, done := s.first(q)
	if !done {
		reply = s.forward(r.Context(), q)
	}
	_, _ = w.Write(reply) // the caller has gone
}

// clientIn returns an address of a network that no container has, from one of the node's subnets
// if possible; zero for an unknown network.
func (z *Zone) clientIn(network string, subnets []netip.Prefix) netip.Addr {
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

// askers returns this node's containers that have the URL's name as a name, id or address. Only if
// there are none, it returns those of that service.
func (s *Server) askers(w http.ResponseWriter, r *http.Request) {
	typed := r.URL.Query().Get("name")
	name := strings.ToLower(typed)
	var named, replicas []Host
	z := s.zone
	z.mu.RLock()
	if v6, err := netip.ParseAddr(typed); err == nil {
		if v4, ok := z.ipv6.active().IPv4(v6); ok {
			typed = v4.String()
		}
	}
	for a := range z.hosts {
		h := z.hosts.get(netip.AddrFrom4(a))
		switch _, id, _ := strings.Cut(h.Owner, "/"); {
		case !s.admits(h.Addr):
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
		out = append(out, Asker{Container: h.Owner, Addr: h.Addr, Networks: h.Networks})
	}
	writeJSON(w, out)
}
