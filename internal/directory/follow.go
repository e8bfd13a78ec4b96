package directory

import (
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
)

const (
	// After a scan, Follow pauses for as long as the scan took, within these bounds. The pause coalesces events.
	minScanPause, maxScanPause = 20 * time.Millisecond, 250 * time.Millisecond
	// A stopping container can lose its IP addresses before Docker or containerd reports the exit.
	// exitDelay limits how long Follow waits for that report.
	exitDelay = 300 * time.Millisecond
	// rescanInterval is the time between periodic scans. They detect changes that cause no event, such as
	// `nerdctl pause`.
	rescanInterval = 30 * time.Second
	// engineRetry is the time between scans while Docker or containerd does not answer.
	engineRetry = 2 * time.Second
	// bootTime is the longest expected delay between the agent's start and dockerd's start during a boot.
	bootTime = 5 * time.Minute
)

// Changed makes each call of Follow scan again. It does not block.
func (d *Directory) Changed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for changed := range d.followers {
		chans.Notify(changed)
	}
}

// subscribe returns a channel that Changed signals until stop is called.
func (d *Directory) subscribe() (changed chan struct{}, stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed = make(chan struct{}, 1)
	d.followers[changed] = true
	return changed, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.followers, changed)
	}
}

// Follow publishes snapshots of this node's containers until ctx ends. The first snapshot comes after the agent has
// loaded its containers. Every possible change then triggers another snapshot.
//
// Follow keeps dockerd's event stream open and scans periodically, so call it only while its snapshots are needed.
func (d *Directory) Follow(ctx context.Context, wanted Filter, publish func(*Snapshot)) {
	if !chans.Wait(ctx, d.cfg.Agent.Settled()) {
		return
	}
	changed, stop := d.subscribe()
	defer stop()
	started := time.Now()
	for previous := new(Snapshot); ; {
		begin := time.Now()
		now := d.newScan(wanted).run(ctx, d.dockerEvents.List)
		pause := min(max(time.Since(begin), minScanPause), maxScanPause)
		for now.awaitsExit(previous) && time.Since(begin) < exitDelay && chans.Sleep(ctx, pause) {
			now = d.newScan(wanted).run(ctx, d.dockerEvents.List)
		}
		if ctx.Err() != nil {
			return
		}
		now.DockerMayStart = now.DockerMayStart && time.Since(started) < bootTime
		publish(now)
		previous = now
		interval := rescanInterval
		if now.DockerErr != nil || now.ContainerdErr != nil {
			interval = engineRetry
		}
		chans.Sleep(ctx, pause)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-chans.TickWithin(interval):
		}
	}
}

// awaitsExit reports whether any container seems about to exit. Such a container is still listed as running, but has
// lost its IP addresses since the previous snapshot.
func (s *Snapshot) awaitsExit(previous *Snapshot) bool {
	wasAttached := map[events.Key]bool{}
	for _, c := range previous.Containers {
		wasAttached[c.Key] = len(c.Addresses) > 0
	}
	return slices.ContainsFunc(s.Containers, func(c Container) bool {
		return c.State == api.ServiceRunning && len(c.Addresses) == 0 && wasAttached[c.Key]
	})
}
