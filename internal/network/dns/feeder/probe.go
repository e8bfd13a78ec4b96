package feeder

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/synprobe"
)

const (
	// probeInterval is the time between two probes. A replica that closes its port stays in DNS answers for up to that
	// long. probeSoon replaces it while a TCP probe fails, so that a starting replica is answered promptly.
	probeInterval, probeSoon = time.Second, 100 * time.Millisecond
	// probeSpacing bounds the processor time of all probes together. With n targets, no interval is shorter than
	// n*probeSpacing, so a node sends about 1,000 probes a second at most.
	probeSpacing = time.Millisecond
	// probeTime is the timeout of a probe. A container becomes unready after probeMisses consecutive timeouts, or after a
	// single refused connection or failing answer.
	probeTime   = time.Second
	probeMisses = 2
)

// probeResult is the outcome of one probe.
type probeResult struct {
	failure string // why the container is not ready; empty if it is ready
	// isMiss is true if the container gave no answer. A busy host can cause that too, so one miss changes nothing.
	isMiss bool
}

// prober runs one goroutine for each probed target, so that a slow container delays no other container's probe. Only
// one goroutine may call update and wait.
type prober struct {
	// probe sends one probe. report receives each conclusive result, with a context that ends when the probe is stopped.
	probe  func(ctx context.Context, at netip.AddrPort, path string) probeResult
	report func(ctx context.Context, t target, failure string)

	running map[target]runningProbe
	count   atomic.Int64 // len(running), for the probes' goroutines
	tasks   sync.WaitGroup
	cleaner synprobe.Cleaner
}

type runningProbe struct {
	spec probeSpec
	stop context.CancelFunc
}

func newProber(report func(context.Context, target, string)) *prober {
	p := &prober{report: report, running: map[target]runningProbe{}}
	p.probe = p.probeOnce
	return p
}

// update starts and stops probes so that they match targets. All probes stop when ctx ends.
func (p *prober) update(ctx context.Context, targets map[target]probeSpec) {
	for t, r := range p.running {
		if targets[t] != r.spec {
			r.stop()
			delete(p.running, t)
		}
	}
	var added []target
	for t, spec := range targets {
		if _, runs := p.running[t]; !runs && spec.attached && !spec.suspended {
			added = append(added, t)
		}
	}
	p.count.Store(int64(len(p.running) + len(added)))
	for _, t := range added {
		spec := targets[t]
		probing, stop := context.WithCancel(ctx)
		p.running[t] = runningProbe{spec: spec, stop: stop}
		p.tasks.Go(func() { p.run(probing, t, spec.path) })
	}
}

// wait blocks until all probes have stopped. The prober cannot be used afterwards.
func (p *prober) wait() {
	p.tasks.Wait()
	p.cleaner.Close()
}

// run probes one target until ctx ends.
func (p *prober) run(ctx context.Context, t target, path string) {
	var misses int
	for isFirst := true; ctx.Err() == nil; isFirst = false {
		began := time.Now()
		result := p.probe(ctx, t.at, path)
		misses++
		if result.failure == "" {
			misses = 0
		}
		if !result.isMiss || misses >= probeMisses {
			p.report(ctx, t, result.failure)
		}
		interval := p.interval(path, result)
		if isFirst {
			// After the agent's start, all first probes run at once. Spread the following ones over the interval.
			interval = rand.N(interval)
		}
		chans.Sleep(ctx, interval-time.Since(began))
	}
}

// interval returns the time from the start of a probe to the start of the next.
func (p *prober) interval(path string, last probeResult) time.Duration {
	interval := probeInterval
	if path == "" && last.failure != "" {
		interval = probeSoon
	}
	return max(interval, time.Duration(p.count.Load())*probeSpacing)
}

// probeOnce sends an HTTP request to the address. If path is empty, it only starts a handshake, so that the container's
// program sees no connection to log. It returns within probeTime.
func (p *prober) probeOnce(ctx context.Context, at netip.AddrPort, path string) probeResult {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	var result probeResult
	dialer, use := synprobe.Dialer(), func(net.Conn) {}
	if path != "" {
		dialer = net.Dialer{KeepAlive: -1}
		use = func(conn net.Conn) { result = probeHTTP(ctx, conn, at, path) }
	}
	if err := p.cleaner.Connect(ctx, dialer, at, use); err != nil {
		return dialFailure(at.Port(), err)
	}
	return result
}

func dialFailure(port uint16, err error) probeResult {
	var errno syscall.Errno
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return probeResult{failure: fmt.Sprintf("port %d refuses connections", port)}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return probeResult{failure: fmt.Sprintf("port %d accepts no connection within %s", port, probeTime), isMiss: true}
	case errors.As(err, &errno):
		err = errno
	}
	return probeResult{failure: fmt.Sprintf("cannot connect to port %d: %v", port, err), isMiss: true}
}
