package check

import (
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestClosingANetworkHasCaveat(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Sources = []NetworkSources{{Name: "shop", AllowFrom: ipam.AllowAny}}
	found := Judge(f)
	if len(found) != 1 || found[0].Mend != "stellar network set shop --allow-from none" {
		t.Fatalf("the findings are %+v, want one that closes the network", found)
	}
	if effect := found[0].Caveat.Effect; !strings.Contains(effect, "cuts off") {
		t.Errorf("the caveat %q does not say that the fix cuts off the network's clients", effect)
	}
}
