package bootstrap

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/peer"
)

// refusalPause slows down a machine that has sent too many wrong secrets.
const refusalPause = time.Second

// Handler serves Path on the port's connections of joining machines. Wrong secrets count against the same limit as wrong
// tokens. Without a usable secret file, the handler replies as an agent that has no secret.
func Handler(port *peer.Port, file SecretFile, respond Responder) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		secret, err := file.read()
		if err != nil {
			http.NotFound(w, r)
			return
		}
		forgive, err := port.EnterJoin(ctx, netip.Addr{})
		if err != nil {
			chans.Sleep(ctx, refusalPause)
			http.Error(w, err.Error(), http.StatusTooManyRequests)
			return
		}
		session, ok := peer.SessionOf(ctx)
		hasKey := ok && len(session.PeerCertificates) > 0
		if !hasKey || !verify(r.Header.Get(proofHeader), secret, session, clientLabel) {
			http.Error(w, "wrong secret", http.StatusForbidden)
			return
		}
		forgive()
		port.ForgiveConnection(ctx)

		var request Request
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		proof, err := prove(secret, session, serverLabel)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		reply := respond(ctx, keyOf(session.PeerCertificates[0]), request)
		w.Header().Set(proofHeader, proof)
		_ = json.NewEncoder(w).Encode(reply) // An error means that the client has disconnected.
	})
}
