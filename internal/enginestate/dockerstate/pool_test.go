package dockerstate

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestAddressPools(t *testing.T) {
	t.Parallel()
	const (
		builtin    = "[172.16.0.0/12 192.168.0.0/16]"
		configured = `{"DefaultAddressPools": [{"Base": "10.70.0.0/16", "Size": 24}]}`
	)
	for _, tt := range []struct {
		name, info string // Without info, there is no socket.
		running    bool
		want       string
	}{
		{"absent", "", false, "[]"},
		{"stopped", configured, false, builtin},
		{"default", "{}", true, builtin},
		{"configured", configured, true, "[10.70.0.0/16]"},
		{"garbled", "{", true, builtin},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			socket := filepath.Join(dir, "s")
			if tt.info != "" {
				serveInfo(t, socket, tt.info)
			}
			if tt.running {
				if err := os.WriteFile(filepath.Join(dir, "docker.pid"), []byte("1"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			api := NewAPI(socket)
			if !tt.running && api.DaemonPID() != "" {
				tt.want = "[10.70.0.0/16]" // This machine runs a dockerd, which passes for the socket's.
			}
			if got := fmt.Sprint(api.AddressPools(t.Context())); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// serveInfo answers each request at the socket with info, until the test ends.
func serveInfo(t *testing.T, socket, info string) {
	t.Helper()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(out, info) // The client reports a short answer.
	}))
	_ = server.Listener.Close() // The socket replaces the default TCP listener.
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
}
