package reach

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// fixture is node a of a cluster, with a clock of its own.
type fixture struct {
	t        *testing.T
	log      [][]byte
	state    *ipam.State
	applied  applied
	file     string
	now      time.Time
	alive    map[string]bool
	complete bool
	reclaim  bool
	own      []netip.Prefix // a's subnets of named networks
}

func nodeID(name string) ipam.NodeID { return ipam.NodeID(strings.Repeat(name, 32)) }

// newFixture has the nodes a and b on one link.
func newFixture(t *testing.T) *fixture {
	t.Parallel()
	f := &fixture{t: t, state: ipam.New(), file: filepath.Join(t.TempDir(), PathsFile), now: time.Now(), alive: map[string]bool{}, complete: true}
	f.do(ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for _, name := range []string{"a", "b"} {
		f.join(name)
		f.facts(name, "", false)
	}
	f.want("b", "direct")
	return f
}

func (f *fixture) do(c ipam.Command) {
	f.t.Helper()
	data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
	if err != nil {
		f.t.Fatal(err)
	}
	f.log = append(f.log, data)
	f.replay(len(f.log))
}

// replay makes the replica that of the first n entries.
func (f *fixture) replay(n int) {
	f.t.Helper()
	f.state = ipam.New()
	for i, data := range f.log[:n] {
		if out, err := f.state.Apply(uint64(i+1), data); err != nil || out.Results[0].Err != nil {
			f.t.Fatal(err, out.Results)
		}
	}
}

func linkOf(name string) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, name[0]}) }

func (f *fixture) join(name string) {
	f.do(ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: linkOf(name).String() + ":9640", Version: "1", Mode: ipam.ModeBridge})
	f.do(ipam.ClaimSubnet{Node: nodeID(name), Network: ipam.DefaultNetwork})
}

func (f *fixture) facts(name string, lan ipam.NodeID, hidden bool) {
	f.do(ipam.SetFacts{Facts: ipam.Facts{Node: nodeID(name), Key: [32]byte{name[0]}, Port: 9640, Link: linkOf(name), LAN: string(lan), Hidden: hidden}})
}

func (f *fixture) encrypt(value string) { f.do(ipam.Set{Key: ipam.SettingEncrypt, Value: value}) }

func (f *fixture) router(name, address string) {
	a, _ := netip.ParseAddr(address)
	f.do(ipam.Set{Key: ipam.SettingRouter + string(nodeID(name)), Value: ipam.RouterValue(a, false)})
}

func (f *fixture) after(d time.Duration) { f.now = f.now.Add(d) }

func (f *fixture) restart() {
	f.t.Helper()
	var err error
	if f.applied, err = loadApplied(f.file); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) answer(name string, change func(*peerPath)) {
	f.t.Helper()
	p := f.applied.Peers[name]
	if !p.pending() {
		f.t.Fatalf("%s is not asked: %+v", name, p)
	}
	change(&p)
	f.applied.Peers[name] = p
}

func (f *fixture) confirm(name string) { f.answer(name, func(p *peerPath) { p.confirmed = true }) }

func (f *fixture) update() routes.Wants {
	f.t.Helper()
	w := routes.Wants{Complete: f.complete, Reclaim: f.reclaim, Subnet: netip.MustParsePrefix("172.16.0.0/22"), Own: f.own}
	if f.applied.update(&w, f.state, Config{Self: nodeID("a"), Link: linkOf("a")}, f.alive, f.now) {
		if err := atomicfile.WriteJSON(f.file, f.applied); err != nil {
			f.t.Fatal(err)
		}
	}
	return w
}

// want compares, for each subnet of a peer, the path and the directions in which plain packets are
// dropped.
func (f *fixture) want(name, want string) {
	f.t.Helper()
	w, only, seen := f.update(), f.applied.tunnelOnly(f.now), false
	for _, p := range w.Peers {
		if p.Node != name {
			continue
		}
		got := string(p.Path)
		if slices.Contains(only.To, p.Subnet) {
			got += " out"
		}
		if slices.Contains(only.From, p.Subnet) {
			got += " in"
		}
		seen = true
		if got != want {
			f.t.Fatalf("%s of %s: %q, want %q", p.Subnet, name, got, want)
		}
	}
	if !seen || w.Encrypt && w.Router.IsValid() {
		f.t.Fatalf("peer %s: %+v", name, w)
	}
}

func TestGraceEnds(t *testing.T) {
	f := newFixture(t)
	f.encrypt("always")
	f.want("b", "direct")
	wait := f.applied.nextDeadline(f.now).Sub(f.now)
	if wait <= 0 || wait > 5*time.Second || len(f.applied.overdue(f.now)) > 0 {
		t.Fatalf("the grace period lasts %s", wait)
	}
	f.after(wait)
	f.want("b", "tunnel out in")
	k := known{peers: f.update().Peers, contacts: []tunnel.Contact{{Node: "b"}}, now: f.now, encrypt: true, overdue: f.applied.overdue(f.now)}
	if found := k.judge(); len(found) != 1 || found[0].Code != "udp-filtered" {
		t.Errorf("without a handshake: %+v", found)
	}
	k.contacts[0].Handshake = f.now
	if found := k.judge(); len(found) != 1 || !strings.Contains(found[0].Message, "has not confirmed") {
		t.Errorf("with the peer's agent stopped: %+v", found)
	}
	f.encrypt("") // a dead tunnel is left at once
	f.want("b", "direct")
}

func TestRestartRenewsNoGrace(t *testing.T) {
	f := newFixture(t)
	f.encrypt("always")
	f.want("b", "direct")
	f.restart()
	f.want("b", "tunnel out in")
}

func TestEncryptSetWhileStopped(t *testing.T) {
	f := newFixture(t)
	f.encrypt("always")
	f.restart()
	f.want("b", "tunnel out in")
}

func TestOlderReplicaWithoutLeader(t *testing.T) {
	f := newFixture(t)
	f.router("a", "192.0.2.254")
	f.router("b", "192.0.2.254")
	f.want("b", "router")
	older := len(f.log)
	f.encrypt("always")
	f.want("b", "tunnel")
	f.restart()
	f.complete = false
	f.replay(0)
	f.update()
	if only := f.applied.tunnelOnly(f.now); !only.Known || len(only.To) != 1 || len(only.From) != 1 {
		t.Errorf("with an empty replica: %+v", only)
	}
	f.replay(older)
	f.want("b", "tunnel out in")

	f.complete = true
	f.encrypt("")
	f.want("b", "router")
	f.restart()
	f.complete = false
	f.replay(older + 1) // says always, which is over
	f.want("b", "router")
}

// A replica may lack keys, LANs and routers that the last process has applied. Paths derived from
// it would make `check` report faults that do not exist.
func TestOlderReplicaKeepsAppliedPaths(t *testing.T) {
	for name, tt := range map[string]struct {
		older, newer func(*fixture)
		want, router string
	}{
		"router": {
			older: func(f *fixture) { f.join("c"); f.router("c", "192.0.2.254") },
			newer: func(f *fixture) { f.facts("c", nodeID("c"), false); f.router("a", "192.0.2.253") },
			want:  "router", router: "192.0.2.253",
		},
		"key under encrypt": {
			older: func(f *fixture) { f.encrypt("always"); f.join("c") },
			newer: func(f *fixture) { f.facts("c", "", false) },
			want:  "tunnel out in",
		},
		"no longer behind a NAT": {
			older: func(f *fixture) { f.facts("a", "", true); f.join("c"); f.facts("c", nodeID("c"), true) },
			newer: func(f *fixture) { f.facts("c", nodeID("c"), false) },
			want:  "tunnel out in",
		},
		"same LAN": {
			older: func(f *fixture) { f.join("c"); f.facts("c", nodeID("c"), false) },
			newer: func(f *fixture) { f.facts("c", "", false) },
			want:  "direct",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			tt.older(f)
			older := len(f.log)
			tt.newer(f)
			f.restart()
			f.want("c", tt.want)

			f.restart()
			f.complete = false
			f.replay(older)
			f.want("c", tt.want)
			w := f.update()
			if router, _ := netip.ParseAddr(tt.router); w.Router != router {
				t.Errorf("router %s, want %s", w.Router, router)
			}
			peers := slices.DeleteFunc(w.Peers, func(p routes.Peer) bool { return p.Node != "c" })
			if found := (known{peers: peers, encrypt: w.Encrypt, overdue: f.applied.overdue(f.now)}).judge(); len(found) > 0 {
				t.Errorf("findings: %+v", found)
			}
		})
	}
}

func TestOlderReplicaRestoresNoPlainPathUnderEncrypt(t *testing.T) {
	f := newFixture(t)
	older := len(f.log)
	f.encrypt("always")
	f.want("b", "direct") // the grace period
	f.restart()
	f.complete = false
	f.replay(older)
	f.want("b", "tunnel out in")
}

func TestDamagedFileFailsClosed(t *testing.T) {
	f := newFixture(t)
	err := os.WriteFile(f.file, []byte("{"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if f.applied, err = loadApplied(f.file); err == nil {
		t.Fatal("no error")
	}
	f.complete = false
	f.want("b", "tunnel out in")
	f.complete = true
	f.want("b", "direct")
	f.restart()
}

func TestLaterPeersAndNetworksHaveNoGrace(t *testing.T) {
	f := newFixture(t)
	f.encrypt("always")
	f.update()
	f.join("c")
	f.want("c", "none out in")
	f.facts("c", "", false)
	f.want("c", "tunnel out in")
	f.after(graceTime)
	f.do(ipam.CreateNetwork{Name: "front", Prefix: netip.MustParsePrefix("10.99.0.0/16"), SubnetBits: 24, Namespaces: "*"})
	f.do(ipam.ClaimSubnet{Node: nodeID("b"), Network: "front"})
	f.want("b", "tunnel out in")
	if got := f.applied.Peers["b"].Subnets; len(got) != 2 {
		t.Errorf("subnets of b: %v", got)
	}
}

func TestLostPeersStayBlockedDuringReclaim(t *testing.T) {
	f := newFixture(t)
	f.encrypt("always")
	older := len(f.log)
	f.join("c")
	f.restart()
	f.update()
	f.replay(older)
	for _, tt := range []struct {
		reclaim bool
		want    int
	}{{true, 2}, {false, 1}} {
		f.reclaim = tt.reclaim
		f.update()
		if got := f.applied.tunnelOnly(f.now); len(got.To) != tt.want || len(got.From) != tt.want {
			t.Errorf("reclaim %t: %+v", tt.reclaim, got)
		}
	}
}

// TestPathChangeWaitsForPeer: without encrypt=always, a peer with a stopped agent loses nothing in
// either direction, however long that takes.
func TestPathChangeWaitsForPeer(t *testing.T) {
	f := newFixture(t)
	f.facts("b", nodeID("b"), false)
	f.want("b", "direct")
	f.after(time.Hour)
	f.want("b", "direct")
	f.alive["b"] = true
	f.want("b", "tunnel")
	f.after(time.Hour)
	f.restart()
	f.want("b", "tunnel out")
	f.confirm("b")
	f.want("b", "tunnel out in")

	f.facts("b", "", false)
	f.want("b", "tunnel")
	f.after(time.Hour)
	f.restart()
	f.want("b", "tunnel")
	f.confirm("b")
	f.want("b", "direct")
}

func TestPeersOnOtherLinks(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"c", "d"} {
		f.join(name)
		f.want(name, "direct") // no tunnel path: it may be routed by hand
		f.facts(name, nodeID(name), true)
	}
	f.alive["c"] = true
	f.want("c", "tunnel")
	f.answer("d", func(p *peerPath) { p.offLink = true })
	f.after(graceTime)
	f.want("c", "tunnel out in")
	f.after(blockDelay)
	f.want("d", "tunnel out in")
	f.facts("a", "", true)
	f.want("c", "none out")
}

func TestConfirms(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		route             api.Route
		toPlain, toTunnel bool
	}{
		{api.Route{Path: "direct", State: "ok"}, true, false},
		{api.Route{Path: "router", State: "ok"}, true, false},
		{api.Route{Path: "direct", State: "ok", PathReason: whyNoHandshake}, false, false},
		{api.Route{Path: "tunnel", State: "ok", PathReason: whyPeerPending}, true, false},
		{api.Route{Path: "tunnel", State: "missing"}, false, false},
		{api.Route{Path: "tunnel", State: "ok"}, false, true},
	} {
		if list := []api.Route{tt.route}; confirms(list, true) != tt.toPlain || confirms(list, false) != tt.toTunnel {
			t.Errorf("%+v", tt)
		}
	}
	if confirms(nil, true) || confirms(nil, false) {
		t.Error("no answer is a confirmation")
	}
}

func TestProbeNamesCutPairs(t *testing.T) {
	f := newFixture(t)
	f.join("c")
	fromA, waiting := evaluateProbe(f.state, nodeID("a"), nil, f.now)
	if got := fmt.Sprint(CutPairs(fromA)); !waiting || !strings.Contains(got, "{a b no WireGuard handshake") || !strings.Contains(got, "{a c c has no WireGuard}") {
		t.Errorf("waiting %t: %s", waiting, got)
	}
	fromB, waiting := evaluateProbe(f.state, nodeID("b"), []tunnel.Contact{{Node: "a", Handshake: f.now}}, f.now)
	if got := fmt.Sprint(CutPairs(append(fromA, fromB...))); waiting || got != "[{a c c has no WireGuard} {b c c has no WireGuard}]" {
		t.Errorf("waiting %t: %s", waiting, got)
	}
}

// TestOlderReplicaBringsNoNodeBack: a follower that was killed before it had saved a removal.
func TestOlderReplicaBringsNoNodeBack(t *testing.T) {
	f := newFixture(t)
	f.join("c")
	before := len(f.log)
	f.update()
	f.do(ipam.RemoveNode{Node: nodeID("c"), Force: true})
	f.update()
	f.restart()
	f.replay(before)
	f.complete = false
	peers := f.update().Peers
	if len(peers) == 0 || slices.ContainsFunc(peers, func(p routes.Peer) bool { return p.Node == "c" }) {
		t.Errorf("peers %+v", peers)
	}
}
