package server

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

func (f *fakeUpstreams) setFirst(u fakeUpstream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.servers[0] = u
}

func (f *fakeUpstreams) expectStatus(want string) {
	f.t.Helper()
	if got := fmt.Sprint(f.Status().Upstreams); got != want {
		f.t.Errorf("upstreams %s, want %s", got, want)
	}
}

// TestDeadUpstreamIsReported: the status names a dead upstream, queries do not wait for it, and
// its return is noticed without a query.
func TestDeadUpstreamIsReported(t *testing.T) {
	t.Parallel()
	for problem, dead := range map[string]fakeUpstream{
		"does not answer":                     {},
		"does not answer: connection refused": {closed: true},
		"answers SERVFAIL":                    {reply: rcode(dns.RcodeServerFailure)},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := withUpstreams(t, dead, fakeUpstream{reply: says("A 192.0.2.7")})
			go f.host.watch(t.Context())
			f.host.probeAll(t.Context(), false)
			f.expectStatus("[]")

			f.lookUp("www.example.com.")
			time.Sleep(10 * time.Second)
			f.expectStatus("[{192.0.2.1:53 " + problem + "} {192.0.2.2:53 }]")
			if got, took := f.lookUp("www.example.com."); got != "192.0.2.7" || took != 0 {
				t.Errorf("%s after %s", got, took)
			}

			f.setFirst(fakeUpstream{delay: 2500 * time.Millisecond, reply: says("A 10.0.0.1")})
			time.Sleep(10 * time.Second)
			f.expectStatus("[{192.0.2.1:53 } {192.0.2.2:53 }]")
			if got, _ := f.lookUp("www.example.com."); got != "10.0.0.1" {
				t.Errorf("after the first server's return: %s", got)
			}

			f.setFirst(dead)
			f.host.probeAll(t.Context(), false)
			f.expectStatus("[{192.0.2.1:53 " + problem + "} {192.0.2.2:53 }]")
		})
	}
}

// TestSlowDomainIsNoDeadUpstream: a private server that hangs on all other names keeps its place.
func TestSlowDomainIsNoDeadUpstream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := withUpstreams(t, fakeUpstream{reply: func(m *dns.Msg) *dns.Msg {
			if m.Question[0].Name != "db.corp.example." {
				return nil
			}
			return says("A 10.0.0.1")(m)
		}}, fakeUpstream{reply: says("A 192.0.2.7")})
		go f.host.watch(t.Context())
		f.lookUp("db.corp.example.")
		for range 10 {
			f.lookUp("slow.example.com.")
		}
		f.expectStatus("[{192.0.2.1:53 } {192.0.2.2:53 }]")
		if got, _ := f.lookUp("db.corp.example."); got != "10.0.0.1" {
			t.Errorf("the private name: %s", got)
		}
	})
}
