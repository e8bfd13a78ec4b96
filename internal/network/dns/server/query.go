package server

import (
	"cmp"
	"io"
	"net/http"
	"net/netip"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/ipam"
)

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
	_, _ = w.Write(reply) // the caller has gone
}

func (s *Server) askers(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, s.zone.Askers(r.URL.Query().Get("name"), s.admits))
}
