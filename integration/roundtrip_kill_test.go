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

	"stellar.io/stellar/internal/testx"
)

// dockerProxy is an HTTP proxy that lets tests intercept the agent's calls to dockerd.
//
// Like Ubuntu's Docker snap, the proxy has no docker.pid file next to its socket. The agent must therefore find dockerd
// by searching /proc.
type dockerProxy struct {
	// intercept is an optional handler for all non-GET requests. Its last argument passes a request on to dockerd.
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
		// If dockerd is down, drop the connection. The agent must see a connection error, not the proxy's HTTP status.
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

// holdAt makes the proxy block one of the agent's non-GET requests. The returned channel delivers a description of the
// blocked request. The parameters are:
//   - number: which non-GET request to block, counting from 1.
//   - executed: if true, dockerd receives the request, and only the response is blocked.
//   - release: closing this channel makes the proxy drop the connection.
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

// newKilledProject returns killedProject with the given restart policy. Its external network exists only in Stellar, so
// `stellar compose up` makes it a managed network.
func (b *node) newKilledProject(restart string) *composeDir {
	b.cli("network", "create", "shared-net", "--subnet-prefix", "24")
	return b.project("shop", fmt.Sprintf(killedProject, restart))
}

// killAtEachStep repeatedly starts a project in a managed network, and reverts that network. Each revert is interrupted at
// a later Docker API call, by killing the CLI, the agent or dockerd. The agent must then complete the revert without a
// further command from the user.
func killAtEachStep(t *testing.T, l *homelab) {
	var proxy dockerProxy
	b := l.newHost(t, proxy.serve)
	b.initCluster()
	project := b.newKilledProject(drawOne(l.rand, `"no"`, "unless-stopped", "always"))
	victims, turn := []string{"command", "agent", "dockerd"}, l.rand.IntN(3)
	for step := 1; ; step++ {
		project.compose("up", "-d")
		b.docker("create", "--name", "idle", "--network", "shared_net", testx.BusyboxName, "sleep", "infinity")
		b.awaitConversion(true)
		before := b.recordSettings()

		release := make(chan struct{})
		held := proxy.holdAt(step, l.oneIn(2), release)
		killed := b.killWhenHeld(b.command("/", binary, "docker", "revert", "--yes"), victims[(turn+step)%len(victims)], held, release)
		b.awaitConversion(false)
		if err := unlisted(t, before, b.recordSettings(), append(conversionAllowances(), managedAllowances("shared_net")...)...); err != nil {
			t.Errorf("step %d: %v", step, err)
		}
		// A revert makes at least seven calls: it stops two containers, removes and creates the network, connects a
		// container, and starts two containers.
		if !killed && step <= 7 {
			t.Errorf("only %d steps were interrupted", step-1)
		}
		if !killed {
			return
		}
		proxy.intercept.Store(nil)
		b.docker("rm", "--force", "idle", "shop-backup-1", "shop-db-1")
		b.docker("network", "rm", "shared_net")
	}
}

// killWhenHeld runs cmd, and kills the victim as soon as the proxy blocks an API call. The victim is "command", "agent"
// or "dockerd". A killed daemon is restarted, as under systemd. The result is false if cmd exits before any call is
// blocked.
func (b *node) killWhenHeld(cmd *exec.Cmd, victim string, held <-chan string, release chan<- struct{}) bool {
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
		close(release)
		if err != nil {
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
		defer b.daemon.start(b)
	}
	// Always kill the command too. Otherwise compose could start containers that the agent has wrongly left stopped.
	_ = cmd.Process.Kill() // Kill fails harmlessly if the command has already exited.
	b.t.Logf("the interrupted command ended with: %v", <-ended)
	close(release)
	return true
}

// awaitConversion waits until the agent has finished converting networks. It then checks that the test's containers
// work. Pass true to expect a Stellar-managed network, or false to expect an ordinary Docker network.
func (b *node) awaitConversion(managed bool) {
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
