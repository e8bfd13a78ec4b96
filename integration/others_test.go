//go:build release

package integration

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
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
		_, err := n.run("cluster", "init", "--network", "172.16.0.0/12")
		if err == nil || !strings.Contains(err.Error(), desk+" (an SSH session)") {
			t.Fatalf("a range that the host uses: %v", err)
		}
		suggested := regexp.MustCompile(`free range: stellar cluster init --network (\S+/12)`).FindStringSubmatch(err.Error())
		if suggested == nil {
			t.Fatalf("no command to type: %v", err)
		}
		if out := n.cli("cluster", "init"); !strings.Contains(out, suggested[1]) {
			t.Errorf("without --network, the cluster does not get the free range %s:\n%s", suggested[1], out)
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
