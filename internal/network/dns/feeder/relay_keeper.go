package feeder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
)

// RelayKeeper is the agent's side of the relays. It remembers the running containers, so that a DNS server that has
// been restarted gets their sockets again. Make it with NewRelayKeeper, run it with Run.
type RelayKeeper struct {
	client *control.Client
	log    *slog.Logger
	wake   chan struct{}

	sending sync.Mutex // allows one exchange with the server at a time, so that no namespace gets two sockets

	mu      sync.Mutex // guards byOwner
	byOwner map[string]*keptRelay
}

// keptRelay is not changed.
type keptRelay struct {
	config control.Relay
	pid    int
	exited func() bool
}

// NewRelayKeeper returns a keeper for the server at a socket.
func NewRelayKeeper(socket string, log *slog.Logger) *RelayKeeper {
	return &RelayKeeper{client: control.NewClient(socket), log: log, wake: make(chan struct{}, 1), byOwner: map[string]*keptRelay{}}
}

// Set has the server answer the container that the process belongs to. It fills in Relay.Namespace. exited reports whether the
// pid may be another process's by now. A server that is not running is no error: it gets the socket after Resend.
func (k *RelayKeeper) Set(ctx context.Context, config control.Relay, pid int, exited func() bool) error {
	r := &keptRelay{config: config, pid: pid, exited: exited}
	k.mu.Lock()
	maps.DeleteFunc(k.byOwner, func(_ string, old *keptRelay) bool { return old.exited() })
	if old := k.byOwner[config.Owner]; old != nil { // the caller may be a sidecar, which can end first
		r.pid, r.exited = old.pid, old.exited
	}
	k.byOwner[config.Owner] = r
	k.mu.Unlock()
	return k.send(ctx, config.Owner)
}

// send describes the owner's relay to the server, as it is now.
func (k *RelayKeeper) send(ctx context.Context, owner string) error {
	k.sending.Lock()
	defer k.sending.Unlock()
	k.mu.Lock()
	r := k.byOwner[owner]
	k.mu.Unlock()
	if r == nil {
		return nil
	}
	var stat unix.Stat_t
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", r.pid))
	if err == nil {
		defer func() { _ = namespace.Close() }() // it was only read
		err = unix.Fstat(int(namespace.Fd()), &stat)
	}
	if err == nil && !r.exited() {
		config := r.config
		config.Namespace = stat.Ino
		err = k.client.SetRelay(ctx, config, func() (*net.UDPConn, error) { return dnsrelay.Open(ctx, namespace, config.Failover) })
	}
	if errors.Is(err, control.ErrNoServer) || r.exited() {
		return nil
	}
	return err
}

// Resend has all relays described to the server again. It never blocks.
func (k *RelayKeeper) Resend() { chans.Notify(k.wake) }

// Run serves Resend until ctx ends.
func (k *RelayKeeper) Run(ctx context.Context) error {
	for chans.Wait(ctx, k.wake) {
		k.mu.Lock()
		owners := slices.Collect(maps.Keys(k.byOwner))
		k.mu.Unlock()
		for _, owner := range owners {
			if err := k.send(ctx, owner); err != nil && ctx.Err() == nil {
				k.log.Warn("a container of Docker resolves no names of other machines", "container", owner, "err", err)
			}
		}
	}
	return nil
}
