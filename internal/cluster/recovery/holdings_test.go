package recovery

import (
	"bytes"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// withClient returns a running node of level 3 that lets a laptop in.
func withClient(t *testing.T) testMember {
	t.Helper()
	p, _ := runStore(t, loneNode(t))
	h, _, err := p.AwaitSubnet(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lone.Propose(t, p.Store, ipam.AddClient{Fence: h.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.9"), Client: ipam.Client{Name: "laptop", Key: [32]byte{1}}})
	lone.Propose(t, p.Store, ipam.SetNetwork{Name: ipam.DefaultNetwork, AllowFrom: ipam.AllowPrivate})
	return p
}

// copyState returns a copy of the node's state with the commands applied to it.
func (p testMember) copyState(t *testing.T, commands ...ipam.Command) *ipam.State {
	t.Helper()
	var file bytes.Buffer
	var err error
	p.Store.View(func(s *ipam.State) { _, err = s.Snapshot().WriteTo(&file) })
	if err != nil {
		t.Fatal(err)
	}
	s, err := ipam.Restore(&file)
	if err != nil {
		t.Fatal(err)
	}
	data, err := ipam.Envelope{Commands: commands}.Encode()
	if err == nil {
		_, err = s.Apply(s.Index()+1, data)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestReportsHoldings: a node counts as having claimed only when its networks and revocations
// are back, and the reclaim is not complete while a member that it knew is missing.
func TestReportsHoldings(t *testing.T) { lone.Simulate(t, testReportsHoldings) }

func testReportsHoldings(t *testing.T) {
	p := withClient(t)
	later := ipam.NodeID(strings.Repeat("b", 32))
	late := ipam.CreateNetwork{Name: "late", Prefix: netip.MustParsePrefix("172.30.0.0/24"), SubnetBits: 27, Namespaces: "default"}
	own, _ := p.Remembered()
	phone := ipam.AddClient{Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.10"), Client: ipam.Client{Name: "phone", Key: [32]byte{2}}}
	p.local.SaveHoldings(p.copyState(t, late, phone, ipam.RemoveClient{Node: p.Identity().ID, Name: "laptop"}, ipam.RegisterNode{Node: later, Name: "beta", Mode: ipam.ModeBridge}))
	*p.holdings = holdings{self: p.Self} // as after a restart
	obstacle := netip.MustParsePrefix("172.30.0.0/16")
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 2}, ipam.ReserveAddress{Network: ipam.DefaultNetwork, Prefix: obstacle, Reason: "lab"})

	p.report(t.Context())
	if got := p.ReclaimProgress(); len(got.Waiting) != 1 || len(got.Refused) != 1 || !strings.Contains(got.Refused[0], "network late") {
		t.Errorf("with a reservation in the way: %+v", got)
	}
	lone.Propose(t, p.Store, ipam.UnreserveAddress{Network: ipam.DefaultNetwork, Prefix: obstacle})
	p.report(t.Context())
	if got := p.ReclaimProgress(); len(got.Waiting)+len(got.Refused) > 0 || !slices.Equal(got.Unknown, []string{"beta"}) || got.Complete() {
		t.Errorf("without it: %+v", got)
	}
	p.Store.View(func(s *ipam.State) {
		_, holds := s.SubnetIn("late", p.Identity().ID)
		if _, _, client := s.Client("laptop"); client || !holds {
			t.Errorf("the removed client exists: %t; the node has a subnet of late: %t", client, holds)
		}
	})
	for _, pending := range []bool{true, false, true} { // the last one is a late repetition
		claim := peerapi.Claim{Name: "beta", Mode: ipam.ModeBridge, Version: string(p.Registration().Version), Pending: pending}
		if p.ReclaimProgress().Complete() && !pending {
			t.Error("complete before beta is done")
		}
		if _, err := p.Claim(t.Context(), peerapi.Caller{Node: later, Name: "beta", Role: api.RoleNode}, claim); err != nil {
			t.Fatal(err)
		}
	}
	if got := p.ReclaimProgress(); !got.Complete() {
		t.Errorf("at the end: %+v", got)
	}
	lone.Propose(t, p.Store, ipam.EndReclaim{})
	if lost := p.lostClients(); !slices.Equal(lost, []string{"phone"}) {
		t.Errorf("lost clients: %v", lost)
	}
	p.report(t.Context())
	if _, err := os.Stat(filepath.Join(p.Config().DataDir, holdingsFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the reclaim: %v", err)
	}
}

// TestSuccessorClaims: a node that took a member's place after the backup takes it again.
func TestSuccessorClaims(t *testing.T) { lone.Simulate(t, testSuccessorClaims) }

func testSuccessorClaims(t *testing.T) {
	p := withClient(t)
	former, next := ipam.NodeID(strings.Repeat("b", 32)), ipam.NodeID(strings.Repeat("c", 32))
	lone.Propose(t, p.Store, ipam.RegisterNode{Node: former, Name: "beta", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: former, Network: ipam.DefaultNetwork},
		ipam.RaiseGeneration{Generation: 2})
	_, err := p.Claim(t.Context(), peerapi.Caller{Node: next, Name: "beta", Role: api.RoleNode}, peerapi.Claim{
		Name: "beta", Mode: ipam.ModeBridge, Subnet: netip.MustParsePrefix("172.16.4.0/22"), Epoch: ipam.Epoch{Generation: 1, Counter: 2},
	})
	p.Store.View(func(s *ipam.State) {
		if _, holds := s.SubnetIn(ipam.DefaultNetwork, next); err != nil || !holds {
			t.Errorf("%v; it holds the subnet: %t", err, holds)
		}
	})
}

// TestRestoreOptions: a dry run lists what the restore then does, and changes nothing.
func TestRestoreOptions(t *testing.T) { lone.Simulate(t, testRestoreOptions) }

func testRestoreOptions(t *testing.T) {
	p := withClient(t)
	lone.Propose(t, p.Store, ipam.Set{Key: ipam.SettingName + "db", Value: "192.0.2.7"})
	var file bytes.Buffer
	if _, err := admin(p).SaveSnapshot(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	lone.Propose(t, p.Store, ipam.Set{Key: ipam.SettingName + "db", Value: "192.0.2.8"})
	for _, tt := range []struct {
		api.RestoreOptions
		listed, stored string
		generation     uint64
	}{
		{api.RestoreOptions{DryRun: true}, "192.0.2.8", "192.0.2.8", 1},
		{api.RestoreOptions{DryRun: true, Exact: true}, "192.0.2.7", "192.0.2.8", 1},
		{api.RestoreOptions{}, "192.0.2.8", "192.0.2.8", 2},
		{api.RestoreOptions{Exact: true}, "192.0.2.7", "192.0.2.7", 3},
	} {
		got, err := admin(p).RestoreSnapshot(t.Context(), bytes.NewReader(file.Bytes()), tt.RestoreOptions)
		want := []api.RestoreDifference{{Kind: "record", Name: "db", Snapshot: "192.0.2.7", Before: "192.0.2.8", After: tt.listed}}
		if err != nil || !slices.Equal(got.Differences, want) || (got.Backup == "") != tt.DryRun {
			t.Errorf("%+v: %+v, %v", tt.RestoreOptions, got, err)
		}
		p.Store.View(func(s *ipam.State) {
			if generation, _ := s.Generation(); generation != tt.generation || s.Setting(ipam.SettingName+"db") != tt.stored {
				t.Errorf("%+v: generation %d has %s", tt.RestoreOptions, generation, s.Setting(ipam.SettingName+"db"))
			}
		})
	}
}
