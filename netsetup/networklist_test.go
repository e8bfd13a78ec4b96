package netsetup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
)

var oneNetwork = Config{Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.0.0/22")}

func TestNewNetworkList(t *testing.T) {
	t.Parallel()
	spec := func(prefix, subnet string) NetworkSpec {
		w := NetworkSpec{Name: prefix, Prefix: netip.MustParsePrefix(prefix)}
		if subnet != "" {
			w.Subnet = netip.MustParsePrefix(subnet)
		}
		return w
	}
	for _, tt := range []struct {
		name string
		in   []NetworkSpec
		good bool
	}{
		{"none", nil, true},
		{"inside and elsewhere", []NetworkSpec{spec("172.31.0.0/24", "172.31.0.0/26"), spec("10.0.0.0/8", ""), spec("172.31.1.0/24", "")}, true},
		{"no prefix", []NetworkSpec{{Name: "x"}}, false},
		{"not masked", []NetworkSpec{spec("172.31.0.1/24", "")}, false},
		{"IPv6", []NetworkSpec{spec("fd00::/64", "")}, false},
		{"twice", []NetworkSpec{spec("172.31.0.0/24", ""), spec("172.31.0.0/24", "")}, false},
		{"overlap", []NetworkSpec{spec("172.31.0.0/24", ""), spec("172.31.0.128/25", "")}, false},
		{"all of the cluster's", []NetworkSpec{spec("172.16.0.0/12", "")}, false},
		{"more than the cluster's", []NetworkSpec{spec("172.0.0.0/8", "")}, false},
		{"the first network's subnet", []NetworkSpec{spec("172.16.3.0/24", "")}, false},
		{"the gateway", []NetworkSpec{spec("169.254.0.0/16", "")}, false},
		{"a subnet of another", []NetworkSpec{spec("172.31.0.0/24", "172.31.1.0/26")}, false},
		{"a subnet that is too small", []NetworkSpec{spec("172.31.0.0/24", "172.31.0.0/31")}, false},
	} {
		_, err := newNetworkList(oneNetwork, tt.in, nil)
		if tt.good != (err == nil) || err != nil && !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// TestParseNetworkList: whatever is told, the elements say all of it but the names, and no two
// ranges of a set overlap.
func TestParseNetworkList(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		var all []NetworkSpec
		prefixes := []netip.Prefix{oneNetwork.Network, netip.MustParsePrefix("192.168.0.0/16")}
		for i := range r.IntN(20) {
			w := NetworkSpec{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(172 - i%2*162), 31, byte(i), 0}), 24), Internal: r.IntN(2) == 0}
			if r.IntN(3) > 0 {
				w.Subnet = netip.PrefixFrom(w.Prefix.Addr(), 24+r.IntN(6))
			}
			all, prefixes = append(all, w), append(prefixes, w.Prefix)
		}
		var grants []Grant
		for range r.IntN(60) {
			grants = append(grants, Grant{
				prefixes[r.IntN(len(prefixes))], prefixes[r.IntN(len(prefixes))],
				[]uint8{0, unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_ICMP}[r.IntN(4)], uint16(r.IntN(3)),
			})
		}
		told, err := newNetworkList(oneNetwork, all, grants)
		if err != nil {
			t.Fatal(err)
		}
		elements := elementsOf(told)
		for set, keys := range elements {
			for a := range keys {
				for b := range keys {
					if a != b && overlap(a, b) {
						t.Fatalf("%s: %x and %x overlap", set, a, b)
					}
				}
			}
		}
		recalled, err := parseNetworkList(oneNetwork, elements)
		if err != nil || !recalled.equal(told) {
			t.Fatalf("recalled %v: %s", err, cmp.Diff(fmt.Sprint(told), fmt.Sprint(recalled)))
		}
	}
}

// elementsOf returns the elements of the ruleset for these networks.
func elementsOf(r *networkList) rules.Elements {
	_, elements := noderules.Build(noderules.Node{Host: noderules.Host{Range: oneNetwork.Network, Subnet: oneNetwork.Subnet}, Networks: r.describe()})
	return elements
}

func parseNetworkList(c Config, elements rules.Elements) (*networkList, error) {
	return networkListOf(c, noderules.ParseNetworks(c.Network, elements))
}

// overlap compares two keys of a set of ranges, whose fields have four bytes each.
func overlap(a, b string) bool {
	firstA, lastA := rules.SplitRange(a)
	firstB, lastB := rules.SplitRange(b)
	for i := 0; i < len(firstA); i += 4 {
		if lastA[i:i+4] < firstB[i:i+4] || lastB[i:i+4] < firstA[i:i+4] {
			return false
		}
	}
	return true
}

func TestJudge(t *testing.T) {
	t.Parallel()
	first, closed := NetworkSpec{Name: "default", Prefix: oneNetwork.Network}, prod
	closed.Internal = true
	grants := []Grant{{From: first.Prefix, To: staging.Prefix, Protocol: unix.IPPROTO_TCP, Port: 5432}}
	for _, tt := range []struct {
		from, to string
		port     uint16
		open     bool
		want     string
	}{
		{"172.16.0.2", "172.16.4.2", 1, true, "traffic within one network is not filtered"},
		{"172.31.240.1", "172.31.255.1", 1, true, "traffic within one network is not filtered"},
		{"172.16.0.2", "172.31.240.1", 5432, true, "network default may open tcp/5432 to network staging"},
		{"172.16.0.2", "172.31.240.1", 5433, false, "networks default and staging are isolated, and no grant allows this"},
		{"172.31.240.1", "172.16.0.2", 5432, false, "networks staging and default are isolated, and no grant allows this"},
		{"172.31.240.1", "192.0.2.1", 80, true, "only internal networks block egress"},
		{"10.99.0.1", "192.0.2.1", 80, false, "network prod is internal: traffic cannot leave the cluster"},
		{"192.0.2.1", "10.99.0.1", 80, true, "only internal networks block egress"},
	} {
		v, err := Judge(first, []NetworkSpec{staging, closed}, grants, netip.MustParseAddr(tt.from), netip.MustParseAddr(tt.to), unix.IPPROTO_TCP, tt.port)
		if err != nil || v.Open() != tt.open || v.String() != tt.want {
			t.Errorf("%s to %s: %v, %q, %v", tt.from, tt.to, v.Open(), v, err)
		}
	}
}
