package cluster

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"stellar.io/stellar/internal/testx/caller"
)

// TestAskWithTruncatedResponse covers a connection that closes between a response's header and its body, as a removed
// node's connection can. A truncated refusal must not count as an admission, and truncation must not hide an admission.
func TestAskWithTruncatedResponse(t *testing.T) {
	t.Parallel()
	for status, wantAdmitted := range map[int]bool{
		http.StatusForbidden:          false,
		http.StatusServiceUnavailable: false,
		http.StatusOK:                 true,
		http.StatusBadRequest:         true,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			w.WriteHeader(status)
		}))
		t.Cleanup(server.Close)
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		}
		line := &caller.Line{HTTP: &http.Client{Transport: &http.Transport{DialContext: dial}}}
		admitted, ended, answer := ask(line, "/stellar.peer.v1.Peer/CAKey")
		if admitted != wantAdmitted || ended == wantAdmitted {
			t.Errorf("status %d: admitted %t, ended %t, answer %q", status, admitted, ended, answer)
		}
	}
}
