package check

import (
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
)

func TestDockerRules(t *testing.T) {
	t.Parallel()
	listing, err := os.ReadFile("../../linux/firewall/testdata/docker28.txt")
	if err != nil {
		t.Fatal(err)
	}
	const all, gone = `(?s).*`, "docker-rules a"
	for _, tt := range []struct {
		name, remove string
		change       func(*Facts)
		want, says   string
	}{
		{"intact", `^$`, func(*Facts) {}, "", ""},
		{"flushed", all, func(*Facts) {}, gone, "firewall rules are missing for the network shop"},
		{"the table nat is flushed", `-A POSTROUTING .*`, func(*Facts) {}, gone, "NAT rules are missing for the network shop"},
		{"flushed, and the policy drops", all, func(f *Facts) {
			f.Docker.Senders = []Source{{Addr: netip.MustParseAddr("172.18.0.2"), HostIfname: "br-shop", Internal: true}}
			iptablesRules("*filter\n:FORWARD DROP [0:0]\n-A FORWARD -i stellar0 -j ACCEPT\n-A FORWARD -o stellar0 -j ACCEPT\nCOMMIT\n")(f)
		}, gone, ""},
		{"Docker writes no rules", all, func(f *Facts) { f.Docker.Bridges = nil }, "", ""},
		{"the rules are unreadable", all, func(f *Facts) { f.FiltersRead = false }, "", ""},
		{"the network was just removed", all, func(f *Facts) { f.Links = f.Links[:len(f.Links)-1] }, "", ""},
	} {
		f := healthy()
		f.Filters, f.Masquerade = firewall.Ruleset{}, false // The sample's own NAT rule matches every packet.
		f.Links = append(f.Links, nlx.Link{LinkAttrs: netlink.LinkAttrs{Index: 9, Name: "br-shop"}, Kind: "bridge"})
		f.Docker.Bridges = []firewall.DockerBridge{{Network: "shop", Name: "br-shop", Masqueraded: netip.MustParsePrefix("172.18.0.0/16")}}
		iptablesRules(regexp.MustCompile(tt.remove).ReplaceAllString(string(listing), ""))(&f)
		tt.change(&f)
		found := evaluate(f)
		if got := strings.Join(codes(found), ", "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			continue
		}
		if tt.want != "" && (!strings.Contains(found[0].Message, tt.says) || !strings.Contains(found[0].Mend, "restart docker")) {
			t.Errorf("%s: %+v", tt.name, found[0])
		}
	}
}
