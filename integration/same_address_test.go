//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestSameAddress: a recreated container gets its predecessor's address, also if that happened while no agent ran,
// and without a leader. Another container gets another one.
func TestSameAddress(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	home := in.newNode(nodeOptions{nerdctl: true}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	b := home
	run := func(name string) {
		b.nerd("run", "-d", "--pull=never", "--name", name, "--net", "none", "-l", "stellar.io/network=true", testx.BusyboxName, "sleep", "infinity")
	}
	addressOf := func(name string) (address netip.Addr) {
		b.eventually(name+" is attached", func() error {
			e := b.endpointsOf(name)
			if len(e) != 1 || !e[0].Up() {
				return fmt.Errorf("%+v", e)
			}
			address = e[0].Address
			return nil
		})
		return address
	}
	run("app")
	want := addressOf("app")
	same := func(when string) {
		t.Helper()
		if got := addressOf("app"); got != want {
			t.Fatalf("%s: %s became %s\n%s", when, want, got, b.tail())
		}
	}
	b.nerd("rm", "-f", "app")
	run("other")
	run("app")
	same("after another container")

	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.nerd("rm", "-f", "app")
	run("app")
	b.startAgent()
	b.awaitReady()
	same("while no agent ran")

	server.powerOff()
	b.nerd("rm", "-f", "app")
	run("app")
	same("without a leader")
}
