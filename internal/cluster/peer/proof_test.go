package peer

import (
	"crypto/tls"
	"net/netip"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/pki"
)

// TestCopyProof: a courier gets a valid proof only from an earlier start of the same control node, in the same generation.
func TestCopyProof(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	courier := start(t, Config{TLS: newStore(t, ca, member(9))})
	type agent struct {
		Sighting
		proven chan bool
	}
	// Each agent has a key of its own, as after a certificate renewal.
	run := func(id pki.Identity, clock int64, generation uint64, hasCAKey bool) agent {
		store := newStore(t, ca, id)
		if hasCAKey {
			if err := store.SaveCA(ca); err != nil {
				t.Fatal(err)
			}
		}
		a := agent{Sighting: Sighting{Peer: Peer{Identity: id, Start: NewStart()}}, proven: make(chan bool, 1)}
		a.Start.clock = clock
		port := start(t, Config{TLS: store, Start: a.Start, Generation: func() uint64 { return generation }, OnSighting: func(s Sighting) {
			if len(s.OlderCopy) > 0 {
				a.proven <- s.CopyProven
			}
		}})
		serveAll(port)
		a.Addresses = []netip.AddrPort{port.Advertise()}
		return a
	}
	older, later := run(member(1), 1000, 1, true), run(member(1), 2000, 1, true)
	postdated := older.Start
	postdated.clock = 3000

	for _, test := range []struct {
		name           string
		issuer, victim agent
		subject        Start
		want           bool
	}{
		{"the older copy", older, later, later.Start, true},
		{"the later copy", later, older, older.Start, false},
		{"the later copy, told a false clock", later, older, postdated, false},
		{"the start itself", older, older, older.Start, false},
		{"the start itself, told a false clock", older, older, postdated, false},
		{"a proof against another start", older, later, NewStart(), false},
		{"another control node", run(member(2), 1000, 1, true), later, later.Start, false},
		{"another generation", run(member(1), 1000, 2, true), later, later.Start, false},
		{"copies without the CA's key", run(member(3), 1000, 1, false), run(member(3), 2000, 1, false), later.Start, false},
	} {
		proof, err := courier.Revisit(t.Context(), test.issuer.Sighting, test.subject)
		if err != nil {
			t.Fatal(err)
		}
		if err := courier.ReportCopy(t.Context(), test.victim.Sighting, test.issuer.Sighting, proof); err != nil {
			t.Fatal(err)
		}
		if got := <-test.victim.proven; got != test.want {
			t.Errorf("%s: proven is %t, want %t", test.name, got, test.want)
		}
	}
}

// TestLateGreetingIsDated: a sighting's time begins before the TLS handshake, however late the greeting arrives.
func TestLateGreetingIsDated(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	seen := make(chan Sighting, 1)
	server := start(t, Config{TLS: newStore(t, ca, member(1)), OnSighting: func(s Sighting) { seen <- s }})
	serveAll(server)
	raw, err := dialTCP(t.Context(), server.Advertise().String())
	if err != nil {
		t.Fatal(err)
	}
	cfg := clientTLS(API, func(tls.ConnectionState) error { return nil })
	cfg.GetClientCertificate = newStore(t, ca, member(2)).GetClientCertificate
	client := tls.Client(raw, cfg)
	defer func() { _ = client.Close() }()
	if err := client.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	beforeGreeting := time.Now()
	if _, err := greet(client, greeting{}, member(1)); err != nil {
		t.Fatal(err)
	}
	if s := <-seen; !s.Earliest.Before(beforeGreeting) || s.Latest.Before(beforeGreeting) {
		t.Errorf("the sighting lasts from %v to %v, which must include %v", s.Earliest, s.Latest, beforeGreeting)
	}
}
