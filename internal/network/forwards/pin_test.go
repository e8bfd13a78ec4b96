package forwards

import (
	"fmt"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

func TestPortKeepsItsTarget(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"an update":                      "+home/blog, !home/blog, -home/blog, >, +home/blog, >home/blog",
		"another engine":                 "+home/blog, !home/blog, -home/blog, +home/blog default, >home/blog",
		"a project on another machine":   "+home/blog, !home/blog, +attic/private, -home/blog, >, +home/blog, >home/blog",
		"the next project":               "+home/blog, !home/blog, -home/blog, +home/private, >",
		"the listener's own project":     "+home/blog, !home/blog, -home/blog, +server/private, >",
		"a project that is not split":    "+home/blog, !home/blog, -home/blog, +attic/blog, >",
		"a project in another namespace": "+home/blog, !home/blog, -home/blog, +home/blog staging, >",
		"another service of the project": "+home/blog, !home/blog, -home/blog, +home/blog named, >",
		"a move in a split project":      "+home/shop, !home/shop, -home/shop, +attic/shop, >attic/shop, -attic/shop, +home/shop, >home/shop",
		"a replica that starts":          "+home/shop, !home/shop, +attic/shop, >home/shop, -home/shop, >attic/shop",
		"a container that moves":         "+home/a plain, !home/a, -home/a, +attic/a plain, >, +home/a plain, >home/a",
		"a container with an alias":      "+home/a alias, !home/a, +home/b alias, -home/a, >, +home/a alias, >home/a",
		"a container in a namespace":     "+home/a plain staging, !home/a, -home/a, +home/b plain, >",
		"an external namesake":           "+home/a plain, !home/a, masquerade, -home/a, +home/nas external, >",
		"an external service":            "+home/nas external, !home/nas, masquerade, >home/nas, -home/nas, +home/a plain, +attic/nas external, >",
		"a labelled service":             "+home/blue labelled, !home/blue, +attic/green labelled, >home/blue, -home/blue, >attic/green",
		"a label in another namespace":   "+home/blue labelled, !home/blue, -home/blue, +attic/green labelled staging, +attic/red, >",
		"a label on a namesake":          "+home/blog, !home/blog, -home/blog, +home/private labelled, >",
		"a label unlike the service":     "+home/blog, !home/blog, -home/blog, +home/blog relabelled, >home/blog",
		"names that are not whole yet":   "+home/a plain, !home/a, -home/a, +home/b unmarked, -home/b, +attic/c labelled, >",
		"a listener that hears nothing":  "+home/blog, !home/blog, cut, -home/blog, +home/private, >, +home/blog, >home/blog",
		"--pin":                          "+home/blog, !home/blog, +home/private, !home/private, >home/private, -home/private, >",
	} {
		for _, hasLeader := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, leader %t", name, hasLeader), func(t *testing.T) { newPinBed(t).play(script, hasLeader) })
		}
	}
}

func TestPinFollowsItsTarget(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"home/blue", "home/blue plain"} {
		gains := fmt.Sprintf("+%s, !home/blue, -home/blue, +%[1]s labelled, +attic/green labelled, >home/blue, -home/blue", target)
		newPinBed(t).play(gains+", >attic/green", true)
		newPinBed(t).play(gains+", >", false)
	}

	b := newPinBed(t)
	b.play("+home/shop, !home/shop, +attic/shop, -home/shop", true)
	b.cluster.Splits = nil // The first machine has left the project.
	b.play("+home/shop, >attic/shop", true)
}

// The pin leaves a dead machine, so that the removal of that machine does not close the port.
func TestPinLeavesDeadMachine(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.play("+home/shop, !home/shop, +attic/shop", true)
	if b.replicate() != 0 {
		t.Error("the listener updates a pin whose container runs")
	}
	b.off = "home"
	b.play("heal, >attic/shop", true)
	if pin := b.cluster.Ports[0].Pin; pin.Node != "attic" {
		t.Errorf("the port is pinned to %s", pin)
	}
}

func TestVoidPinLeadsNowhere(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.play("+home/blog, !home/blog", true)
	b.cluster.Ports[0].PinVoid = true
	b.play("heal, >", true)
}

func TestClosedPortIsKnownWhereItsTargetRan(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.play("+home/blog, !home/blog, +attic/private, -home/blog", true)
	listener, last := b.routes["server"].Problem, b.routes["home"].Problem
	if _, involved := b.routes["attic"]; involved || listener.Code != cause.PortForward || last != listener {
		t.Errorf("the routes are %+v", b.routes)
	}
}

func TestHiddenVisitorsNeedMasquerade(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"home/a vpn", "server/a vpn", "home/a external", "server/a external"} {
		b := newPinBed(t)
		b.play("+"+target, true)
		name, node := nameOf(b.hosts[0]), b.hosts[0].Node
		b.play("!"+name+", >", true)
		if found := b.routes[node].Problem; found.Code != cause.PortMasquerade {
			t.Errorf("%s: the problem is %+v", target, found)
		}
		b.cluster.Ports[0].Private = true
		b.play("heal, >"+name, true)
		b.cluster.Ports[0].Private = false
		b.play("heal, >, masquerade, >"+name, true)
	}

	b := newPinBed(t)
	b.play("+home/blog, !home/blog, >home/blog", false)
	b.vpn[b.hosts[0].Addr] = true
	b.play("cut, >", false)
}
