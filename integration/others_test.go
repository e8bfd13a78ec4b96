//go:build release

package integration

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// desk is an address of a company's network, behind the host's router.
const desk = "172.20.1.5"

// loggedIn has somebody at the desk logged in on the node, until the test ends.
func (n *node) loggedIn() {
	n.t.Helper()
	n.outside.Run(n.t, "ip", "address", "replace", desk+"/32", "dev", "lo")
	var l net.Listener
	err := n.host.Do(func() (err error) {
		l, err = net.Listen("tcp", ":22")
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { l.Close() })
	err = n.outside.Do(func() error {
		d := net.Dialer{Timeout: quiet, LocalAddr: &net.TCPAddr{IP: net.ParseIP(desk)}}
		c, err := d.Dial("tcp4", fmt.Sprintf("192.0.2.%d:22", n.name[0]-'a'+1))
		if err == nil {
			n.t.Cleanup(func() { c.Close() })
		}
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

// TestInitAmongOthers: a cluster does not take the addresses of others that the host
// reaches by its default route.
func TestInitAmongOthers(t *testing.T) {
	t.Parallel()
	t.Run("asked", func(t *testing.T) {
		t.Parallel()
		n := startNode(t, nodeOptions{noAgent: true})
		n.loggedIn()
		n.startAgent()
		for _, args := range [][]string{{"cluster", "init"}, {"cluster", "init", "--network", "172.16.0.0/12"}} {
			_, err := n.run(args...)
			if err == nil || !strings.Contains(err.Error(), desk+" (an SSH session)") {
				t.Fatalf("%v: %v", args, err)
			}
			typed := regexp.MustCompile(`free range: stellar (cluster init --network \S+/12)`).FindStringSubmatch(err.Error())
			if typed == nil {
				t.Fatalf("no command to type: %v", err)
			}
			if len(args) > 2 {
				n.cli(strings.Fields(typed[1])...)
			}
		}
		n.awaitReady()
		n.host.Run(t, "ping", "-c", "1", "-W", pingWait, desk)
	})
	t.Run("service", func(t *testing.T) {
		t.Parallel()
		n := startNode(t, nodeOptions{noAgent: true})
		n.loggedIn()
		n.startAgent("--init")
		n.awaitReady()
		n.host.Run(t, "ping", "-c", "1", "-W", pingWait, desk)
	})
}

// TestJoinAmongOthers: what keeps a machine from joining is said before anything changes,
// with the command that mends it; and no subnet is handed out over what a member's host
// has begun to use.
func TestJoinAmongOthers(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	token := a.token()
	refused := func(cause, mend string) string {
		t.Helper()
		_, err := b.tryJoin(a, token)
		if err == nil {
			t.Fatalf("%s: joined", cause)
		}
		_, hint, _ := strings.Cut(err.Error(), mend)
		if !strings.Contains(err.Error(), cause) || hint == "" {
			t.Fatalf("want %s and %s: %v", cause, mend, err)
		}
		hint, caveat, _ := strings.Cut(hint, "\n")
		if !strings.HasPrefix(caveat, "  caveat: ") {
			t.Errorf("the hint has no caveat on a line of its own: %v", err)
		}
		return mend + strings.TrimSuffix(hint, ")")
	}
	for _, n := range []*node{a, b} { // as a firewall of the host closes it
		n.host.Run(t, "nft", "table inet corp { chain input { type filter hook input priority 0; ct state established accept; tcp dport 9640 drop; }; }")
		refused("9640", map[*node]string{a: "ufw allow 9640", b: "nft 'insert rule inet corp input"}[n])
		n.host.Run(t, "nft", "delete table inet corp")
	}
	b.loggedIn()
	b.host.Run(t, "sh", "-ec", refused(desk+" (an SSH session)", "ip route add "))
	// Docker's next network, on a member that is there already.
	a.host.Run(t, "sh", "-ec", "ip link add br-app type bridge; ip address add 172.16.4.1/20 dev br-app; ip link set br-app up")
	if out, err := b.tryJoin(a, token); err != nil || !strings.Contains(out, "172.16.16.0/22") {
		t.Errorf("join: %v\n%s", err, out)
	}
	b.awaitReady()
	b.host.Run(t, "ping", "-c", "1", "-W", pingWait, desk)
}
