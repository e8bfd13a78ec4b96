package joining

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestAdmittedMode: as a joiner asks, or as the plan implies; who has a mode keeps it.
func TestAdmittedMode(t *testing.T) { lone.Simulate(t, testAdmittedMode) }

func testAdmittedMode(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	other := ipam.NodeID(strings.Repeat("7", 32))
	for _, tt := range []struct {
		name string
		r    peerapi.JoinRequest
		want ipam.Mode
	}{
		{"asked", peerapi.JoinRequest{Node: other, Mode: ipam.ModeRouted}, ipam.ModeRouted},
		{"implied", peerapi.JoinRequest{Node: other, Mode: ipam.ModeRouted, ModeImplied: true}, ipam.ModeBridge},
		{"a member", peerapi.JoinRequest{Node: n.Identity().ID, Mode: ipam.ModeRouted}, ipam.ModeBridge},
	} {
		if m, err := p.modeOf(tt.r); m != tt.want || err != nil {
			t.Errorf("%s: %s, %v", tt.name, m, err)
		}
	}
}

// TestJoinWithAWrongClock: more than ten minutes off is refused, either way, and the
// token is as good as before. The same holds for a program below membership.OldestLevel.
func TestJoinWithAWrongClock(t *testing.T) { lone.Simulate(t, testJoinWithAWrongClock) }

func testJoinWithAWrongClock(t *testing.T) {
	const cluster = "0123456789abcdef0123456789abcdef"
	n := loneNode(t)
	if err := n.CreateCA(cluster); err != nil {
		t.Fatal(err)
	}
	p, _ := runStore(t, n)
	withHolder(t, p)
	var err error
	if p.TLS, err = n.OpenTLS(); err != nil {
		t.Fatal(err)
	}
	made, err := Admin{Ready: func() (*membership.Member, error) { return p.Member, nil }}.CreateToken(t.Context(), api.TokenSpec{Role: api.RoleServer, TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	token, err := pki.ParseToken(made.Secret.Reveal())
	if err != nil {
		t.Fatal(err)
	}
	joiner, err := pki.Open(filepath.Join(t.TempDir(), "tls"), pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	id := pki.Identity{Cluster: cluster, Node: "00000000000000000000000000000001", Name: "b", Role: pki.RoleServer, Raft: true}
	csr, err := joiner.Request(id)
	if err != nil {
		t.Fatal(err)
	}
	version, router := ipam.VersionOf("new"), false
	join := func(off time.Duration) error {
		_, err := p.Join(t.Context(), peerapi.JoinRequest{
			TokenID: token.ID, Secret: [16]byte(token.Secret.Bytes()), CSR: csr, Node: id.Node, Name: id.Name,
			Address: "192.0.2.2:9640", Mode: ipam.ModeBridge, Time: time.Now().Add(off), Version: string(version), Router: router,
		})
		return err
	}
	for _, off := range []time.Duration{time.Hour, -time.Hour, 11 * time.Minute, -11 * time.Minute, 24 * time.Hour} {
		if err := join(off); api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), "clock is off by "+off.Abs().String()) {
			t.Errorf("off by %s: %v", off, err)
		}
	}
	for _, router = range []bool{true, false} {
		for _, version = range []ipam.Version{"v1", "v1 (level 8)"} {
			if err := join(0); api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "version v1 of Stellar is too old") {
				t.Errorf("%s, router %t: %v", string(version), router, err)
			}
		}
	}
	version = "v1 (level 9)"
	p.Store.View(func(s *ipam.State) {
		if k, ok := s.Token(token.ID); !ok || k.Used() {
			t.Errorf("token %+v", k)
		}
		if _, ok := s.Node(id.Node); ok {
			t.Error("the node is a member")
		}
	})
	if err := join(9 * time.Minute); err != nil {
		t.Errorf("off by nine minutes: %v", err)
	}
}
