package noderules

import (
	"fmt"
	"regexp"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/nftsave"
)

// TestInspectMissingParts checks that a missing table counts as missing, and so do rules with other comments.
func TestInspectMissingParts(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	w := startWriter(t, ns, member())
	missing := func() string {
		found, err := Inspect(w.keeper, Expected{HasIPv6: true})
		if err != nil {
			t.Fatal(err)
		}
		ingress, err := InspectIngress(w.keeper)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(append(found.Missing, ingress...))
	}
	saved := nftsave.Save(t, ns)
	ns.Run(t, "nft", "delete table arp stellar")
	if got, want := missing(), "[table arp stellar]"; got != want {
		t.Errorf("missing are %s, want %s", got, want)
	}
	foreign := regexp.MustCompile(`comment ".*"`).ReplaceAllString(saved, `comment "of another program"`)
	if err := nftsave.Load(ns, "flush ruleset\n"+foreign); err != nil {
		t.Fatal(err)
	}
	if missing() == "[]" {
		t.Error("with foreign rules, nothing is missing")
	}
}
