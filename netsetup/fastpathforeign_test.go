package netsetup

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx/wait"
)

// awaitExcluded waits until the status gives a reason with these words, or none if they are empty.
func (b *bed) awaitExcluded(words string) {
	b.t.Helper()
	wait.Until(b.t, "the fast path excludes "+words, func() error {
		if s := b.n.FastPath(); s.Reason != "" || !strings.Contains(s.Excluded, words) || words == "" && s.Excluded != "" {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// TestFastPathBesideOtherPrograms: what another program shapes or translates takes the ordinary path in both directions,
// for as long as that program is there. Switching the fast path off leaves the uplink as it was.
func TestFastPathBesideOtherPrograms(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		p := newFastPair(t, mode, true, false)
		a := p.a
		client, server := a.attach("172.16.0.2"), a.server("172.16.0.3")
		p.b.server("172.16.4.2")
		a.host.Run(t, "nft", "table inet strict { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }")
		a.host.Run(t, "sh", "-ec", "ip link add shape type ifb; ip link set shape up")
		a.run()
		const local, remote = "172.16.0.3:80", "172.16.4.2:80"
		nat := func(rule string) string {
			return "nft 'table ip other { chain pre { type nat hook prerouting priority -100; " + rule + "; }; }'"
		}
		for _, tt := range []struct {
			add, remove, reason string
			slow, fast          string
		}{
			{
				"tc qdisc replace dev eth0 clsact; tc filter add dev eth0 ingress protocol all prio 10 u32 match u32 0 0 action mirred egress redirect dev shape",
				"tc filter del dev eth0 ingress prio 10", "eth0 has tc filter u32", remote, local,
			},
			{"tc qdisc add dev eth0 root htb", "tc qdisc del dev eth0 root", "eth0 has qdisc htb", remote, local},
			{
				"tc qdisc add dev " + server.ep.HostIfname + " root tbf rate 10mbit burst 32k latency 50ms",
				"tc qdisc del dev " + server.ep.HostIfname + " root", "has qdisc tbf", local, remote,
			},
			{nat("ip daddr 198.51.100.1 dnat to 172.16.4.2"), "nft delete table ip other", "leads to 172.16.4.2", "198.51.100.1:80", local},
			{nat("ip daddr 172.16.0.3 tcp dport 81 redirect to 82"), "nft delete table ip other", "translates", local, remote},
		} {
			a.host.Run(t, "sh", "-ec", tt.add)
			a.awaitExcluded(tt.reason)
			a.expect(false, client, tt.slow)
			a.expect(true, client, tt.fast)
			a.host.Run(t, "sh", "-ec", tt.remove)
			a.awaitExcluded("")
			a.expect(true, client, remote)
		}
	})
}

// TestFastPathLeavesUplink: an ingress qdisc can be added after the fast path is off, and then keeps it off that uplink.
// So does an IPsec policy for its subnets.
func TestFastPathLeavesUplink(t *testing.T) {
	a := newFastPair(t, routedMode, true, false).a
	restart := func(on bool) FastPathStatus {
		a.cfg.FastPath = on
		a.nextProcess().ensure().routeTo(subnetsOfB, "192.0.2.2")
		return a.n.FastPath()
	}
	restart(false)
	a.host.Run(t, "tc", "qdisc", "add", "dev", "eth0", "ingress")
	if s := restart(true); s.Subnets != 0 || s.Excluded == "" || a.hasFastPath("eth0") {
		t.Errorf("beside an ingress qdisc: %+v", s)
	}
	a.host.Run(t, "sh", "-ec", "tc qdisc del dev eth0 ingress; ip xfrm policy add src 172.16.0.0/22 dst 172.16.4.0/22 dir out tmpl proto esp")
	if s := restart(true); s.Subnets != 1 || !strings.Contains(s.Excluded, "IPsec") {
		t.Errorf("beside an IPsec policy for one of two subnets: %+v", s)
	}
}

// TestFastPathBeforeShaper: a shaper script that starts while the fast path is on can add its ingress qdisc. Before
// Linux 6.6 the kernel refuses that, and the script must add its filter to the fast path's clsact qdisc.
func TestFastPathBeforeShaper(t *testing.T) {
	p := newFastPair(t, routedMode, true, false)
	a := p.a
	client := a.attach("172.16.0.2")
	p.b.server("172.16.4.2")
	a.run()
	a.expect(true, client, "172.16.4.2:80")
	script := "tc qdisc add dev eth0 handle ffff: ingress; tc filter add dev eth0 parent ffff:"
	var major, minor int
	if _, err := fmt.Sscanf(a.host.Run(t, "uname", "-r"), "%d.%d", &major, &minor); err != nil {
		t.Fatal(err)
	} else if major*100+minor < 606 {
		script = "tc filter add dev eth0 ingress"
	}
	a.host.Run(t, "sh", "-ec", "ip link add shape type ifb; ip link set shape up; "+script+" protocol all u32 match u32 0 0 action mirred egress redirect dev shape")
	a.awaitExcluded("eth0 has ")
	a.expect(false, client, "172.16.4.2:80")
}

// TestFastPathWithoutForwardTarget: a forwarded port has no address while its container does not run.
func TestFastPathWithoutForwardTarget(t *testing.T) {
	a := newFastPair(t, routedMode, true, false).a
	listener := portforward.Listener{Destination: portforward.Destination{Ports: publish.Range{Port: tcp(2222, 22), Count: 1}}}
	if err := a.n.SetPortForwards(t.Context(), portforward.Spec{Listeners: []portforward.Listener{listener}}); err != nil {
		t.Error(err)
	}
}
