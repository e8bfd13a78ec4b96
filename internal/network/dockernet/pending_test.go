package dockernet

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

func TestPending(t *testing.T) {
	t.Parallel()
	running := strconv.Itoa(os.Getpid())
	const killed, none = "99999999", "<nil>"
	for _, tt := range []struct{ name, pid, answer, ignored, problem, want string }{
		{name: "present", pid: running, answer: `[{"Name": "public"}]`, want: none},
		{name: "missing", pid: running, answer: `[{"Name": "bridge"}]`, want: "has not created Docker's network public"},
		{name: "refused", pid: running, answer: `[]`, problem: "the pool overlaps", want: "the pool overlaps"},
		{name: "starting", pid: running, want: "does not list its networks"},
		{name: "killed", pid: killed, want: none},
		{name: "ignored", pid: running, answer: `[]`, ignored: dockerstate.Namespace, want: none},
	} {
		k, _ := keeperWithDockerd(t, tt.pid, tt.answer, tt.ignored)
		k.problems.Store(&problems{"public": {message: tt.problem}})
		// Pending is made for polling: it gives up on a slow answer.
		wait.Until(t, tt.name, func() error {
			if got := fmt.Sprint(k.Pending(t.Context(), []string{"public"})); !strings.Contains(got, tt.want) {
				return fmt.Errorf("got %s, want %s", got, tt.want)
			}
			return nil
		})
	}
}

// TestPendingAsksOncePerBridge checks that Pending does not connect to a stopping dockerd, but notices a pruned network.
func TestPendingAsksOncePerBridge(t *testing.T) {
	t.Parallel()
	managed := dockerstate.BridgeName("public")
	for bridge, listed := range map[string]string{
		managed:           fmt.Sprintf(`[{"Name": "public", "Options": {%q: %q}}]`, bridgeNameOption, managed),
		"br-0123456789ab": `[{"Name": "public", "Id": "0123456789abcdef"}]`,
	} {
		ns := testx.NewNetNS(t)
		ns.Run(t, "ip", "link", "add", bridge, "type", "bridge")
		k, dockerd := keeperWithDockerd(t, strconv.Itoa(os.Getpid()), listed, "")
		pending := func() error { return ns.Do(func() error { return k.Pending(t.Context(), []string{"public"}) }) }
		wait.Until(t, "dockerd lists the network", pending)
		dockerd.Close()
		if err := pending(); err != nil {
			t.Errorf("%s: Pending has asked dockerd again: %v", bridge, err)
		}
		ns.Run(t, "ip", "link", "delete", bridge)
		if pending() == nil {
			t.Errorf("%s: a network without a bridge still counts as present", bridge)
		}
	}
}

// keeperWithDockerd returns a Keeper whose fake dockerd answers every request with the JSON in networks.
func keeperWithDockerd(t *testing.T, pid, networks, ignored string) (*Keeper, *httptest.Server) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "docker.pid"), []byte(pid), 0o600); err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	answer := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, networks) }
	dockerd := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(answer)}}
	dockerd.Start()
	t.Cleanup(dockerd.Close)
	k := New(Config{DataDir: dir, Docker: dockerstate.NewAPI(socket), IgnoredNamespaces: []string{ignored}, Logger: slog.New(slog.DiscardHandler)})
	return k, dockerd
}
