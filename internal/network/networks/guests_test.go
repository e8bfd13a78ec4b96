package networks

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// connectedKeeper returns a keeper that has connected Docker's network staging. Its dockerd is stopped.
func connectedKeeper(t *testing.T) *dockernet.Keeper {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, dockernet.ConnectionFile), []byte(`{"staging": {"network": "staging"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	return dockernet.New(dockernet.Config{DataDir: dir, Docker: dockerstate.NewAPI(filepath.Join(dir, "docker.sock")), Logger: slog.New(slog.DiscardHandler)})
}

func refusesGuests(specs []netsetup.NetworkSpec) bool {
	return slices.ContainsFunc(specs, func(s netsetup.NetworkSpec) bool { return s.Name == "staging" && s.NoGuests })
}

// TestConnectionClosesToGuests follows an operator's network from its connection to its disconnection.
func TestConnectionClosesToGuests(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t)}
	if err := c.Propose(t.Context(), staging, ipam.SetNetwork{Name: "staging", AllowFrom: ipam.AllowPrivate}); err != nil {
		t.Fatal(err)
	}
	closedHere := func() (closed bool) {
		c.View(func(*ipam.State) { closed = refusesGuests(c.specs) })
		return closed
	}
	closedElsewhere := func() bool {
		var specs []netsetup.NetworkSpec
		c.View(func(s *ipam.State) { specs, _ = PlanOf(s, "another node").specs() })
		return refusesGuests(specs)
	}
	notes := func() (notes []string) {
		c.View(func(s *ipam.State) { notes = OpenToLAN(s, []string{"staging"}) })
		return notes
	}

	dir := t.TempDir()
	_, stop := c.start(dir)
	stop()
	if closedHere() || closedElsewhere() {
		t.Error("a network without Docker refuses guests")
	}

	c.alone, c.docker = true, connectedKeeper(t)
	m, stop := c.start(dir)
	defer stop()
	if !closedHere() || closedElsewhere() {
		t.Errorf("without a leader, the network is closed on this node: %t, and on others: %t", closedHere(), closedElsewhere())
	}

	c.View(func(*ipam.State) { c.alone = false })
	m.DockerUseChanged()
	c.until("the other nodes refuse their guests", closedElsewhere)
	wantNotice(t, "connected", strings.Join(notes(), "\n"), "stellar network set staging --allow-from none")

	if _, err := c.docker.Disconnect(t.Context(), api.DockerDisconnection{}); err != nil {
		t.Fatal(err)
	}
	m.DockerUseChanged()
	c.until("the marker is gone", func() bool { return !closedElsewhere() })
	m.Changed()
	c.until("this node admits its guests", func() bool { return !closedHere() })
	if got := notes(); len(got) > 0 {
		t.Errorf("after the disconnection, the notes are %q", got)
	}
}

// TestClosedDuringReclaim restores a backup that is older than another node's marker.
func TestClosedDuringReclaim(t *testing.T) {
	t.Parallel()
	s := state(t)
	apply(t, s, staging)
	apply(t, s, ipam.SetNetwork{Name: "staging", AllowFrom: ipam.AllowPrivate})
	restored, err := s.ForRestore(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, ipam.SetPlacement{Placement: ipam.Placement{Node: node, Project: markerPrefix + "staging", Uses: "_staging"}})
	if specs, _ := PlanOf(restored, node).keepHeld(restored, PlanOf(s, node), node).specs(); !refusesGuests(specs) {
		t.Error("the restore has opened the network to guests")
	}
}

func TestClosedToGuests(t *testing.T) {
	t.Parallel()
	for allowFrom, want := range map[ipam.AllowFrom]bool{"private": true, "private,203.0.113.0/24": true, "172.17.0.0/16": false, "any": false} {
		if got := (Network{AllowFrom: allowFrom, UsedByDocker: true}).closedToGuests(); got != want {
			t.Errorf("--allow-from %s: closed is %t", allowFrom, got)
		}
		if (Network{AllowFrom: allowFrom}).closedToGuests() {
			t.Errorf("--allow-from %s: a network without Docker is closed", allowFrom)
		}
	}
}

func TestExposureNotice(t *testing.T) {
	t.Parallel()
	staging := ipam.Network{Name: "staging"}
	for name, tt := range map[string]struct {
		network Network
		want    string
	}{
		"new":                   {},
		"closed":                {network: Network{Network: staging, AllowFrom: ipam.AllowNone}},
		"created with --docker": {network: Network{Network: staging, AllowFrom: ipam.AllowPrivate, Docker: true}},
		"created without flags": {Network{Network: staging, AllowFrom: ipam.AllowPrivate, UsedByDocker: true}, "a LAN device"},
		"from an early release": {Network{Network: staging}, "even from other Docker networks"},
	} {
		if got := tt.network.exposureNotice(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: the notice is %q, want %q", name, got, tt.want)
		}
	}
}
