package dns

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestViewSkipsUnusableEndpoints: a lease without an interface gives its container no network.
func TestViewSkipsUnusableEndpoints(t *testing.T) {
	b := newAgentBed(t)
	b.led = false
	b.endpoints = []Endpoint{endpointAt("app", "172.16.0.2"), endpointAt("app", "172.20.0.2")}
	front, back := &b.endpoints[0], &b.endpoints[1]
	back.Network, back.Owner.Interface, back.Position = "back", "eth1", 1
	want := func(when string, networks ...string) {
		t.Helper()
		b.sync()
		if got := b.server.zone.hosts.get(back.Addr).Networks; !slices.Equal(got, networks) {
			t.Errorf("%s: networks %q, want %q", when, got, networks)
		}
	}
	front.Unusable = true
	want("while the interface outlives the rejection", "default", "back")
	front.Attached = false
	want("rejected")
	b.restart()
	front.Unusable, front.Known, back.Known = false, false, false
	want("before the labels are read")
	front.Known, back.Known = true, true
	want("accepted again", "default", "back")
}

// TestWhoseFirstQueryWaits: only a client whose answers may depend on what the server has not heard yet.
func TestWhoseFirstQueryWaits(t *testing.T) {
	b := newAgentBed(t)
	b.led = false
	b.sync()
	b.server.feeds.Add(1)
	const at = "172.16.0.2"
	for _, c := range []struct {
		name   string
		change func(*Endpoint)
		waits  bool
	}{
		{"attached without a valid name", func(e *Endpoint) { e.Attached, e.Owner.ID = true, strings.Repeat("x", 70) }, false},
		{"one network", func(*Endpoint) {}, false},
		{"unread labels", func(e *Endpoint) { e.Known = false }, true},
		{"several networks", func(e *Endpoint) { e.Multihomed = true }, true},
		{"links", func(e *Endpoint) { e.Links = "db:sql" }, true},
		{"resolvers", func(e *Endpoint) { e.Resolvers = "192.0.2.53" }, true},
		{"project", func(e *Endpoint) { e.Names.Project = "shop" }, true},
		{"Docker", func(e *Endpoint) { e.Owner.Namespace = "moby" }, true},
	} {
		b.endpoints = nil
		b.sync()
		// A late query of the previous container has used up the wait.
		b.server.zone.newcomers.waits(addr(at))
		b.server.zone.newcomers.deadline[addr(at)] = time.Time{}

		b.endpoints = []Endpoint{endpointAt("app", at)}
		b.endpoints[0].Attached = false
		c.change(&b.endpoints[0])
		b.sync()
		if got := b.server.mustAwaitClient(&query{client: addr(at)}); got != c.waits {
			t.Errorf("%s: waits: %t", c.name, got)
		}
		b.restart()
		b.sync()
		b.server.zone.newcomers.forget(addr(at))
		if got := b.server.mustAwaitClient(&query{client: addr(at)}); got != c.waits {
			t.Errorf("%s, after a restart of the agent: waits: %t", c.name, got)
		}
	}
}
