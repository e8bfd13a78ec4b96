package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/testx"
)

// clusterPrefix is the IPv6 prefix of the tests' clusters.
var clusterPrefix = ula.From(netip.MustParsePrefix("fd00:a::/96"))

// mappedAddr returns the IPv6 address that belongs to an IPv4 address.
func mappedAddr(addr string) string { return clusterPrefix.Addr(netip.MustParseAddr(addr)).String() }

// awaitIPv6 waits until the API reports this IPv6 address for a container; "": none.
func (n *node) awaitIPv6(id, want string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%s has the IPv6 address %q", id, want), func() error {
		return n.ask(func(ctx context.Context, c *client.Client) error {
			e, err := c.Endpoint(ctx, api.EndpointRef{Container: id})
			if wanted, _ := netip.ParseAddr(want); err == nil && e.IPv6Address != wanted {
				err = fmt.Errorf("%s (%s)", e.IPv6Address, e.IPv6Reason)
			}
			return err
		})
	})
}

// failsAtOnce requires that an address does not answer a container, and that a connection to it
// ends with an error rather than a timeout.
func (n *node) failsAtOnce(id, addr string) {
	n.t.Helper()
	pid := n.pidOf(id)
	n.eventually(fmt.Sprintf("a connection from %s to %s is refused", id, addr), func() (err error) {
		inside(n.t, pid, func() error {
			_, err = net.DialTimeout("tcp", net.JoinHostPort(addr, "9"), 500*time.Millisecond)
			return nil
		})
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
		return fmt.Errorf("%w\n%s", err, n.host.Run(n.t, "ip", "-6", "route"))
	})
	n.cannot(id, addr)
}

// reachesIPv6 waits until the IPv6 address that belongs to an IPv4 address answers a container. A
// TCP reset would prove nothing: the container's own host sends one if it has no route.
func (n *node) reachesIPv6(id, addr string) {
	n.t.Helper()
	n.firstReply(id, mappedAddr(addr))
}

// ipv6Traces returns what the node's kernel and containers have of the prefix.
func (n *node) ipv6Traces(containers ...string) (found []string) {
	n.t.Helper()
	text := n.host.Run(n.t, "sh", "-ec", "ip -6 address; ip -6 route show table all; ip -6 neighbour; ip -6 rule; nft list ruleset")
	for _, id := range containers {
		text += n.host.Run(n.t, "nsenter", "-t", strconv.Itoa(n.pidOf(id)), "-n", "sh", "-ec", "ip -6 address; ip -6 route show table all")
	}
	var device *wgtypes.Device
	if err := n.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		device, err = wg.Device(n.tunnelName())
		return errors.Join(err, wg.Close())
	}); err != nil {
		n.t.Fatal(err)
	}
	for _, p := range device.Peers {
		for _, allowed := range p.AllowedIPs {
			text += "allowed IP " + allowed.String() + "\n"
		}
	}
	for line := range strings.Lines(text) {
		if strings.Contains(line, "fd00:a:") || strings.Contains(line, "table ip6 stellar-") || strings.Contains(line, "(IPv6)") || strings.Contains(line, "via fe80::1 ") {
			found = append(found, line)
		}
	}
	return found
}

// awaitNoIPv6 waits until nothing of the prefix is left.
func (n *node) awaitNoIPv6(containers ...string) {
	n.t.Helper()
	n.eventually("nothing of IPv6 is left on "+n.name, func() error {
		if left := n.ipv6Traces(containers...); len(left) > 0 {
			return errors.New(strings.Join(left, ""))
		}
		return nil
	})
}

// TestIPv6Switch: running containers on two nodes of one LAN gain and lose IPv6, and no IPv4
// packet is lost meanwhile.
func TestIPv6Switch(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{mode: "bridge"}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	a.cli("network", "create", "staging")
	ea, eb := a.start("ca"), b.start("cb", "publish", "8080:80,127.0.0.1:8081:81")
	sa, sb := a.in("staging", "sa"), b.in("staging", "sb")
	a.takes("direct", b)
	a.firstReply("ca", eb.Address)
	tables := func() string {
		return a.cli("status") + a.cli("ps", "-o", "wide") + a.cli("network", "ls") + a.cli("network", "inspect", "staging") + a.cli("route", "ls")
	}
	if out := tables(); strings.Contains(strings.ToLower(out), "ipv6") {
		t.Errorf("with IPv6 off:\n%s", out)
	}

	a.refuses(2, "only unique local prefixes", "cluster", "set", "ipv6-prefix=2001:db8::/64")
	a.host.Run(t, "ip", "address", "add", "fd00:b::1/64", "dev", "eth0")
	a.refuses(7, "which this host uses on eth0", "cluster", "set", "ipv6-prefix=fd00:b::/64")
	a.cli("cluster", "set", "ipv6-prefix=fd00:a::/64")
	if _, err := a.run("cluster", "set", "ipv6=on"); err == nil || !strings.Contains(err.Error(), "8080:80/tcp") || strings.Contains(err.Error(), "8081") {
		t.Errorf("without --yes: %v", err)
	}
	a.awaitNoIPv6("ca")

	lost := a.pinging("ca", eb.Address)
	lan.Outside.Run(t, "nft", `table bridge capture { chain f { type filter hook prerouting priority 0;
		ip6 saddr fd00:a::/96 counter; ip6 daddr fd00:a::/96 counter; }; }`)
	a.cli("cluster", "set", "ipv6=on", "--yes")
	a.awaitIPv6("ca", mappedAddr(ea.Address))
	b.awaitIPv6("sb", mappedAddr(sb.Address))
	a.reachesIPv6("ca", eb.Address)
	b.reachesIPv6("sb", sa.Address)
	a.cannot("ca", mappedAddr(sb.Address))
	a.failsAtOnce("ca", mappedAddr("172.16.200.1")) // no node has it
	a.takes("direct", b)
	a.awaitStatus("ipv6 OK fd00:a::/96", "network OK")
	shown := tables() + a.cli("endpoint", "inspect", "ca") + a.cli("node", "inspect", "b", "-o", "json")
	for _, want := range []string{mappedAddr(ea.Address), "fd00:a::ac10:0/108", `"ipv6Subnet": "fd00:a::ac10:400/118"`} {
		if !strings.Contains(shown, want) {
			t.Errorf("%s is not shown:\n%s", want, shown)
		}
	}
	if out := a.cli("route", "export"); strings.Contains(out, "fd00:") {
		t.Errorf("routers get IPv6 routes:\n%s", out)
	}

	// The agent of b starts without a leader, and then follows one.
	lost6 := a.pinging("ca", mappedAddr(eb.Address))
	_, _ = a.stopAgent(syscall.SIGKILL), b.stopAgent(syscall.SIGKILL) // the errors are the signal
	b.returns()
	b.awaitIPv6("cb", mappedAddr(eb.Address))
	a.returns()
	b.awaitStatus("ipv6 OK", "leader OK")
	wantNoLoss(t, "IPv6 while the agents restart", lost6)
	if out := lan.Outside.Run(t, "nft", "list", "table", "bridge", "capture"); strings.Count(out, "packets 0 ") != 2 {
		t.Errorf("plain IPv6 has crossed the LAN:\n%s", out)
	}

	a.cli("cluster", "set", "ipv6=off")
	a.awaitIPv6("ca", "")
	a.awaitNoIPv6("ca", "sa")
	b.awaitNoIPv6("cb", "sb")
	wantNoLoss(t, "IPv4 while IPv6 is switched", lost)
	if out := tables(); strings.Contains(strings.ToLower(out), "ipv6") {
		t.Errorf("with IPv6 off again:\n%s", out)
	}
}

// enableIPv6 switches IPv6 on with clusterPrefix.
func (n *node) enableIPv6() {
	n.t.Helper()
	n.cli("cluster", "set", "ipv6-prefix="+clusterPrefix.String())
	n.cli("cluster", "set", "ipv6=on", "--yes")
}
