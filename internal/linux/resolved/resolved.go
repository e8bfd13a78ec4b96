// Package resolved makes systemd-resolved send the queries for one domain to a local DNS server.
//
// resolved keeps such a setting per link, and uses only links that have a carrier and an address
// and are not loopback. A bridge without containers has no carrier, and routed mode has no bridge,
// so the package creates a link of its own. Deleting that link removes the setting. No file is
// written, and queries for other domains never reach the server.
//
// The package runs in the agent. Start reading at resolved.go.
package resolved

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

const (
	// runtimeDir exists once systemd-resolved has run.
	runtimeDir = "/run/systemd/resolve"

	syncInterval = 2 * time.Second
	syncTimeout  = 10 * time.Second
	// A sync can fail right after the link is created, because systemd-resolved takes a moment to notice the link and
	// its carrier. A failed sync is therefore retried every retryInterval, and is reported only after maxRetries
	// retries.
	retryInterval = 200 * time.Millisecond
	maxRetries    = 10
)

// errNotRunning means that systemd-resolved is not running in this network namespace.
var errNotRunning = errors.New("systemd-resolved is not running")

// ErrFallbackOnly means that registering would cut the host off from DNS: resolved stops using
// its fallback servers as soon as any link has a server.
var ErrFallbackOnly = errors.New("systemd-resolved has only fallback servers, and would stop using them: set DNS= in /etc/systemd/resolved.conf and restart it")

// Config says what to register.
type Config struct {
	Domain string     // without the last dot
	Server netip.Addr // a local IPv4 address; the server listens on port 53
	Logger *slog.Logger
}

// Registrar keeps the domain registered. Make it with New, run it with Run.
type Registrar struct {
	cfg Config
	err atomic.Pointer[error]

	// These fields are used only by Run.
	bus *bus   // nil while not connected
	pid uint32 // the systemd-resolved process that was configured last
}

// New returns a Registrar that does nothing yet.
func New(cfg Config) *Registrar { return &Registrar{cfg: cfg} }

// Err returns the error that prevents the registration. It returns nil if the domain is registered or systemd-resolved
// is not running.
func (r *Registrar) Err() error {
	if err := r.err.Load(); err != nil {
		return *err
	}
	return nil
}

// Run keeps the domain registered with systemd-resolved until ctx ends. The registration outlives the process; see
// Remove.
func (r *Registrar) Run(ctx context.Context) error {
	defer r.disconnect()
	for failures := 0; ; {
		retry := false
		switch err := r.sync(ctx); {
		case ctx.Err() != nil:
			return nil
		case err == nil || errors.Is(err, errNotRunning):
			failures = 0
			r.err.Store(nil)
		case failures < maxRetries:
			failures++
			retry = true
		case r.err.Swap(&err) == nil:
			r.cfg.Logger.Warn("this host does not resolve container names, will retry", "err", err)
		}
		next := chans.NextTick(syncInterval)
		if retry {
			next = time.After(retryInterval)
		}
		if !chans.Wait(ctx, next) {
			return nil
		}
	}
}

func (r *Registrar) sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	index, err := linkIndex()
	if err != nil {
		return err
	}
	// An existing link may still carry a previous address of the DNS server. That address may now belong to another
	// node, so update the link first, whether or not systemd-resolved is running.
	if index != 0 {
		if index, err = ensureLink(r.cfg.Server); err != nil {
			return err
		}
	}
	pid, err := r.findResolved(ctx)
	if err != nil {
		return err
	}
	if err := r.bus.checkFallback(ctx, index); errors.Is(err, ErrFallbackOnly) {
		return errors.Join(err, Remove())
	} else if err != nil {
		return err
	}
	if index == 0 {
		if index, err = ensureLink(r.cfg.Server); err != nil {
			return err
		}
	}
	state, err := r.bus.linkState(ctx, index)
	if err != nil {
		return err
	}
	if pid == r.pid && state.routesOnly(r.cfg.Domain, r.cfg.Server) {
		return state.checkActive()
	}
	if err := r.bus.register(ctx, index, r.cfg.Domain, r.cfg.Server); err != nil {
		return err
	}
	r.pid = pid
	r.cfg.Logger.Info("registered with systemd-resolved", "domain", r.cfg.Domain, "server", r.cfg.Server)
	return nil
}

// findResolved connects to the system bus if need be, and returns the process id of resolved.
func (r *Registrar) findResolved(ctx context.Context) (uint32, error) {
	if _, err := os.Stat(runtimeDir); err != nil {
		return 0, errNotRunning
	}
	if r.bus == nil || !r.bus.conn.Connected() {
		r.disconnect()
		b, err := dialBus(ctx)
		if err != nil {
			return 0, err
		}
		r.bus = b
	}
	return r.bus.resolvedPID(ctx)
}

func (r *Registrar) disconnect() {
	if r.bus != nil {
		_ = r.bus.conn.Close() // nothing is buffered
		r.bus = nil
	}
}
