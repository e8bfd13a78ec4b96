package bootstrap

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
)

const testSecret = "0123456789abcdef0123456789abcdef"

func secretFile(t *testing.T, text string, mode os.FileMode) SecretFile {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
	return SecretFile(path)
}

func newTestClient(t *testing.T, secret string) *Client {
	t.Helper()
	c, err := NewClient(secretFile(t, secret, 0o600), func() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.1:1") })
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// listen serves a real port with the client's key on loopback, and returns its address.
func listen(t *testing.T, c *Client, handler func(*peer.Port) http.Handler) string {
	t.Helper()
	tls, err := pki.Open(t.TempDir(), pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	port, err := peer.New(peer.Config{Listen: netip.MustParseAddrPort("127.0.0.1:0"), TLS: tls, Certificate: &c.Certificate})
	if err != nil {
		t.Fatal(err)
	}
	port.HandleJoin(handler(port))
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { _ = port.Run(t.Context()) })
	return port.Advertise().String()
}

func serve(t *testing.T, c *Client, respond Responder) string {
	t.Helper()
	return listen(t, c, func(port *peer.Port) http.Handler { return Handler(port, c.secret, respond) })
}

func inNoCluster(context.Context, Key, Request) Reply { return Reply{} }

func TestSecretFile(t *testing.T) {
	t.Parallel()
	for want, file := range map[string]SecretFile{
		"does not exist":               SecretFile(filepath.Join(t.TempDir(), "none")),
		"is not a regular file":        SecretFile(t.TempDir()),
		"is open to other users":       secretFile(t, testSecret, 0o640),
		"has fewer than 32 characters": secretFile(t, testSecret[1:]+" \n", 0o600),
	} {
		if err := file.Check(); err == nil || !strings.Contains(err.Error(), want) || fixOf(err) == "" {
			t.Errorf("got %v, want %q and a fix", err, want)
		}
	}
	if got, err := secretFile(t, "\ufeff "+testSecret+"\r\n", 0o400).read(); err != nil || string(got) != testSecret {
		t.Errorf("a file from Windows: %q, %v", got, err)
	}
}

func TestOnlyWrongSecretsAreLimited(t *testing.T) {
	t.Parallel()
	server, right, wrong := newTestClient(t, testSecret), newTestClient(t, testSecret), newTestClient(t, strings.ToUpper(testSecret))
	address := serve(t, server, func(_ context.Context, from Key, _ Request) Reply {
		if from != right.Key() {
			t.Error("a request without the secret was passed on")
		}
		return Reply{Cluster: "c"}
	})
	burst := peer.DefaultConfig().JoinBurst
	for range 2 * burst {
		if a := right.Ask(t.Context(), address, Request{}); a.Err != nil || a.Cluster != "c" || a.Key != server.Key() {
			t.Fatalf("with the right secret: %+v", a)
		}
	}
	for attempt := range 2 * burst {
		a := wrong.Ask(t.Context(), address, Request{})
		if errors.Is(a.Err, errLimited) && attempt >= burst {
			return
		}
		if !errors.Is(a.Err, errWrongSecret) {
			t.Fatalf("attempt %d with a wrong secret: %+v", attempt, a)
		}
	}
	t.Error("wrong secrets are not limited")
}

func TestServerMustProveTheSecret(t *testing.T) {
	t.Parallel()
	address := listen(t, newTestClient(t, testSecret), func(*peer.Port) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(proofHeader, r.Header.Get(proofHeader))
			_, _ = w.Write([]byte(`{"cluster": "other", "admits": true}`))
		})
	})
	if a := newTestClient(t, testSecret).Ask(t.Context(), address, Request{}); !errors.Is(a.Err, errNoProof) || a.Cluster != "" {
		t.Errorf("a reflected proof: %+v", a)
	}
}

func TestFailedReplyIsNoWrongSecret(t *testing.T) {
	t.Parallel()
	address := listen(t, newTestClient(t, testSecret), func(*peer.Port) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	})
	a := newTestClient(t, testSecret).Ask(t.Context(), address, Request{})
	if !errors.Is(a.Err, errNoProof) || refusesSecret(a) {
		t.Errorf("got %+v", a)
	}
}

func TestDeletedSecretAdmitsNobody(t *testing.T) {
	t.Parallel()
	server := newTestClient(t, testSecret)
	address := serve(t, server, inNoCluster)
	if err := os.Remove(string(server.secret)); err != nil {
		t.Fatal(err)
	}
	if a := newTestClient(t, testSecret).Ask(t.Context(), address, Request{}); !errors.Is(a.Err, errNoSecret) {
		t.Errorf("got %+v", a)
	}
}

func TestOnlyTheKeyAtAListedAddressBecomesControlNode(t *testing.T) {
	t.Parallel()
	control, listed, worker := newTestClient(t, testSecret), newTestClient(t, testSecret), newTestClient(t, testSecret)
	admission := &Admission{
		List:        control.List([]string{serve(t, listed, inNoCluster)}),
		Census:      func() Census { return Census{Cluster: "c", IsControl: true, HasWorker: true} },
		CreateToken: func(_ context.Context, role string) (api.Secret, error) { return api.Secret(role), nil },
	}
	address := serve(t, control, admission.Respond)
	for name, tt := range map[string]struct {
		client *Client
		claim  bool
		token  string
	}{
		"listed":                       {listed, true, api.RoleServer},
		"listed without knowing it":    {listed, false, api.RoleServer},
		"unlisted":                     {worker, false, api.RoleNode},
		"unlisted, but claims a place": {worker, true, ""},
	} {
		if a := tt.client.Ask(t.Context(), address, Request{Name: "new", Listed: tt.claim}); a.Err != nil || a.Token != tt.token {
			t.Errorf("%s: %+v, want the token %q", name, a, tt.token)
		}
	}
}
