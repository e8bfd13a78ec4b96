package peer

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestStartBefore(t *testing.T) {
	t.Parallel()
	now := time.Now()
	startOf := func(value byte, uptime time.Duration, clock int64) Start {
		return Start{Value: StartValue{value}, began: now.Add(-uptime), clock: clock}
	}
	for name, pair := range map[string][2]Start{
		"the uptime overrules a wrong clock":    {startOf(2, time.Hour, 2000), startOf(1, time.Minute, 1000)},
		"the clocks order nearly equal uptimes": {startOf(2, time.Minute, 1000), startOf(1, time.Minute+time.Second, 1001)},
		"the values break a tie":                {startOf(1, time.Minute, 1000), startOf(2, time.Minute, 1000)},
	} {
		first, second := parseStart(pair[0].encode()), parseStart(pair[1].encode())
		if !first.Before(second) || second.Before(first) || first.Before(first) {
			t.Errorf("%s: %+v is not strictly before %+v", name, first, second)
		}
	}
	for _, text := range []string{"", "01-1-1", "0102030405060708", "0102030405060708--1-1", "010203040506070809-1-1"} {
		if got := parseStart(text); !got.Value.IsZero() {
			t.Errorf("parseStart(%q) = %+v, want no start", text, got)
		}
	}
}

// TestRevisitReachesOneStart: of two copies behind NATs, a server reaches the copy that it asks for, and only that copy
// sees a report. A start that has ended does not answer, although its node does.
func TestRevisitReachesOneStart(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	seen := make(chan Sighting, 64)
	server := start(t, Config{TLS: newStore(t, ca, member(1)), Start: NewStart(), OnSighting: func(s Sighting) { seen <- s }})
	serveAll(server)
	var sightings [2]Sighting
	var reports [2]chan []netip.AddrPort
	for i := range sightings {
		reports[i] = make(chan []netip.AddrPort, 1)
		hidden := start(t, Config{TLS: newStore(t, ca, member(2)), Start: NewStart(), OnSighting: func(s Sighting) {
			if len(s.OlderCopy) > 0 {
				reports[i] <- s.OlderCopy
			}
		}})
		serveAll(hidden)
		go hidden.Offer(t.Context(), member(1).Node, func() string { return server.Advertise().String() })
		for sightings[i].Start.Value != hidden.cfg.Start.Value {
			sightings[i] = <-seen
		}
	}
	for _, s := range sightings {
		waitFor(t, "the copy answers", func() bool {
			_, err := server.Revisit(t.Context(), s, Start{})
			return err == nil
		})
	}

	older := sightings[0]
	older.Addresses = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:9640")}
	waitFor(t, "the report arrives", func() bool { return server.ReportCopy(t.Context(), sightings[1], older, "") == nil })
	if got := <-reports[1]; !slices.Equal(got, older.Addresses) || len(reports[0]) > 0 {
		t.Errorf("the later copy has the report %v, and the older copy has %d reports", got, len(reports[0]))
	}

	ended := Sighting{Peer: Peer{Identity: member(1), Start: NewStart()}, Addresses: []netip.AddrPort{server.Advertise()}}
	caller := start(t, Config{TLS: newStore(t, ca, member(3))})
	if _, err := caller.Revisit(t.Context(), ended, Start{}); !errors.Is(err, errOtherStart) || caller.Connected(ended) {
		t.Errorf("a start that has ended: %v, connected: %t", err, caller.Connected(ended))
	}
}
