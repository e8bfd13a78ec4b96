package peerapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"stellar.io/stellar/api"
)

// truncatedClient returns a client whose server closes the connection after each response's header.
func truncatedClient(t *testing.T, status int) *Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		contentType := "application/json"
		if status == http.StatusOK {
			contentType = r.Header.Get("Content-Type")
		}
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return NewClient(server.Client(), server.URL, "b")
}

// TestTruncatedResponse checks that a response without its body is a lost connection, whatever its HTTP status is.
func TestTruncatedResponse(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound} {
		c := truncatedClient(t, status)
		if _, err := c.WhoAmI(t.Context()); api.CodeOf(err) != api.CodeUnreachable {
			t.Errorf("status %d: WhoAmI has code %s: %v", status, api.CodeOf(err), err)
		}
		if _, err := c.Forward(t.Context(), nil); api.CodeOf(err) != api.CodeUnknownOutcome {
			t.Errorf("status %d: Forward has code %s: %v", status, api.CodeOf(err), err)
		}
	}
}

func TestTruncatedStream(t *testing.T) {
	t.Parallel()
	state, err := truncatedClient(t, http.StatusOK).FetchState(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	if _, err := io.ReadAll(state); api.CodeOf(err) != api.CodeUnreachable {
		t.Errorf("code %s: %v", api.CodeOf(err), err)
	}
}
