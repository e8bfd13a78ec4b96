package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// dockerProxy stands between the agent and dockerd. Its socket has no pid file beside it, as with Ubuntu's snap.
type dockerProxy struct {
	// intercept, if set, gets each call that changes something. forward passes a call on to dockerd.
	intercept atomic.Pointer[func(w http.ResponseWriter, r *http.Request, forward http.Handler)]
}

// serve makes the agent of d's machine use the proxy.
func (p *dockerProxy) serve(d *dockerd) {
	d.agentSocket = filepath.Join(d.dir, "proxy", "docker.sock")
	dirErr := os.Mkdir(filepath.Dir(d.agentSocket), 0o700)
	listener, err := net.Listen("unix", d.agentSocket)
	if err := errors.Join(dirErr, err); err != nil {
		d.t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", d.socket())
		}},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }, // A dead dockerd sends no status.
		ErrorLog:     log.New(io.Discard, "", 0),
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept := p.intercept.Load(); intercept != nil && r.Method != http.MethodGet {
			(*intercept)(w, r, forward)
			return
		}
		forward.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(listener) }() // It ends with Close.
	d.t.Cleanup(func() { _ = server.Close() })
}

// holdAt holds the agent's call with this number until release is closed, and sends its description to the returned
// channel. With executed, dockerd gets the call before the hold. In both cases the agent gets no answer.
func (p *dockerProxy) holdAt(number int, executed bool, release <-chan struct{}) <-chan string {
	held := make(chan string, 1)
	var calls atomic.Int64
	p.intercept.Store(new(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if calls.Add(1) != int64(number) {
			forward.ServeHTTP(w, r)
			return
		}
		if executed {
			forward.ServeHTTP(httptest.NewRecorder(), r)
		}
		held <- fmt.Sprintf("%s %s (executed: %t)", r.Method, r.URL.Path, executed)
		<-release
		panic(http.ErrAbortHandler)
	}))
	return held
}

const killedProject = composeServer + `services:
  db: {<<: *server, environment: {WHO: db}, restart: %s, networks: {default: {aliases: [sql]}}}
  backup: {<<: *server, command: [sleep, infinity], network_mode: "service:db"}
networks:
  default: {name: shared_net, external: true}
`

// killAtEachStep converts a network back and forth, and kills the command, the agent or dockerd at each call that the
// agent makes. The conversion must then complete without a further command.
func killAtEachStep(t *testing.T, l *homelab) {
	var proxy dockerProxy
	b := l.newHost(t, proxy.serve)
	b.docker("network", "create", "shared_net")
	project := b.project("shop", fmt.Sprintf(killedProject, pickOne(l.rand, `"no"`, "unless-stopped", "always")))
	project.plain("up", "-d")
	b.docker("create", "--name", "idle", "--network", "shared_net", b.docker("inspect", "--format", "{{.Image}}", "shop-db-1"), "sleep", "infinity")
	before := b.recordSettings()
	b.initCluster()
	victims, turn := []string{"command", "agent", "dockerd"}, l.rand.IntN(3)
	kills := 0
	for step, killed := 0, true; killed; step++ {
		for _, into := range []bool{true, false} {
			cmd := b.command("/", binary, "docker", "revert")
			if into {
				cmd = project.composeCommand("up", "-d")
			}
			// Call 1 is interrupted twice, because only the very first conversion begins with a placeholder.
			release := make(chan struct{})
			held := proxy.holdAt(max(1, step), l.oneIn(2), release)
			if killed = b.killWhenHeld(cmd, victims[(turn+kills)%len(victims)], held, release); killed {
				kills++
			}
			b.awaitConversion(into)
		}
	}
	if kills < 14 { // Each direction has two stops, a removal, a creation, a connection and two starts.
		t.Errorf("only %d steps were interrupted", kills)
	}
	if err := unlisted(t, before, b.recordSettings(), restartAllowance, networkIDAllowance, placeholderAllowance); err != nil {
		t.Error(err)
	}
}

// killWhenHeld runs cmd, and kills the victim when the proxy holds a call. It restarts a killed daemon, as systemd would.
// It returns false if the command has ended before that call.
func (b *dockerBed) killWhenHeld(cmd *exec.Cmd, victim string, held <-chan string, release chan<- struct{}) bool {
	b.t.Helper()
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		if close(release); err != nil {
			b.t.Fatalf("%v: %s", err, &output)
		}
		return false
	case call := <-held:
		b.t.Logf("killing the %s at %s", victim, call)
	}
	switch victim {
	case "agent":
		_ = b.stopAgent(syscall.SIGKILL) // The error names the signal.
		defer b.awaitReady()
		defer b.startAgent()
	case "dockerd":
		b.daemon.stop(syscall.SIGKILL)
		defer b.daemon.start(b.node)
	}
	// The command dies in each case, so that compose cannot start what the agent has left stopped.
	_ = cmd.Process.Kill() // It may have ended with the agent.
	<-ended
	close(release)
	return true
}

// awaitConversion waits until the agent has no conversion left, and checks that the project of killAtEachStep works.
func (b *dockerBed) awaitConversion(managed bool) {
	b.t.Helper()
	b.eventually("the conversion is complete", func() error {
		if _, err := os.Stat(filepath.Join(b.dir, "data", "docker-conversion.json")); err == nil {
			return errors.New("the agent still has its file")
		}
		return nil
	})
	running := strings.Fields(b.docker("ps", "--format", "{{.Names}}"))
	if err := sameNames(running, "shop-backup-1", "shop-db-1"); err != nil || b.isManaged("shared_net") != managed {
		b.t.Fatalf("the network is managed: %t, want %t; the running containers: %v\n%s", b.isManaged("shared_net"), managed, err, b.tail())
	}
	b.eventually("the sidecar reaches the alias", func() error {
		_, err := b.daemon.do("exec", "shop-backup-1", "timeout", "5", "wget", "-qO-", "http://sql/")
		return err
	})
}

func (b *dockerBed) isManaged(network string) bool {
	b.t.Helper()
	return b.docker("network", "inspect", "--format", `{{index .Labels "stellar.io/network"}}`, network) != ""
}
