package membership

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
	"testing/synctest"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/ipam"
)

// withClient returns a running node of level 3 that lets a laptop in.
func withClient(t *testing.T) *Member {
	t.Helper()
	p := withClientAtLevel2(t)
	p.mustPropose(t, ipam.SetNetwork{Name: ipam.DefaultNetwork, AllowFrom: ipam.AllowPrivate})
	return p
}

func withClientAtLevel2(t *testing.T) *Member {
	t.Helper()
	p, _ := lone(t).runStore(t)
	h, _, err := p.AwaitSubnet(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p.mustPropose(t, ipam.AddClient{Fence: h.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.9"), Client: ipam.Client{Name: "laptop", Key: [32]byte{1}}})
	return p
}

// copyState returns a copy of the node's state with the commands applied to it.
func (p *Member) copyState(t *testing.T, commands ...ipam.Command) *ipam.State {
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
func TestReportsHoldings(t *testing.T) { simulate(t, testReportsHoldings) }

func testReportsHoldings(t *testing.T) {
	p := withClient(t)
	later := ipam.NodeID(strings.Repeat("b", 32))
	late := ipam.CreateNetwork{Name: "late", Prefix: netip.MustParsePrefix("172.30.0.0/24"), SubnetBits: 27, Namespaces: "default"}
	own, _ := p.Remembered()
	phone := ipam.AddClient{Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.10"), Client: ipam.Client{Name: "phone", Key: [32]byte{2}}}
	p.saveHoldings(p.copyState(t, late, phone, ipam.RemoveClient{Node: p.id.ID, Name: "laptop"}, ipam.RegisterNode{Node: later, Name: "beta", Mode: ipam.ModeBridge}))
	p.holdings = holdings{} // as after a restart
	obstacle := netip.MustParsePrefix("172.30.0.0/16")
	p.mustPropose(t, ipam.RaiseGeneration{Generation: 2}, ipam.ReserveAddress{Network: ipam.DefaultNetwork, Prefix: obstacle, Reason: "lab"})

	p.report(t.Context())
	if got := p.ReclaimProgress(); len(got.Waiting) != 1 || len(got.Refused) != 1 || !strings.Contains(got.Refused[0], "network late") {
		t.Errorf("with a reservation in the way: %+v", got)
	}
	p.mustPropose(t, ipam.UnreserveAddress{Network: ipam.DefaultNetwork, Prefix: obstacle})
	p.report(t.Context())
	if got := p.ReclaimProgress(); len(got.Waiting)+len(got.Refused) > 0 || !slices.Equal(got.Unknown, []string{"beta"}) || got.Complete() {
		t.Errorf("without it: %+v", got)
	}
	p.Store.View(func(s *ipam.State) {
		_, holds := s.SubnetIn("late", p.id.ID)
		if _, _, client := s.Client("laptop"); client || !holds {
			t.Errorf("the removed client exists: %t; the node has a subnet of late: %t", client, holds)
		}
	})
	for _, pending := range []bool{true, false, true} { // the last one is a late repetition
		claim := peerapi.Claim{Name: "beta", Mode: ipam.ModeBridge, Version: string(p.member().Version), Pending: pending}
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
	p.mustPropose(t, ipam.EndReclaim{})
	if lost := p.lostClients(); !slices.Equal(lost, []string{"phone"}) {
		t.Errorf("lost clients: %v", lost)
	}
	p.report(t.Context())
	if _, err := os.Stat(filepath.Join(p.opts.Config.DataDir, holdingsFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the reclaim: %v", err)
	}
}

// TestSuccessorClaims: a node that took a member's place after the backup takes it again.
func TestSuccessorClaims(t *testing.T) { simulate(t, testSuccessorClaims) }

func testSuccessorClaims(t *testing.T) {
	p := withClient(t)
	former, next := ipam.NodeID(strings.Repeat("b", 32)), ipam.NodeID(strings.Repeat("c", 32))
	p.mustPropose(t, ipam.RegisterNode{Node: former, Name: "beta", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: former, Network: ipam.DefaultNetwork},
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
func TestRestoreOptions(t *testing.T) { simulate(t, testRestoreOptions) }

func testRestoreOptions(t *testing.T) {
	p := withClient(t)
	p.mustPropose(t, ipam.Set{Key: ipam.SettingName + "db", Value: "192.0.2.7"})
	var file bytes.Buffer
	if _, err := admin(p).SaveSnapshot(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	p.mustPropose(t, ipam.Set{Key: ipam.SettingName + "db", Value: "192.0.2.8"})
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
		got, err := admin(p).RestoreSnapshotWith(t.Context(), bytes.NewReader(file.Bytes()), tt.RestoreOptions)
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

// TestReplaceNamesClients: a machine that takes its own place keeps its clients and host names,
// also beside an older member; another is told which clients it has cut off.
func TestReplaceNamesClients(t *testing.T) {
	t.Parallel()
	for _, version := range []ipam.Version{ipam.VersionOf("new"), "old (level 2)"} {
		synctest.Test(t, func(t *testing.T) { testReplaceNamesClients(t, version) })
	}
}

func testReplaceNamesClients(t *testing.T, otherMember ipam.Version) {
	p := withClientAtLevel2(t)
	own, _ := p.Remembered()
	web := ipam.BindLease{
		Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.2"), Hostname: "web",
		Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "x", Interface: "eth0"},
	}
	p.mustPropose(t, web, ipam.RegisterNode{Node: ipam.NodeID(strings.Repeat("d", 32)), Name: "d", Mode: ipam.ModeBridge, Version: otherMember})
	gone := ipam.Node{ID: p.id.ID}
	for i, resume := range []bool{true, false} {
		id := ipam.NodeID(strings.Repeat("bc"[i:i+1], 32))
		token := ipam.CreateToken{ID: string(id[:16]), SecretHash: [32]byte{1}, Role: ipam.RoleServer, Expires: 2, Now: 1}
		p.mustPropose(t, token)
		j := joining{gone: gone, command: ipam.JoinNode{
			RegisterNode: ipam.RegisterNode{Node: id, Name: "a", Mode: ipam.ModeBridge, Version: ipam.VersionOf("new")},
			TokenID:      token.ID, SecretHash: token.SecretHash, KeyHash: [32]byte{2}, Now: 1, Network: ipam.DefaultNetwork, Replace: "a",
		}}
		former, want := gone.ID, ""
		if !resume {
			former, want = "", "laptop"
		}
		results, err := p.proposeJoin(t.Context(), &j, former)
		if err != nil || results[0].Err != nil || strings.Join(j.cutOff, " ") != want {
			t.Errorf("resume %t: %v, %v; cut off: %v", resume, results, err, j.cutOff)
		}
		p.Store.View(func(s *ipam.State) {
			if l, _ := s.Lease(web.Addr); (l.Hostname == "web") != resume {
				t.Errorf("resume %t beside version %s: %+v", resume, otherMember, l)
			}
		})
		gone.ID = id
	}
}
