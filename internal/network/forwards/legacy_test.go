package forwards

import (
	"encoding/json"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// TestReleasedPortPins checks that each port in the files of 02bc79ec and later keeps its target after an upgrade, on
// the listener and on the targets' node.
func TestReleasedPortPins(t *testing.T) {
	t.Parallel()
	service := func(project, name string) ipam.PortPin {
		return ipam.PortPin{Pin: ipam.NameOwner{Node: "b", Project: project, Service: name, Namespace: ipam.DefaultNamespace}}
	}
	level7 := map[uint16]ipam.PortPin{8000: service("blue", "site"), 8001: service("storage", "files"), 8002: service("new", "wiki")}
	level8 := map[uint16]ipam.PortPin{
		5001: {Pin: ipam.NameOwner{Node: "b", Name: "nas", External: true, Namespace: external.Namespace}, Masquerade: true},
		8000: service("green", "site"),
		8001: service("storage", "files"),
		8002: service("old", "wiki"),
		8003: service("shop", "web"), // It does not run.
		8004: {Pin: ipam.NameOwner{Node: "b", Name: "report", Namespace: "jobs"}},
		8005: {Pin: ipam.NameOwner{Node: "b", Name: "api-1", Service: "api", ByLabel: true, Namespace: ipam.DefaultNamespace}},
		8006: {}, // It has never had a target.
		8007: service("blue", "site"),
	}
	level9 := map[uint16]ipam.PortPin{
		5001: level8[5001],
		8000: {Pin: ipam.NameOwner{Node: "b", Name: "report", Namespace: "batch"}},
		8001: {Pin: ipam.NameOwner{Node: "b", Name: "api-2", Service: "api", ByLabel: true, Namespace: ipam.DefaultNamespace}},
		8002: {Pin: ipam.NameOwner{Node: "b", Name: "pg1", Namespace: ipam.DefaultNamespace}, Masquerade: true},
	}
	for _, tt := range []struct {
		dir  string
		node ipam.NodeID
		want map[uint16]ipam.PortPin
	}{
		{"02bc79ec", "0b17cf4994b946d18d9df943e7f30f47", level7},
		{"02bc79ec/b", "a3dd3a5900e417747c427ffeb459c61f", level7},
		{"28fd888c", "077bb6a5e161d511e4c0ee90833ccdcf", level8},
		{"28fd888c/b", "5b5f52be32bd54ac6a6238086f8c2832", level8},
		{"17c3baa8", "b34b26e9fdc3ff50dae46585c2167efa", level9},
		{"17c3baa8/b", "8c45b8e6dd779076c6882089abe09114", level9},
	} {
		k := New(tt.node, filepath.Join("../../../testdata/raft", tt.dir, File), "another boot", slog.New(slog.DiscardHandler))
		got := map[uint16]ipam.PortPin{}
		for _, f := range k.state.Directory.Ports {
			got[f.Port] = f.PortPin
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: pins by port (-want +got):\n%s", tt.dir, diff)
		}
	}
}

// upgrade restarts the nodes with the files that an earlier release would have left. That release led the port to its
// present container without a pin, and the listener took the container believed for the present one. If believed is "",
// the files have no histories, as below level 7.
func (b *pinBed) upgrade(believed string) {
	type oldDirectory struct {
		Directory
		Histories []history `json:"histories,omitempty"`
	}
	b.cluster.Ports[0].PortPin = ipam.PortPin{}
	for node, state := range b.states {
		old := oldDirectory{Directory: state.Directory}
		old.Ports, old.Stored = slices.Clone(b.cluster.Ports), nil
		present := b.routes[node].Container.Host
		if node == "server" && believed != "" {
			present = b.hosts[b.find(believed)]
		}
		if believed != "" {
			target := old.TargetOf(present)
			target.Namespace = ""
			old.Histories = []history{{Present: target, Container: keyOf(present)}}
		}
		data, err := json.Marshal(struct {
			saved
			Directory oldDirectory `json:"directory"`
		}{state, old})
		if err != nil {
			b.t.Fatal(err)
		}
		b.start(node, data)
	}
	b.round()
}

// finishUpgrade gives the cluster a leader, and checks that the listener then replicates the pin once.
func (b *pinBed) finishUpgrade() {
	b.t.Helper()
	if first, second := b.replicate(), b.replicate(); first != 1 || second != 0 {
		b.t.Errorf("the listener proposes %d pins, and then %d more", first, second)
	}
	b.states = map[ipam.NodeID]saved{} // No node needs its file any longer.
	b.round()
}

func TestUpgradeKeepsTheTarget(t *testing.T) {
	t.Parallel()
	for _, believed := range []string{"home/blue", "home/green", ""} {
		b := newPinBed(t)
		b.play("+home/blue, +home/green, +attic/blue, !home/blue", true)
		b.upgrade(believed)
		b.play(">home/blue, -home/blue, >, +home/blue, >home/blue", false)
		b.finishUpgrade()
		b.play(">home/blue, -home/blue, >", true)
	}
}

func TestUpgradeKeepsHiddenVisitors(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]bool{"home/a vpn": true, "server/a vpn": true, "home/a external": true, "home/a": false} {
		b := newPinBed(t)
		b.play("+"+target, true)
		name := nameOf(b.hosts[0])
		b.play("!"+name+", masquerade", true)
		b.upgrade(name)
		b.play(">"+name+", -"+name, false)
		b.finishUpgrade()
		b.play("+"+target+", >"+name, true)
		if got := b.cluster.Ports[0].Masquerade; got != want {
			t.Errorf("%s: masquerade is %t, want %t", target, got, want)
		}
	}
}

// An exact restore of a backup without a pin closes the port. No node brings back the pin that the restore has removed.
func TestExactRestoreRemovesPin(t *testing.T) {
	t.Parallel()
	for _, isUpgraded := range []bool{true, false} {
		b := newPinBed(t)
		b.play("+home/blue, !home/blue", true)
		b.upgrade("home/blue")
		if isUpgraded {
			b.finishUpgrade()
		} else {
			b.cluster.Ports[0].Pin = ipam.NameOwner{Node: "home", Project: "blue", Service: "web"}
		}
		b.play("heal, >home/blue", isUpgraded)
		b.cluster.Ports[0].PortPin = ipam.PortPin{}
		b.play("heal, >", true)
		if pin := b.cluster.Ports[0].Pin; pin.Node != "" {
			t.Errorf("the listener has pinned the port to %s again", pin)
		}
	}
}

// A backup of level 8 gives a new listener a pin without a namespace, and no file.
func TestRestoredLegacyPinIsCompleted(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.cluster.Ports[0].Pin = ipam.NameOwner{Node: "home", Name: "web", External: true}
	b.play("+home/a plain, >, +home/nas external, >home/nas", false)
	b.replicate()
	if f := b.cluster.Ports[0]; f.Pin.Namespace != external.Namespace || !f.Masquerade {
		t.Errorf("the replicated pin is %+v", f.PortPin)
	}
}
