package noderules

import (
	"fmt"
	"regexp"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/nftsave"
)

// TestInspectEarlierRelease checks that rules with an earlier release's comments do not count as missing, whereas a
// missing table still does.
func TestInspectEarlierRelease(t *testing.T) {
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
	replaceComments := func(comment string) {
		text := regexp.MustCompile(`comment ".*"`).ReplaceAllString(saved, `comment "`+comment+`"`)
		if err := nftsave.Load(ns, "flush ruleset\n"+text); err != nil {
			t.Fatal(err)
		}
	}
	replaceComments("of no release")
	if missing() == "[]" {
		t.Error("with foreign rules, nothing is missing")
	}
	replaceComments(earlierComment)
	if got := missing(); got != "[]" {
		t.Errorf("with an earlier release's rules, missing are %s", got)
	}
	ns.Run(t, "nft", "delete table arp stellar")
	if got, want := missing(), "[table arp stellar]"; got != want {
		t.Errorf("missing are %s, want %s", got, want)
	}
}
