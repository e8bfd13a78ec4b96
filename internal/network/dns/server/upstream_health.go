package server

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/dns/control"
)

// upstreamProbeInterval is the pause between probes of an upstream whose last query failed.
const upstreamProbeInterval = 2 * time.Second

// upstreamHealth tracks the health of an upstream server. A failed query only marks the server as suspect, because a single
// domain may be slow or broken. A probe then decides whether the server itself is failing.
type upstreamHealth struct {
	suspect  bool
	problem  string // the text for control.Upstream.Problem
	silent   bool   // the probe timed out, so other servers are asked first
	answered []byte // the last query by UDP that got a usable reply
}

// noteQuery records a forwarded query. The caller must not modify question afterwards.
//
// A trace's query does not count, because it would make `stellar check` fail on a host whose containers need no resolver.
func (r *resolver) noteQuery(question []byte, network string) {
	if probe.IsLookup(question) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used = true
	if network == "udp" {
		r.latest = question
	}
}

// noteReply updates a server's health after a query. reply is nil if the server did not answer.
func (r *resolver) noteReply(server netip.AddrPort, question []byte, network string, reply []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.health[server]
	h.suspect = !usable(reply)
	if h.suspect {
		chans.Notify(r.suspected)
	} else {
		h.problem, h.silent = "", false
		if network == "udp" {
			h.answered = question
		}
	}
	r.health[server] = h
}

// watch probes suspect servers until ctx ends.
func (r *resolver) watch(ctx context.Context) {
	for chans.Wait(ctx, r.suspected) && chans.Sleep(ctx, upstreamProbeInterval) {
		r.probeAll(ctx, true)
	}
}

// probeAll probes the upstream servers and waits for the results. It sends nothing before the first forwarded query, because
// the host may not need a resolver at all.
func (r *resolver) probeAll(ctx context.Context, onlySuspects bool) {
	servers, _ := r.config()
	var probes sync.WaitGroup
	defer probes.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, server := range servers {
		if h := r.health[server]; r.used && (h.suspect || !onlySuspects) {
			h.suspect = true
			r.health[server] = h
			chans.Notify(r.suspected)
			latest := r.latest
			probes.Go(func() { r.probe(ctx, server, h.answered, latest) })
		}
	}
}

// probe checks an upstream server by querying the root's NS records. It also repeats the given queries, because a private
// server may know only private names. Any usable reply marks the server as healthy.
func (r *resolver) probe(parent context.Context, server netip.AddrPort, questions ...[]byte) {
	root, _ := new(dns.Msg).SetQuestion(".", dns.TypeNS).Pack() // Pack cannot fail for this name.
	questions = slices.DeleteFunc(append(questions, root), func(q []byte) bool { return q == nil })
	ctx, cancel := context.WithTimeout(parent, r.timeout)
	defer cancel()
	problems := make([]string, len(questions))
	var asks sync.WaitGroup
	for i, question := range questions {
		asks.Go(func() {
			reply, err := r.ask(ctx, server, question, "udp")
			if usable(reply) {
				r.noteReply(server, question, "udp", reply)
				cancel()
			} else {
				problems[i] = problemOf(reply, err)
			}
		})
	}
	asks.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.health[server]; h.suspect && parent.Err() == nil && !slices.Contains(problems, "") {
		h.problem, h.silent = problems[0], !slices.ContainsFunc(problems, func(p string) bool { return p != noReply })
		r.health[server] = h
	}
}

const noReply = "does not answer"

// problemOf describes a failed query for control.Upstream.Problem.
func problemOf(reply []byte, err error) string {
	if reply != nil {
		return "answers " + dns.RcodeToString[rcodeOf(reply)]
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return noReply
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		err = e.Err // Omit the socket addresses from the message.
	}
	return noReply + ": " + err.Error()
}

// report returns the health of the upstream servers, in the order of resolv.conf. It returns nil before the first forwarded query.
func (r *resolver) report() (out []control.Upstream) {
	others, _ := r.config()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.used {
		return nil
	}
	for _, server := range r.servers {
		switch {
		case len(others) == 0:
			out = append(out, control.Upstream{Address: server, Problem: "is Stellar's own DNS server"})
		case slices.Contains(others, server):
			out = append(out, control.Upstream{Address: server, Problem: r.health[server].problem})
		}
	}
	return out
}
