//go:build release

package integration

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/failpoint/failctl"
	"stellar.io/stellar/internal/testx"
)

// testSequenceCrashes: the agent dies between any two netlink requests of an attach, and of
// the bridge's creation. After one restart the kernel has what an undisturbed agent makes.
func testSequenceCrashes(t *testing.T) {
	b := startLoneCrashNode(t, config.ModeBridge)
	const p = failpoint.NetSequence
	b.runs("reference")
	want := b.endpointState("reference")

	// Crash one request later each time, until an attach gets to its end. Counting the requests of
	// the reference would include those of the repair that a late link notification triggers.
	crashes := 0
	for n := 1; crashes == n-1; n++ {
		b.each(t, fmt.Sprintf("attach-%d", n), p, func() {
			id := unique("sequence")
			b.diesAt(p, n, crashOp{
				before: func() { b.arm(failpoint.NetRunning, failctl.Crash, 1, 0) },
				during: func() { b.runContainer(testx.Run{ID: id, Labels: networked()}) },
				after: func() {
					b.settled(id)
					b.awaitPacket(id, b.held[key("anchor")].String())
					if got := b.endpointState(id); got != want {
						b.t.Errorf("after the crash:\n%s\nundisturbed:\n%s", got, want)
					}
					b.removes(id)
				},
			})
		})
		crashes = int(b.table.Fired(string(p)))
	}
	if crashes < 5 {
		t.Fatalf("an attach passes %s only %d times", p, crashes)
	}
	b.removes("reference")

	// The requests before the bridge is complete: count them up to a crash there.
	op := b.newNodeHere()
	op.before()
	before := b.table.Reached(string(p))
	b.arm(failpoint.NetBridgeSet, failctl.Crash, 1, 0)
	op.during()
	b.awaitCrash(failpoint.NetBridgeSet)
	steps := int(b.table.Reached(string(p)) - before)
	b.restart("--init")
	if steps < 3 {
		t.Fatalf("a new bridge passes %s only %d times", p, steps)
	}
	for n := 1; n <= steps; n++ {
		b.each(t, fmt.Sprintf("bridge-%d", n), p, func() {
			b.makeNew(p, n)
			b.checkBridgeMTU()
		})
	}
	b.checkAll(true)
}

// endpointIdentity matches what differs between two endpoints that are configured alike.
var endpointIdentity = regexp.MustCompile(`(?m)^\d+: |@if\d+|veth\w+|(\w\w:){5}\w\w|(link-netnsid|port_id|port_no|designated_port|\w+_timer) +\S+|alias .*`)

// endpointState describes both ends of a container's link, without names, indexes and addresses.
func (b *crashNode) endpointState(id string) string {
	b.t.Helper()
	e := b.await(id, "attached")
	inside := b.host.Run(b.t, "nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", b.pidOf(id)), "sh", "-ec", "ip -d address; ip route; ip neigh show nud permanent")
	outside := b.host.Run(b.t, "sh", "-ec", fmt.Sprintf(
		"ip -d address show %[1]s; ip route show dev %[1]s; ip neigh show %[2]s; bridge fdb show dev %[1]s | grep sticky || true", e.HostIfname, e.Address))
	return endpointIdentity.ReplaceAllString(strings.ReplaceAll(inside+outside, e.Address, "ADDRESS"), "")
}

// checkBridgeMTU fails unless the bridge has an MTU of its own, which a port cannot lower.
func (b *crashNode) checkBridgeMTU() {
	b.t.Helper()
	_ = b.stopAgent(syscall.SIGKILL) // it would repair the MTU
	got := b.host.Run(b.t, "sh", "-ec", "ip link add small mtu 1300 master stellar0 type veth peer name small-peer; ip link show stellar0; ip link del small")
	if !strings.Contains(got, " mtu 1500 ") {
		b.t.Errorf("a port has changed the bridge's MTU: %s", got)
	}
	b.restart()
}
