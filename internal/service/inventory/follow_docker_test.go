package inventory

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// TestFollowerNeverStartsDockerd checks that the follower does not connect to a stopped or stopping dockerd. With
// systemd's socket activation, any connection would start dockerd again.
func TestFollowerNeverStartsDockerd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, "docker.sock"))
	if err != nil {
		t.Fatal(err)
	}
	var calls atomic.Int64
	dockerd := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		answers := map[string]string{"/info": `{"DockerRootDir":"/data"}`, "/containers/json": "[" + strings.Repeat(" ", 1<<16) + "]"}
		_, _ = io.WriteString(w, answers[r.URL.Path]+"\n") // A failed write shows up as an error in the client.
		_ = http.NewResponseController(w).Flush()
		if r.URL.Path == "/events" {
			<-r.Context().Done()
		}
	})}}
	dockerd.Start()
	defer dockerd.Close()
	changed := make(chan struct{}, 8)
	f := &dockerFollower{dockerLister: &dockerLister{api: dockerstate.NewAPI(l.Addr().String())}, changed: func() { changed <- struct{}{} }}
	defer f.close()
	lists := func(step, pid string, wantCalls int64) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "docker.pid"), []byte(pid), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, err := f.list(t.Context())
		for errors.Is(err, dockerstate.ErrSessionPending) {
			<-changed
			_, _, err = f.list(t.Context())
		}
		if got := calls.Swap(0); got != wantCalls || (err == nil) != (wantCalls > 0) {
			t.Fatalf("%s: %d calls, want %d: %v", step, got, wantCalls, err)
		}
	}
	lists("stopped", "", 0)
	lists("started", "1", 3)
	for range 50 {
		lists("running", "1", 1)
	}
	dockerd.CloseClientConnections()
	lists("stopping", "1", 0)
	lists("still stopping", "1", 0)
	lists("restarted", "2", 3)
}
