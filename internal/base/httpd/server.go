// Package httpd serves HTTP to callers who may mean no good. None of them has the
// server wait for long, and none takes the connections that others need.
package httpd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	// StopGrace is for answers under way when the server stops.
	StopGrace = 2 * time.Second

	headerTimeout = 5 * time.Second  // for a client to say what it wants
	answerTimeout = 30 * time.Second // for a client to take a brief answer
	idleTimeout   = 2 * time.Minute  // between two requests
	maxHeader     = 16 << 10         // bytes
)

// Server is what is served, and to how many.
type Server struct {
	Name    string // of the listener, in errors
	Handler http.Handler
	// Connections is how many there are at most. One more closes an idle one: of the
	// caller who has most, the one that has been idle for longest. Idle is a connection
	// on which no request is being answered. Where there is none the new one is closed.
	Connections int
	// Caller names who has connected; nil: the remote address without its port.
	Caller func(net.Conn) string

	// What follows may be zero.

	// Brief: requests have no body and answers are soon taken. A handler for which that
	// is not so sets its own deadlines.
	Brief       bool
	Protocols   *http.Protocols // nil: HTTP/1
	ConnContext func(context.Context, net.Conn) context.Context
	Logger      *slog.Logger // gets what clients do wrong, as debug lines; nil: discards
}

// Run serves on l until ctx ends, then lets answers under way finish for a moment, ends
// what is left by its context, closes l and returns nil. It may be called once.
func (s Server) Run(ctx context.Context, l net.Listener) error {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	if s.Logger == nil {
		s.Logger = slog.New(slog.DiscardHandler)
	}
	crowd := newCrowd(l, s.Connections, s.Caller)
	srv := &http.Server{
		Handler:           answering(s.Handler),
		Protocols:         s.Protocols,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(s.Logger.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return requests },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			m := c.(*member)
			if s.ConnContext != nil {
				ctx = s.ConnContext(ctx, m.Conn)
			}
			return context.WithValue(ctx, memberKey{}, m)
		},
	}
	if s.Brief {
		srv.ReadTimeout, srv.WriteTimeout = headerTimeout, answerTimeout
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(crowd) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve %s: %w", s.Name, err)
	case <-ctx.Done():
	}
	grace, stop := context.WithTimeout(requests, StopGrace)
	defer stop()
	if srv.Shutdown(grace) != nil {
		cancel()
		srv.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve %s: %w", s.Name, err)
	}
	return nil
}
