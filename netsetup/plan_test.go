package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/ipam"
)

func TestPlanPort(t *testing.T) {
	t.Parallel()
	want := linkState{alias: "a", mac: hostMACFor(netip.MustParseAddr("172.16.0.2")), mtu: 1500, master: 3, settings: []nlx.Setting{{Number: nlx.ConfForwarding, Value: 1}}}
	right := nlx.Link{LinkAttrs: netlink.LinkAttrs{Alias: "a", Group: linkGroup, HardwareAddr: want.mac, MTU: 1500, MasterIndex: 3, Flags: net.FlagUp}}
	right.IPv4[nlx.ConfForwarding] = 1
	tests := []struct {
		name  string
		wrong func(*nlx.Link)
		want  []string
	}{
		{"right", func(*nlx.Link) {}, nil},
		{"down", func(l *nlx.Link) { l.Flags = 0 }, []string{"up"}},
		{"no master", func(l *nlx.Link) { l.MasterIndex = 0 }, []string{"master", "bridge port"}},
		{"other bridge", func(l *nlx.Link) { l.MasterIndex = 9 }, []string{"master", "bridge port"}},
		{"settings", func(l *nlx.Link) { l.IPv4[nlx.ConfForwarding] = 0 }, []string{"settings"}},
		{"mac", func(l *nlx.Link) { l.HardwareAddr = nil }, []string{"mac"}},
		{"all", func(l *nlx.Link) { *l = nlx.Link{} }, []string{"alias", "group", "mac", "mtu", "master", "bridge port", "settings", "up"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			have := right
			tt.wrong(&have)
			var got []string
			for _, f := range planLink(nil, have, want) {
				got = append(got, f.what)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestPlanForward(t *testing.T) {
	t.Parallel()
	accepting := exception(noderules.Iptables{UplinksUnknown: true}.Exception(noderules.Node{Host: noderules.Host{Bridge: "stellar0"}}))
	const chain = "-N STELLAR\n-A STELLAR -i stellar0 -j ACCEPT\n-A STELLAR -o stellar0 -j ACCEPT\n"
	const makeChain = ":STELLAR - [0:0]|-A STELLAR -i stellar0 -j ACCEPT|-A STELLAR -o stellar0 -j ACCEPT|"
	tests := []struct {
		name string
		in   string
		none bool
		want string // lines joined by |; without *filter and COMMIT
	}{
		{"policy accept", "-P FORWARD ACCEPT\n", false, ""},
		{"policy drop", "-P FORWARD DROP\n-A FORWARD -i eth9 -j REJECT\n", false, makeChain + "-A FORWARD " + jump},
		{"done", "-P FORWARD DROP\n" + chain + "-A FORWARD -j X\n-A FORWARD " + jump + "\n", false, ""},
		{"no longer needed", "-P FORWARD ACCEPT\n" + chain + "-A FORWARD " + jump + "\n", false, "-D FORWARD " + jump + "|-F STELLAR|-X STELLAR"},
		{"docker", "-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n-A DOCKER-USER -s 10.0.0.9/32 -j DROP\n-A DOCKER-USER -j RETURN\n",
			false, makeChain + "-I DOCKER-USER 2 " + jump},
		{"docker without return", "-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n", false, makeChain + "-A DOCKER-USER " + jump},
		{"docker done", "-P FORWARD DROP\n-N DOCKER-USER\n" + chain + "-A FORWARD -j DOCKER-USER\n-A DOCKER-USER " + jump + "\n-A DOCKER-USER -j RETURN\n", false, ""},
		{"docker came later", "-P FORWARD DROP\n-N DOCKER-USER\n" + chain + "-A FORWARD -j DOCKER-USER\n-A FORWARD " + jump + "\n-A DOCKER-USER -j RETURN\n",
			false, "-D FORWARD " + jump + "|-I DOCKER-USER 1 " + jump},
		{"behind the return", "-P FORWARD DROP\n-N DOCKER-USER\n" + chain + "-A FORWARD -j DOCKER-USER\n-A DOCKER-USER -j RETURN\n-A DOCKER-USER " + jump + "\n",
			false, "-D DOCKER-USER " + jump + "|-I DOCKER-USER 1 " + jump},
		{"chain of docker not in use", "-P FORWARD DROP\n-N DOCKER-USER\n", false, makeChain + "-A FORWARD " + jump},
		{"twice", "-P FORWARD DROP\n" + chain + "-A FORWARD " + jump + "\n-A FORWARD " + jump + "\n",
			false, "-D FORWARD " + jump + "|-D FORWARD " + jump + "|-A FORWARD " + jump},
		{"our chain emptied", "-P FORWARD DROP\n-N STELLAR\n-A FORWARD " + jump + "\n", false, strings.TrimSuffix(makeChain, "|")},
		{"cleanup", "-P FORWARD DROP\n" + chain + "-A FORWARD " + jump + "\n", true, "-D FORWARD " + jump + "|-F STELLAR|-X STELLAR"},
		{"last named network removed", "-P FORWARD DROP\n-N STELLAR\n-N STELLAR-LOCAL\n-A STELLAR -i stellar0 -j STELLAR-LOCAL\n-A FORWARD " + jump + "\n",
			false, makeChain + "-F STELLAR-LOCAL|-X STELLAR-LOCAL"},
		{"cleanup of both chains", "-P FORWARD DROP\n-N STELLAR-LOCAL\n" + chain, true, "-F STELLAR|-X STELLAR|-F STELLAR-LOCAL|-X STELLAR-LOCAL"},
		{"cleanup of nothing", "-P FORWARD DROP\n-A FORWARD -j X\n", true, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := planForward(parseRuleset(tt.in), accepting, tt.none)
			want := ""
			if tt.want != "" {
				want = "*filter\n" + strings.ReplaceAll(tt.want, "|", "\n") + "\nCOMMIT\n"
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestConfigValidate(t *testing.T) {
	t.Parallel()
	good := Config{Node: testNode, Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.4.0/22")}
	tests := []struct {
		name   string
		change func(*Config)
		ok     bool
	}{
		{"good", func(*Config) {}, true},
		{"no subnet", func(c *Config) { *c = Config{} }, true},
		{"mode", func(c *Config) { c.Mode = 9 }, false},
		{"routed", func(c *Config) { c.Mode, c.Gateway = ipam.ModeRouted, netip.MustParseAddr("10.0.0.1") }, true},
		{"routed, the gateway in the network", func(c *Config) {
			c.Mode, c.Network, c.Subnet = ipam.ModeRouted, netip.MustParsePrefix("169.254.0.0/16"), netip.MustParsePrefix("169.254.4.0/22")
		}, false},
		{"bridge name", func(c *Config) { c.Bridge = "a/b" }, false},
		{"mtu", func(c *Config) { c.MTU = 20 }, false},
		{"node", func(c *Config) { c.Node = "x" }, false},
		{"subnet outside", func(c *Config) { c.Subnet = netip.MustParsePrefix("10.0.0.0/22") }, false},
		{"subnet not masked", func(c *Config) { c.Subnet = netip.MustParsePrefix("172.16.4.1/22") }, false},
		{"gateway outside", func(c *Config) { c.Gateway = netip.MustParseAddr("172.16.8.1") }, false},
		{"ipv6", func(c *Config) {
			c.Network, c.Subnet = netip.MustParsePrefix("fd00::/48"), netip.MustParsePrefix("fd00::/64")
		}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := good
			tt.change(&c)
			err := c.withDefaults().Validate()
			if (err == nil) != tt.ok || (err != nil && !errors.Is(err, ErrInvalid)) {
				t.Errorf("Validate = %v", err)
			}
		})
	}
}

// TestBatcher: every item is worked on once, no two batches at the same time, and
// each caller gets its own item's error.
func TestBatcher(t *testing.T) {
	t.Parallel()
	var working, batches atomic.Int32
	odd := errors.New("odd")
	b := newBatcher(func(items []int) []error {
		if working.Add(1) != 1 {
			t.Error("two batches at once")
		}
		defer working.Add(-1)
		batches.Add(1)
		errs := make([]error, len(items))
		for i, n := range items {
			if n%2 == 1 {
				errs[i] = odd
			}
		}
		return errs
	})
	var wait sync.WaitGroup
	for i := range 1000 {
		wait.Go(func() {
			if err := b.do(i); (err != nil) != (i%2 == 1) {
				t.Errorf("item %d: %v", i, err)
			}
		})
	}
	wait.Wait()
	if n := batches.Load(); n == 0 || n > 1000 {
		t.Errorf("%d batches", n)
	}
}

// jump is our rule in FORWARD or DOCKER-USER.
var jump = jumpTo(forwardChain)

// TestPlanDefaultDeny: the exceptions stand behind the user's rules, and before what denies or logs the rest.
func TestPlanDefaultDeny(t *testing.T) {
	t.Parallel()
	e := exception{Forward: []string{"-j F"}, DNS: []string{"-j D"}}
	const chains = "-N STELLAR\n-A STELLAR -j F\n-N STELLAR-DNS\n-A STELLAR-DNS -j D\n"
	for _, tt := range []struct {
		name, rules string // CHAIN is FORWARD, then INPUT
		want        string // the commands about CHAIN, with JUMP for our rule
	}{
		{"open", "-A CHAIN -s 10.0.0.1/32 -j DROP", ""},
		{"policy", "-P CHAIN DROP|-A CHAIN -s 10.0.0.1/32 -j DROP", "-A CHAIN JUMP"},
		{"last rule", "-A CHAIN -p tcp -j ACCEPT|-A CHAIN -j REJECT --reject-with icmp-host-prohibited", "-I CHAIN 2 JUMP"},
		{"last rule with a comment", `-A CHAIN -m comment --comment "all \" -j else" -j DROP`, "-I CHAIN 1 JUMP"},
		{"behind the last rule", "-P CHAIN DROP|-A CHAIN -j DROP|-A CHAIN JUMP", "-D CHAIN JUMP|-I CHAIN 1 JUMP"},
		{"before the last rule", "-A CHAIN JUMP|-A CHAIN -j DROP", ""},
		{"log", "-A CHAIN -s 10.0.0.1/32 -j DROP|-A CHAIN -m limit --limit 3/min -j LOG|-A CHAIN -j DROP", "-I CHAIN 2 JUMP"},
		{"log before the user's rule", "-A CHAIN -j LOG|-A CHAIN -s 10.0.0.1/32 -j DROP|-A CHAIN -j DROP", "-I CHAIN 3 JUMP"},
		{"ufw rejects", "-P CHAIN DROP|-A user -s 10.0.0.1/32 -j DROP|-A log -j LOG|-A reject -j REJECT|-N track|-A CHAIN -j user|-A CHAIN -j log|-A CHAIN -j reject|-A CHAIN -j track", "-I CHAIN 2 JUMP"},
		{"a chain that accepts some", "-A own -p tcp -j ACCEPT|-A own -j DROP|-A CHAIN -j own", "-I CHAIN 1 JUMP"},
		{"a chain that denies some", "-A own -s 10.0.0.1/32 -j DROP|-A own -j DROP|-A CHAIN -j own", ""},
	} {
		for chain, ours := range map[string]string{chainForward: forwardChain, chainHostInput: dnsChain} {
			expand := strings.NewReplacer("CHAIN", chain, "JUMP", jumpTo(ours), "|", "\n").Replace
			var got []string
			for line := range strings.Lines(planForward(parseRuleset(chains+expand(tt.rules)), e, false)) {
				if strings.Contains(line, " "+chain+" ") {
					got = append(got, strings.TrimSpace(line))
				}
			}
			if diff := cmp.Diff(expand(tt.want), strings.Join(got, "\n")); diff != "" {
				t.Errorf("%s, %s: %s", tt.name, chain, diff)
			}
		}
	}
}
