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
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
)

// maxRelayRetry is the longest pause between two attempts to pass on a container's sockets.
const maxRelayRetry = 10 * time.Second

// RelayKeeper is the agent's side of the relays. It remembers the running containers, so that a DNS server that has
// been restarted gets their sockets again. Make it with NewRelayKeeper, run it with Run.
type RelayKeeper struct {
	client *control.Client
	log    *slog.Logger
	wake   chan struct{}

	sending sync.Mutex // allows one exchange with the server at a time, so that no namespace gets two sockets

	mu      sync.Mutex // guards the maps
	byOwner map[string]*keptRelay
	unsent  map[string]bool // the owners that Run has to send
}

// keptRelay is not changed.
type keptRelay struct {
	config control.Relay
	pid    int
	exited func() bool
}

// NewRelayKeeper returns a keeper for the server at a socket.
func NewRelayKeeper(socket string, log *slog.Logger) *RelayKeeper {
	return &RelayKeeper{client: control.NewClient(socket), log: log, wake: make(chan struct{}, 1), byOwner: map[string]*keptRelay{}, unsent: map[string]bool{}}
}

// Set has the server answer the container that the process belongs to. It fills in Relay.Namespace. exited reports whether the
// pid may be another process's by now. A server that is not running is no error: it gets the socket after Resend.
// After an error, Run retries.
func (k *RelayKeeper) Set(ctx context.Context, config control.Relay, pid int, exited func() bool) error {
	r := &keptRelay{config: config, pid: pid, exited: exited}
	k.mu.Lock()
	maps.DeleteFunc(k.byOwner, func(_ string, old *keptRelay) bool { return old.exited() })
	if old := k.byOwner[config.Owner]; old != nil { // the caller may be a sidecar, which can end first
		r.pid, r.exited = old.pid, old.exited
	}
	k.byOwner[config.Owner] = r
	k.mu.Unlock()
	err := k.send(ctx, config.Owner)
	if err != nil {
		k.sendLater(config.Owner)
	}
	return err
}

func (k *RelayKeeper) sendLater(owners ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, owner := range owners {
		k.unsent[owner] = true
	}
	chans.Notify(k.wake)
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
		err = k.handOver(ctx, config, namespace)
	}
	if errors.Is(err, control.ErrNoServer) || r.exited() {
		return nil
	}
	return err
}

// handOver passes the server the sockets that it lacks.
func (k *RelayKeeper) handOver(ctx context.Context, config control.Relay, namespace *os.File) error {
	rulesWritten := false
	err := k.client.SetRelay(ctx, config, func() (*net.UDPConn, error) {
		rulesWritten = true
		return dnsrelay.Open(ctx, namespace, config.Failover)
	})
	if hasDockerServer := !config.Failover.To.IsValid(); err != nil || !hasDockerServer {
		return err
	}
	return k.client.SetRelayTCP(ctx, config, func() ([]int, error) {
		if !rulesWritten { // the rules of an earlier release lack TCP
			if err := dnsrelay.WriteRules(namespace, config.Failover); err != nil {
				return nil, err
			}
		}
		return dnsrelay.OpenTCP(namespace)
	})
}

// Resend has all relays described to the server again. It never blocks.
func (k *RelayKeeper) Resend() {
	k.mu.Lock()
	owners := slices.Collect(maps.Keys(k.byOwner))
	k.mu.Unlock()
	k.sendLater(owners...)
}

// Run serves Resend and repeats failed handovers until ctx ends.
func (k *RelayKeeper) Run(ctx context.Context) error {
	var retry <-chan time.Time
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		case <-retry:
		}
		err := k.sendUnsent(ctx)
		if err == nil {
			failures, retry = 0, nil
			continue
		}
		if failures == 0 && ctx.Err() == nil {
			k.log.Warn("a container of Docker resolves no names of other machines, will retry", "err", err)
		}
		retry = time.After(backoff.Delay(failures, retryPause, maxRelayRetry))
		failures++
	}
}

// sendUnsent tries each unsent relay once. It stops at a timeout, so that a frozen server does not keep Set waiting.
func (k *RelayKeeper) sendUnsent(ctx context.Context) (failed error) {
	k.mu.Lock()
	owners := k.unsent
	k.unsent = map[string]bool{}
	k.mu.Unlock()
	for owner := range owners {
		err := k.send(ctx, owner)
		if err == nil {
			delete(owners, owner)
			continue
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", owner, err))
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.Copy(k.unsent, owners)
	return failed
}
