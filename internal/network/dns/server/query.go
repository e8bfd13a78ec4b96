package server

import (
	"cmp"
	"io"
	"net/http"
	"net/netip"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/ipam"
)

// query answers the DNS message in the request body as if a local container had sent it. The URL selects the sender:
//   - ?client=ADDRESS uses that address, and takes precedence.
//   - ?network=NAME uses an address in that network.
//   - Without either parameter, the sender is in the default network.
func (s *Server) query(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuestion))
	if err != nil {
		return
	}
	network := cmp.Or(r.URL.Query().Get("network"), ipam.DefaultNetwork)
	q := &query{raw: raw, network: "tcp", local: true}
	if q.client, err = netip.ParseAddr(r.URL.Query().Get("client")); err != nil {
		q.client = s.zone.ClientIn(network, s.settings.Load().Clients)
	}
	if !q.client.IsValid() && network != ipam.DefaultNetwork {
		http.Error(w, control.ErrNoNetwork.Error(), http.StatusUnprocessableEntity)
		return
	}
	reply, done := s.first(q)
	if !done {
		reply = s.forward(r.Context(), q)
	}
	_, _ = w.Write(reply) // an error means that the caller has disconnected
}

func (s *Server) askers(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, s.zone.Askers(r.URL.Query().Get("name"), s.admits))
}
