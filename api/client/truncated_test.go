package client

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"stellar.io/stellar/api"
)

// TestTruncatedError checks that an error response without its body is a lost connection, whatever its HTTP status is.
func TestTruncatedError(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Content-Length", "100")
			w.WriteHeader(status)
		}))
		t.Cleanup(server.Close)
		c := NewRelay(Relay{HTTP: server.Client(), Base: server.URL, Name: "b"})
		if _, err := c.Status(t.Context()); api.CodeOf(err) != api.CodeUnreachable {
			t.Errorf("status %d has code %s: %v", status, api.CodeOf(err), err)
		}
	}
}
