package trace

import (
	"os"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// TestDockerMasquerade checks the source address of a connected container's packets to the outside. Docker's nftables
// backend masquerades them, and after a flush only a restart of Docker helps.
func TestDockerMasquerade(t *testing.T) {
	t.Parallel()
	listing, err := os.ReadFile("../../linux/firewall/testdata/docker29-nftables.json")
	if err != nil {
		t.Fatal(err)
	}
	source := func(rules firewall.Ruleset) api.TraceHop {
		f := healthy("a")
		f.Lease, f.ConnectedAddress, f.BridgeName = f.Local.Address, addr("172.18.0.2"), "br-shop"
		f.Local.Address, f.Remote = f.ConnectedAddress, api.TraceEnd{Kind: api.TraceOutside, Address: addr("198.51.100.7")}
		f.Host.Filters, onHost(f).Dev("stellar0").Name = rules, f.BridgeName
		for _, h := range Side(f).Leave {
			if h.What == whatSource {
				return h
			}
		}
		t.Fatal("no hop evaluates the source address")
		return api.TraceHop{}
	}
	intact, err := firewall.ParseNFT(listing, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if h := source(intact); h.State != api.TraceOK {
		t.Errorf("with Docker's rules: %+v", h)
	}
	if h := source(firewall.Ruleset{}); h.Code != cause.DockerRules || h.Mend != "systemctl restart docker && iptables -P FORWARD DROP" || h.Caveat.Effect == "" {
		t.Errorf("after a flush: %+v", h)
	}
}
