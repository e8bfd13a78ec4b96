package admin

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestExposedSecrets: what a removed server can know is named, and revoked when nobody knows
// what it does; of a dead one nothing is said.
func TestExposedSecrets(t *testing.T) { lone.Simulate(t, testExposedSecrets) }

func testExposedSecrets(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	token := func(id string, expires int64) ipam.CreateToken {
		return ipam.CreateToken{ID: strings.Repeat(id, 16), SecretHash: [32]byte{1}, Role: ipam.RoleNode, Expires: expires, Now: 1}
	}
	m := ipam.Node{Name: "gone", Role: ipam.RoleServer}
	if revoke, warnings := p.exposedSecrets(m, true); len(revoke) != 0 || len(warnings) != 1 || !strings.Contains(warnings[0], "CA") {
		t.Errorf("without tokens: %v, %q", revoke, warnings)
	}
	lone.Propose(t, p.Store, token("a", 1<<40), token("b", 2), token("c", 1<<40), ipam.RevokeToken{ID: strings.Repeat("c", 16)})
	valid := strings.Repeat("a", 16)
	if revoke, warnings := p.exposedSecrets(m, false); len(revoke) != 0 || len(warnings) != 2 || !strings.Contains(warnings[1], valid+":") {
		t.Errorf("in order: %v, %q", revoke, warnings)
	}
	revoke, warnings := p.exposedSecrets(m, true)
	if len(revoke) != 1 || revoke[0] != (ipam.RevokeToken{ID: valid}) || len(warnings) != 2 || !strings.Contains(warnings[1], valid) {
		t.Errorf("by force: %v, %q", revoke, warnings)
	}
}
