//go:build release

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
	"path/filepath"
	"sync/atomic"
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
