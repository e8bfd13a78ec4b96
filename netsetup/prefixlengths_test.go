package netsetup

import (
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx/nftsave"
)

// TestPrefixLengths: the kernel tells networks of different sizes apart, in both families and after
// the ruleset was saved and loaded. The first two lie at the ends of one block of the third's size.
func TestPrefixLengths(t *testing.T) {
	t.Parallel()
	spec := func(name, prefix, subnet string) NetworkSpec {
		return NetworkSpec{Name: name, Prefix: netip.MustParsePrefix(prefix), Subnet: netip.MustParsePrefix(subnet)}
	}
	b := newBed(t).ensure().switchIPv6(prefixA)
	grown := spec("large", "172.31.250.0/24", "172.31.250.0/26")
	grown.PartOf = netip.MustParsePrefix("172.31.224.0/20")
	b.setNetworks([]NetworkSpec{
		spec("low", "172.31.240.0/24", "172.31.240.0/26"), spec("high", "172.31.255.0/24", "172.31.255.192/26"),
		spec("large", "172.31.224.0/20", "172.31.224.0/21"), spec("other", "172.31.192.0/20", "172.31.207.0/24"), grown, prod,
	})
	networks := map[*container]string{}
	for name, addrs := range map[string][]string{
		"low": {"172.31.240.1", "172.31.240.2"}, "high": {"172.31.255.254"}, "large": {"172.31.224.1", "172.31.231.254", "172.31.250.1"},
		"other": {"172.31.207.1"}, "prod": {"10.99.0.1", "10.99.0.254"}, "default": {"172.16.0.2"},
	} {
		for _, addr := range addrs {
			c := b.attach(addr)
			networks[c] = name
			serveFamily(t, c.in, "4", name, ":80")
			serveFamily(t, c.in, "6", name, ":80")
		}
	}
	if err := nftsave.RoundTrip(t, b.host); err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	for from := range networks {
		for to := range networks {
			for network, addr := range map[string]netip.Addr{"udp4": to.spec.Addr, "udp6": prefixA.Addr(to.spec.Addr)} {
				calls.Go(func() {
					open, try := networks[from] == networks[to], callClosed
					if open {
						try = call
					}
					if _, err := try(from.in, network, "", netip.AddrPortFrom(addr, 80).String()); (err == nil) != open {
						t.Errorf("%s (%s) calls %s (%s): %v", from.spec.Addr, networks[from], addr, networks[to], err)
					}
				})
			}
		}
	}
	calls.Wait()
}

// TestLookRulesByLength: a rule that only some nodes need is missed where it is needed.
func TestLookRulesByLength(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	b.setNetworks([]NetworkSpec{staging})
	b.attach("172.31.240.1")
	if err := b.n.BlockPlainTo([]netip.Prefix{netip.MustParsePrefix("172.16.4.0/22")}); err != nil {
		t.Fatal(err)
	}
	for i, rule := range [][2]string{{layout.Forward, "drop packets that would bypass the tunnel"}, {layout.Isolation, "inside a network of size /20"}} {
		chain, comment := rule[0], rule[1]
		listed := b.host.Run(t, "nft", "-a", "list", "chain", "ip", layout.Table, chain)
		handle := regexp.MustCompile(comment + `" # (handle \d+)`).FindStringSubmatch(listed)
		if handle == nil {
			t.Fatalf("no rule %q in\n%s", comment, listed)
		}
		b.host.Run(t, "nft", "delete", "rule", "ip", layout.Table, chain, handle[1])
		if missing := b.lookGuard().Missing; len(missing) != i+1 || !strings.Contains(strings.Join(missing, ""), comment) {
			t.Errorf("without rule %q, missing are %q", comment, missing)
		}
	}
}
