package netsetup

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// TestOwnTable: beside a network like Docker's, inside the cluster's range, the main table has no route
// that covers that network, and each packet leaves by the interface that owns its source address.
func TestOwnTable(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		peer, c := b.attach("172.16.0.2"), b.container("172.16.0.3")
		c.run("sh", "-ec", `ip link add docker type veth peer name other; ip link set docker up; ip link set other up
			ip address add 172.17.0.2/16 dev docker; ip route add default via 172.17.0.1; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter`)
		c.spec.Owner.Namespace = dockerstate.Namespace
		b.host.Run(t, "ip", "address", "add", "172.19.0.1/32", "dev", "lo") // the gateway of another Docker network
		c.spec.DefaultRoute, c.spec.OwnTable, c.spec.Secondary = false, true, true
		state := ""
		for _, damage := range []string{"true", "true", "ip rule delete pref 32002; ip route flush table 999"} {
			c.run("sh", "-ec", damage)
			var err error
			if c.ep, _, err = b.n.Attach(t.Context(), c.spec); err != nil {
				t.Fatal(err)
			}
			if now := c.run("sh", "-c", "ip rule; ip route show table 999"); state != "" && now != state {
				t.Errorf("after %q:\n%s\nwant:\n%s", damage, now, state)
			} else {
				state = now
			}
			mustPing(t, c, "172.16.0.2")
			awaitPing(t, b.host, "172.16.0.3", true)
			mustPing(t, peer, "172.16.0.3")
		}
		if main := c.run("ip", "route", "show", "match", "172.18.0.0/16"); strings.Contains(main, "eth0") {
			t.Errorf("the main table covers Docker's next network:\n%s", main)
		}
		c.leavesBy("eth0", "172.16.4.2")
		c.leavesBy("eth0", "192.0.2.254", "from", "172.16.0.3")
		c.leavesBy("docker", "172.17.0.3")
		c.leavesBy("docker", "172.19.0.1")
		c.leavesBy("docker", "192.0.2.254")
		c.leavesBy("docker", "172.16.0.2", "from", "172.17.0.2")
		c.leavesBy("docker", "172.31.0.9", "from", "172.17.0.2")
		if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
			t.Fatal(err)
		}
		if left := c.run("ip", "route", "show", "table", "all", "type", "throw"); left != "" {
			t.Errorf("the detach has left: %s", left)
		}
	})
}
