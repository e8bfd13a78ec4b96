package netsetup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
)

// idleConns is how many sockets are kept for concurrent attaches.
const idleConns = 8

// env gives all components of a Network the configuration and access to the host namespace.
type env struct {
	cfg     Config
	log     *slog.Logger
	ns      *os.File // the host namespace
	nsIsOwn bool     // the process already runs in the host namespace
	hasIPv6 bool     // the kernel supports IPv6

	conns chan *nlx.Conn // idle sockets in the host namespace
	proc  procFiles

	syncMu  sync.Mutex  // serializes changes of what endpoints share: bridge, sysctls, forwarding, iptables
	ensured atomic.Bool // Ensure has succeeded, so later changes count as repairs
}

func newEnv(cfg Config) (*env, error) {
	ns, isOwn, err := openHost(cfg.HostNS)
	if err != nil {
		return nil, err
	}
	return &env{cfg: cfg, log: cfg.Logger, ns: ns, nsIsOwn: isOwn, hasIPv6: exists(sysctlRoot + "ipv6"), conns: make(chan *nlx.Conn, idleConns)}, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (env *env) close() error {
	for len(env.conns) > 0 {
		(<-env.conns).Close()
	}
	env.proc.close()
	return env.ns.Close()
}

// openHost opens a new descriptor for the host's network namespace. isOwn is true if the process runs in that namespace.
func openHost(given *os.File) (host *os.File, isOwn bool, err error) {
	own, err := nsx.Current()
	if err != nil {
		return nil, false, err
	}
	if given == nil {
		return own, true, nil
	}
	defer own.Close()
	fd, err := unix.FcntlInt(given.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, false, fmt.Errorf("host namespace: %w", err)
	}
	host = os.NewFile(uintptr(fd), given.Name())
	a, errA := nsx.IDOf(netns.NsHandle(fd))
	b, errB := nsx.IDOf(netns.NsHandle(own.Fd()))
	if err := errors.Join(errA, errB); err != nil {
		return nil, false, errors.Join(err, host.Close())
	}
	return host, a == b, nil
}

// conn returns a netlink socket for the host namespace. It reuses an idle socket from the pool if there is one. Call
// release to return the socket to the pool.
func (env *env) conn() (*nlx.Conn, error) {
	select {
	case c := <-env.conns:
		return c, nil
	default:
		return nlx.Dial(env.hostNS(), unix.NETLINK_ROUTE)
	}
}

func (env *env) release(c *nlx.Conn) {
	select {
	case env.conns <- c:
	default:
		c.Close()
	}
}

// hostNS returns the namespace in which to open sockets, or netns.None() if the process already runs there.
func (env *env) hostNS() netns.NsHandle {
	if env.nsIsOwn {
		return netns.None()
	}
	return netns.NsHandle(env.ns.Fd())
}

// inHost runs fn in the host namespace. Use it only where a netlink socket is not enough, as for sysctls and the
// iptables programs. An attach needs it only for a routed endpoint with IPv6.
func (env *env) inHost(fn func() error) error {
	if env.nsIsOwn {
		return fn()
	}
	return nsx.Do(netns.NsHandle(env.ns.Fd()), fn)
}

// withConn runs fn with a socket in the host namespace.
func (env *env) withConn(fn func(c *nlx.Conn) error) error {
	c, err := env.conn()
	if err != nil {
		return err
	}
	defer env.release(c)
	return fn(c)
}

// shared runs fn with a netlink socket for the host namespace, while holding syncMu. Use it to change state that all
// endpoints share, such as the bridge.
func (env *env) shared(ctx context.Context, fn func(c *nlx.Conn) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	env.syncMu.Lock()
	defer env.syncMu.Unlock()
	return env.withConn(fn)
}

// repaired logs and reports a repair.
func (env *env) repaired(what, subject string) {
	env.log.Info("restored", "what", what, "subject", subject)
	env.cfg.OnRepair(what, subject)
}
