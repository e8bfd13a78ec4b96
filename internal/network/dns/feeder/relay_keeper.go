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

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
)

// maxRelayRetry is the longest delay between two attempts to pass a container's sockets to the DNS server.
const maxRelayRetry = 10 * time.Second

// RelayKeeper opens DNS sockets inside Docker containers and passes them to the DNS server. It remembers the running
// containers, so that it can pass new sockets to a restarted server. Create it with NewRelayKeeper, and then call Run.
type RelayKeeper struct {
	client *control.Client
	log    *slog.Logger
	loop   *loop.Loop

	// sending allows one exchange with the server at a time for each container, so that no namespace gets two sockets.
	// Containers that start together do not wait for each other.
	sending chans.Locks[string]

	mu      sync.Mutex // guards the maps
	byOwner map[string]*keptRelay
	unsent  map[string]bool // the containers (by Relay.Owner) that Run still has to register with the DNS server
	// pins holds the values for Relay.Pins, by Relay.ShortID.
	pins map[string][]control.Pin
}

// keptRelay holds what is needed to register a Docker container with the DNS server: the container's DNS configuration,
// and a process in its network namespace. A keptRelay is immutable once stored.
type keptRelay struct {
	config control.Relay
	pid    int
	exited func() bool
}

// NewRelayKeeper returns a RelayKeeper for the DNS server whose control socket is at the given path.
func NewRelayKeeper(socket string, log *slog.Logger) *RelayKeeper {
	return &RelayKeeper{
		client: control.NewClient(socket), log: log, loop: loop.New(loop.Config{MinRetry: retryPause, MaxRetry: maxRelayRetry}),
		byOwner: map[string]*keptRelay{}, unsent: map[string]bool{},
	}
}

// AllowSlowServer lets each exchange with the DNS server take the given time, if that is longer than the default of one
// second. Call it before any other method.
func (k *RelayKeeper) AllowSlowServer(timeout time.Duration) {
	k.client.RelayTimeout = max(k.client.RelayTimeout, timeout)
}

// Set registers a Docker container with the DNS server, so that the server answers the container's queries.
//
// Set finds the container's network namespace through the process pid, and fills in config.Namespace itself. exited
// must report whether that process has ended, because its PID may then have been reused.
//
// The keeper remembers the container even if the registration fails. After an error, k.Run retries in the background.
// If the DNS server is not running, Set returns nil, and k.Resend triggers the registration once the server is back.
func (k *RelayKeeper) Set(ctx context.Context, config control.Relay, pid int, exited func() bool) error {
	r := &keptRelay{config: config, pid: pid, exited: exited}
	k.mu.Lock()
	maps.DeleteFunc(k.byOwner, func(_ string, old *keptRelay) bool { return old.exited() })
	k.byOwner[config.Owner] = r
	k.mu.Unlock()
	err := k.send(ctx, config.Owner)
	if err != nil {
		k.sendLater(config.Owner)
	}
	return err
}

// Remove deletes the relay's rules and sockets from a running container, so that Docker answers its DNS queries again.
// pid and exited have the same meaning as in Set. Remove is idempotent.
func (k *RelayKeeper) Remove(ctx context.Context, owner string, pid int, exited func() bool) error {
	// A registration that is under way must end first. The entry must go even if ctx has ended.
	unlock, err := k.sending.Lock(context.WithoutCancel(ctx), owner)
	if err != nil {
		return err
	}
	k.mu.Lock()
	delete(k.byOwner, owner)
	k.mu.Unlock()
	unlock()
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return err
	}
	defer namespace.Close()
	if exited() {
		return nil
	}
	return dnsrelay.RemoveRules(namespace, func() {
		// An error is only logged, because the server also cleans up by itself. It closes a container's sockets a few
		// seconds after the container's DNS entry is removed.
		if err := k.client.RemoveRelay(ctx, owner); err != nil {
			k.log.Debug("cannot unregister a container from the DNS server", "container", owner, "err", err)
		}
	})
}

// SetPins replaces the discovery pins of all containers. The keys are the containers' short IDs. SetPins never blocks,
// and retains the map. Run passes the changes to the DNS server.
func (k *RelayKeeper) SetPins(pins map[string][]control.Pin) {
	var changed []string
	k.mu.Lock()
	for owner, r := range k.byOwner {
		if id := r.config.ShortID(); !slices.Equal(k.pins[id], pins[id]) {
			changed = append(changed, owner)
		}
	}
	k.pins = pins
	k.mu.Unlock()
	if len(changed) > 0 {
		k.sendLater(changed...)
	}
}

func (k *RelayKeeper) sendLater(owners ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, owner := range owners {
		k.unsent[owner] = true
	}
	k.loop.Wake()
}

// send registers one container with the DNS server, using the container's latest configuration. The parameter owner is
// the container's Relay.Owner.
func (k *RelayKeeper) send(ctx context.Context, owner string) error {
	unlock, err := k.sending.Lock(ctx, owner)
	if err != nil {
		return err
	}
	defer unlock()
	k.mu.Lock()
	r, pins := k.byOwner[owner], k.pins
	k.mu.Unlock()
	if r == nil {
		return nil
	}
	var stat unix.Stat_t
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", r.pid))
	if err == nil {
		defer func() { _ = namespace.Close() }() // Close cannot lose data, because the file is read-only.
		err = unix.Fstat(int(namespace.Fd()), &stat)
	}
	if err == nil && !r.exited() {
		config := r.config
		config.Namespace, config.Pins = stat.Ino, pins[config.ShortID()]
		err = k.handOver(ctx, config, namespace)
	}
	if errors.Is(err, control.ErrNoServer) || r.exited() {
		return nil
	}
	return err
}

// handOver sends config to the DNS server, and opens and passes any sockets that the server does not have yet.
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
		// Rewrite the container's nftables rules, because an earlier release might have redirected only UDP queries.
		// Skip this if dnsrelay.Open has just written the rules.
		if !rulesWritten {
			if err := dnsrelay.WriteRules(namespace, config.Failover); err != nil {
				return nil, err
			}
		}
		return dnsrelay.OpenTCP(namespace)
	})
}

// Resend asks Run to register all known containers with the DNS server again. It never blocks.
func (k *RelayKeeper) Resend() {
	k.mu.Lock()
	owners := slices.Collect(maps.Keys(k.byOwner))
	k.mu.Unlock()
	k.sendLater(owners...)
}

// Run registers containers with the DNS server in the background until ctx ends. It handles the containers that Resend
// has queued, and retries failed registrations.
func (k *RelayKeeper) Run(ctx context.Context) error {
	wasFailing := false
	k.loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		err := k.sendUnsent(ctx)
		if err != nil && !wasFailing && ctx.Err() == nil {
			k.log.Warn("a container of Docker resolves no names of other machines, will retry", "err", err)
		}
		wasFailing = err != nil
		return 0, err
	})
	return nil
}

// sendUnsent tries once to register each container in k.unsent with the DNS server. It stops after the first timeout:
// each further attempt on a frozen server would only take as long.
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
