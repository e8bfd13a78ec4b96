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

// dockerProxy is an HTTP proxy between the agent and dockerd. Tests use it to intercept API calls. There is no
// docker.pid file next to the proxy's socket, so the agent must search /proc for dockerd, as with Ubuntu's Docker snap.
type dockerProxy struct {
	// intercept, if set, handles every request other than GET. It can use forward to pass the request on to dockerd.
	intercept atomic.Pointer[func(w http.ResponseWriter, r *http.Request, forward http.Handler)]
}

// serve starts the proxy in front of d, and configures the agent on the same machine to connect to the proxy.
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
		// If dockerd is down, drop the connection without an HTTP status, as the agent would see without the proxy.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept := p.intercept.Load(); intercept != nil && r.Method != http.MethodGet {
			(*intercept)(w, r, forward)
			return
		}
		forward.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(listener) }() // Serve returns when the cleanup closes the server.
	d.t.Cleanup(func() { _ = server.Close() })
}

// holdAt makes the proxy block the agent's Nth non-GET request, where N is the number argument and starts at 1. If the
// executed argument is true, the request reaches dockerd and only the response is withheld. The proxy sends a
// description of the request on the returned channel. When the release channel is closed, the proxy drops the
// connection without a response.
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

// killAtEachStep repeatedly converts a Docker network to Stellar and back. Each round is interrupted at a later Docker
// API call, by killing the CLI, the agent or dockerd. The agent must then complete the conversion without a further
// command from the user.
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
			// Interrupt the first API call in both step 0 and step 1. In step 0, that call creates a placeholder
			// network for containers that refer to the old network ID. Later conversions skip this creation, so they
			// begin with a different call.
			release := make(chan struct{})
			held := proxy.holdAt(max(1, step), l.oneIn(2), release)
			if killed = b.killWhenHeld(cmd, victims[(turn+kills)%len(victims)], held, release); killed {
				kills++
			}
			b.awaitConversion(into)
		}
	}
	// A conversion in either direction makes seven calls: it stops two containers, removes and creates the network,
	// connects a container, and starts two containers.
	if kills < 14 {
		t.Errorf("only %d steps were interrupted", kills)
	}
	if err := unlisted(t, before, b.recordSettings(), restartAllowance, networkIDAllowance, placeholderAllowance); err != nil {
		t.Error(err)
	}
}

// killWhenHeld runs cmd, waits until the proxy blocks an API call, and then kills the victim: "command", "agent" or
// "dockerd". It restarts a killed daemon, as systemd would. It returns false if cmd exits before a call is blocked.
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
		_ = b.stopAgent(syscall.SIGKILL) // The error only reports that the agent was killed.
		defer b.awaitReady()
		defer b.startAgent()
	case "dockerd":
		b.daemon.stop(syscall.SIGKILL)
		defer b.daemon.start(b.node)
	}
	// Always kill the command too. Otherwise compose could start containers that the agent has wrongly left stopped.
	_ = cmd.Process.Kill() // The command may already have exited when the agent died.
	<-ended
	close(release)
	return true
}

// awaitConversion waits until the agent has finished converting networks, and checks that the containers of
// killedProject work. managed says whether their network must now be managed by Stellar.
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
