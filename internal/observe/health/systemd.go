package health

import (
	"context"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"stellar.io/stellar/internal/base/chans"
)

// readyPause bounds how long READY waits for the first round over the
// containers: a containerd that hangs must not make systemd give up.
const readyPause = 10 * time.Second

// readyPoll is the time between two checks whether READY is due.
const readyPoll = 10 * time.Millisecond

// Notify tells systemd when the node serves, and as long as it makes progress, until ctx
// ends. Outside systemd it does nothing. member is closed when the node belongs to a
// cluster.
func (b *Backend) Notify(ctx context.Context, member <-chan struct{}) error {
	b.awaitReady(ctx, member)
	if ctx.Err() != nil {
		return nil
	}
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval == 0 {
		<-ctx.Done()
		return err
	}
	// The first message goes out at once, because systemd's timer keeps running while the node restarts inside its
	// process.
	tick := time.Tick(interval / 3)
	for {
		b.touch()
		if _, err := daemon.SdNotify(false, daemon.SdNotifyWatchdog); err != nil {
			return fmt.Errorf("notify systemd: %w", err)
		}
		if !chans.Wait(ctx, tick) {
			return nil
		}
	}
}

// NotifyStopping tells systemd that the process is about to exit. systemd kills a process that is still running
// TimeoutStopSec later, so a restart inside the process must not call NotifyStopping.
func NotifyStopping() error {
	_, err := daemon.SdNotify(false, daemon.SdNotifyStopping)
	return err
}

// awaitReady returns when the API serves and either nothing is to be networked
// yet or the containers have been looked at once.
func (b *Backend) awaitReady(ctx context.Context, member <-chan struct{}) {
	if !chans.Closed(member) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, readyPause)
	defer cancel()
	for b.Router() == nil {
		if p, _ := b.Parts(); p != nil {
			awaitScan(ctx, p.Agent)
			return
		}
		if !chans.Sleep(ctx, readyPoll) {
			return
		}
	}
}

// scanner is the part of agent.Agent that awaitScan observes.
type scanner interface {
	Adopted() <-chan struct{}
	Settled() <-chan struct{}
	Containerd() (connected bool, since time.Time, err error)
}

// awaitScan waits until the agent has looked at the containers once, or has found that containerd is not running. At
// boot, systemd starts containerd and Docker only after READY.
func awaitScan(ctx context.Context, a scanner) {
	if !chans.Wait(ctx, a.Adopted()) {
		return
	}
	for !chans.Closed(a.Settled()) {
		if _, _, unreachable := a.Containerd(); unreachable != nil || !chans.Sleep(ctx, readyPoll) {
			return
		}
	}
}

// touch takes the locks of all parts: one that is held for ever makes it hang, and the
// watchdog fire.
func (b *Backend) touch() {
	if p, _ := b.Parts(); p != nil {
		p.Directory.Endpoints()
		p.Holder.Counts()
		p.Store.Stats()
	}
}
