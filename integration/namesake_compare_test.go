//go:build release

package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

const (
	// answerTimeout limits a request that is expected to work. It only detects a hang.
	answerTimeout = 10 * time.Second
	// silenceTimeout limits a request that may get no answer, so that polling continues soon.
	silenceTimeout = 300 * time.Millisecond
	// pollInterval is the pause between two requests of one sender while a command runs.
	pollInterval = 10 * time.Millisecond
)

// eachSender runs a function for the requests of each client container and of each entry point, all at the same time.
// The requests of one entry point stay in sequence, as sampleServers needs.
func eachSender(requests []namesakeRequest, run func([]namesakeRequest)) {
	bySender := map[namesakeRequest][]namesakeRequest{}
	for _, r := range requests {
		sender := namesakeRequest{host: r.host, client: r.client, entryPoint: r.entryPoint}
		bySender[sender] = append(bySender[sender], r)
	}
	var group sync.WaitGroup
	for _, own := range bySender {
		group.Go(func() { run(own) })
	}
	group.Wait()
}

// recordPlain returns what a host's requests reach under plain Docker, once two rounds have had the same results.
// The container stopped may be nil.
func (b *namesakeCluster) recordPlain(host int, stopped *namesakeContainer) plainRecord {
	b.t.Helper()
	requests := slices.DeleteFunc(b.requests(host), func(r namesakeRequest) bool { return stopped != nil && r.client == stopped })
	var previous plainRecord
	wait.Until(b.t, "plain Docker and Traefik come to rest on "+b.hosts[host].name, func() error {
		record := b.sendAll(requests)
		defer func() { previous = record }()
		for r, result := range record {
			if !result.equal(previous[r]) {
				return fmt.Errorf("%s reaches %v, and before that %v", b.describe(r), result, previous[r])
			}
		}
		if stopped != nil {
			return nil // A route or an address that still leads to the stopped container would be a failure.
		}
		return b.hosts[host].checkAllServed(host, record)
	})
	return previous
}

func (b *namesakeCluster) sendAll(requests []namesakeRequest) plainRecord {
	var mu sync.Mutex // guards record
	record := plainRecord{}
	eachSender(requests, func(own []namesakeRequest) {
		for _, r := range own {
			timeout := answerTimeout
			if r.entryPoint.protocol == "udp" && r.entryPoint != b.hosts[r.host].udpEntryPoint {
				timeout = silenceTimeout // This entry point has no router.
			}
			result := b.send(r, timeout)
			mu.Lock()
			record[r] = result
			mu.Unlock()
		}
	})
	return record
}

// checkAllServed returns an error unless Traefik serves each of its containers, and the TCP and the UDP router.
func (h *namesakeHost) checkAllServed(host int, record plainRecord) error {
	var served reachResult
	for r, result := range record {
		if r.entryPoint == webEntryPoint {
			served.arrivals = append(served.arrivals, result.arrivals...)
		}
	}
	for _, c := range h.proxied() {
		if !served.reaches(c) {
			return fmt.Errorf("no host name leads to %s", c.id)
		}
	}
	for _, e := range []entryPoint{h.tcpEntryPoint, h.udpEntryPoint} {
		if !record[entryPointRequest(host, e)].works() {
			return fmt.Errorf("the entry point %s leads to no container", e.name)
		}
	}
	return nil
}

// differences collects the requests of one step that have reached something else than under plain Docker.
type differences struct {
	mu  sync.Mutex // guards got
	got map[namesakeRequest]reachResult
}

func (d *differences) add(r namesakeRequest, got reachResult) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got[r] = got
}

// pending returns the requests that have not failed the test yet.
func (b *namesakeCluster) pending(want wantedReaches) []namesakeRequest {
	return slices.DeleteFunc(slices.Collect(maps.Keys(want)), func(r namesakeRequest) bool { return b.differing[r] })
}

// await repeats each request until it has a settled result. A result that is not permitted fails the test at once.
func (b *namesakeCluster) await(step string, want wantedReaches) {
	b.t.Helper()
	found := differences{got: map[namesakeRequest]reachResult{}}
	eachSender(b.pending(want), func(own []namesakeRequest) {
		last := map[namesakeRequest]reachResult{}
		isDone := func(r namesakeRequest) bool {
			timeout := silenceTimeout
			if want[r].mustWork() {
				timeout = answerTimeout
			}
			last[r] = b.send(r, timeout)
			if !want[r].permits(last[r]) {
				found.add(r, last[r])
				return true
			}
			return want[r].isSettled(last[r])
		}
		_ = wait.Poll(func() error { // The requests that remain are reported below.
			own = slices.DeleteFunc(own, isDone)
			if len(own) > 0 {
				return errors.New("requests remain")
			}
			return nil
		})
		for _, r := range own {
			found.add(r, last[r])
		}
	})
	b.report(step, want, found.got)
}

// during repeats the requests for as long as a function runs. A result that is not permitted fails the test.
func (b *namesakeCluster) during(step string, want wantedReaches, do func()) {
	b.t.Helper()
	found := differences{got: map[namesakeRequest]reachResult{}}
	ctx, stop := context.WithCancel(b.t.Context())
	poll := func(own []namesakeRequest) {
		for i := 0; ctx.Err() == nil; i++ {
			r, timeout := own[i%len(own)], silenceTimeout
			if want[r].uninterrupted {
				timeout = answerTimeout
			}
			got := b.send(r, timeout)
			if !want[r].permits(got) {
				found.add(r, got)
			} else if len(want[r].settled) > 0 && got.losesLoginOf(want[r].settled[0]) {
				b.t.Logf("%s, %s reaches %v for a moment, as under plain Docker", step, b.describe(r), got)
			}
			time.Sleep(pollInterval)
		}
	}
	var polling sync.WaitGroup
	polling.Go(func() { eachSender(b.pending(want), poll) })
	defer polling.Wait() // The function may end the test.
	defer stop()
	do()
	stop()
	polling.Wait()
	b.report(step, want, found.got)
}

func (b *namesakeCluster) report(step string, want wantedReaches, got map[namesakeRequest]reachResult) {
	b.t.Helper()
	b.t.Logf("%s %s: %d requests, %d differ", time.Now().Format(time.TimeOnly), step, len(want), len(got))
	requestsByDifference := map[string][]string{}
	for r, result := range got {
		b.differing[r] = true
		difference := fmt.Sprintf("got %v; want %v", result, want[r])
		requestsByDifference[difference] = append(requestsByDifference[difference], b.describe(r))
	}
	var lines []string
	for difference, requests := range requestsByDifference {
		slices.Sort(requests)
		lines = append(lines, difference+":\n\t"+strings.Join(requests, "\n\t"))
	}
	if len(lines) > 0 {
		slices.Sort(lines)
		b.t.Errorf("%s, these requests differ from plain Docker:\n%s", step, strings.Join(lines, "\n"))
	}
}
