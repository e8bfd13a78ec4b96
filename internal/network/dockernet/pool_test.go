package dockernet

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/firewall"
)

func TestFirewallDecidesAboutNewNetwork(t *testing.T) {
	t.Parallel()
	deny := func(source string) string { return "-A DOCKER-USER -s " + source + " -d 192.168.1.0/24 -j DROP\n" }
	const connected = "keep: the firewall rule "
	for _, tt := range []struct {
		name, rules string
		change      func(*situation)
		want        string
	}{
		{"no rule", "", nil, "managed"},
		{"Docker's range", deny("172.16.0.0/12"), nil, connected},
		{"an allow rule", "-A INPUT -s 172.16.0.0/12 -j ACCEPT\n", nil, connected},
		{"both ranges", deny("172.16.0.0/12") + deny("10.0.0.0/8"), nil, "managed"},
		{"only the LAN", "-A INPUT -s 192.168.1.0/24 -j ACCEPT\n", nil, "managed"},
		{"the project's former subnet", deny("172.25.0.0/16"), nil, connected},
		{"another network's subnet", deny("172.25.0.0/16"), func(s *situation) {
			other := defaultNetwork("other")
			other.IPAM.Config = []pool{{Subnet: "172.25.0.0/16"}}
			s.networks["other"] = other
		}, "managed"},
		{"a VPN in Docker's range", deny("172.25.1.0/24"), func(s *situation) { s.routes = []netip.Prefix{netip.MustParsePrefix("172.25.1.0/24")} }, "managed"},
		{"the user's pool", deny("10.200.3.0/24"), func(s *situation) { s.info.DefaultAddressPools = []addressPool{{"10.200.0.0/16", 24}} }, connected},
		{"an external network", deny("172.16.0.0/12"), (*situation).external, `plain of project "": the firewall rule `},
		{"a pruned managed network", deny("172.16.0.0/12"), func(s *situation) { s.saved.DockerNetworkSpec = s.spec }, "managed"},
		{"an unreadable firewall", "", func(s *situation) { s.firewallErr = errors.New("timeout") }, "keep: the agent cannot read the host's firewall"},
		{"no nft", "", func(s *situation) { s.firewallErr = fmt.Errorf("nft: %w", exec.ErrNotFound) }, "managed"},
	} {
		s := newSituation(t)
		s.absent()
		s.firewall = firewall.ParseIptables("iptables-nft", "*filter\n:INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n"+tt.rules+"COMMIT\n")
		if tt.change != nil {
			tt.change(s)
		}
		if got := s.decide().summary(); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s:\n got %s\nwant %s…", tt.name, got, tt.want)
		}
	}
}
