package agent

import (
	"errors"
	"maps"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// onKernelCall calls f before each operation of the kernel.
func (b *bed) onKernelCall(f func(op string) error) {
	b.k.mu.Lock()
	defer b.k.mu.Unlock()
	b.k.fail = f
}

// TestRejectedNetworkIsNotPrimary: the default route and the ports go to the next network, and
// return when the first one is up.
func TestRejectedNetworkIsNotPrimary(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		holder := b.running("holder", in("front", labels.IP, "172.16.0.40"))
		x := b.running("web", in("front,default", labels.IP, "172.16.0.40", labels.Publish, "8080:80"))
		const without = "front eth0 rejected, default eth1 attached*+"
		b.wantIn("web", without)
		b.c.exit(x)
		b.wait(time.Second)
		b.c.task(x)
		b.wantIn("web", without)
		b.c.exit(holder)
		b.c.remove(holder)
		b.wait(2 * time.Minute)
		b.list()
		b.wantIn("web", "front eth0 attached*+, default eth1 attached")
	})
}

// TestRejectedInterfaceIsNotPrimary is the same for a rejection by the kernel.
func TestRejectedInterfaceIsNotPrimary(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		ns := b.k.newNS()
		ns.foreign["lan"] = true
		b.running("web", in("front,default", labels.Ifname, "lan", labels.Publish, "8080:80"), joining(ns))
		b.wantIn("web", "front lan rejected, default eth1 attached*+")
	})
}

// TestRejectedNetworkLeavesRouteAlone: a working interface keeps the default route and the ports
// at every moment while a network before it is tried.
func TestRejectedNetworkLeavesRouteAlone(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		b.running("holder", in("front", labels.IP, "172.16.0.40"))
		x := b.running("web", in("default", labels.Publish, "8080:80"))
		link, changes := b.link(x), b.k.ports.changes
		b.onKernelCall(func(string) error {
			b.k.mu.Lock()
			defer b.k.mu.Unlock()
			if !link.gateway {
				b.Error("the default route was removed")
			}
			return nil
		})
		b.c.update(x, in("front,default", labels.IP, "172.16.0.40", labels.Publish, "8080:80"))
		const want = "front eth1 rejected, default eth0 attached*+"
		b.wantIn("web", want)
		b.list()
		b.wantIn("web", want)
		b.restart()
		b.wantIn("web", want)
		looks := b.c.looked(x.Key)
		b.wait(time.Minute)
		if b.k.ports.changes != changes || b.c.looked(x.Key) != looks {
			b.Errorf("%d changes of ports, %d looks without a cause", b.k.ports.changes-changes, b.c.looked(x.Key)-looks)
		}
	})
}

// TestTakenPortWithNetworks: the roles stay, and each endpoint says what it lacks.
func TestTakenPortWithNetworks(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		holder := b.running("holder", in("front", labels.Publish, "8080:80"))
		b.running("web", in("front,default", labels.Publish, "8080:80"))
		for range 2 {
			for _, e := range b.wantIn("web", "front eth0 rejected, default eth1 attached") {
				if !strings.Contains(e.Reason, "host port 8080/tcp is taken") {
					b.Errorf("reason in %s: %q", e.Network, e.Reason)
				}
			}
			b.list()
		}
		b.c.exit(holder)
		if e := b.wantIn("web", "front eth0 attached*+, default eth1 attached")[1]; e.Reason != "" {
			b.Errorf("reason %q", e.Reason)
		}
	})
}

// TestCrashDuringAttachByHand: the next agent does not kill a strict container for a network that
// it never had. After a successful attach the network counts.
func TestCrashDuringAttachByHand(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		x := b.running("web", in("front", labels.Strict, "true"))
		restore := b.failKernel("attach")
		ctx, done := b.within(time.Minute), make(chan error)
		go func() {
			_, err := b.a.Attach(ctx, Request{Key: x.Key, Realm: "back"})
			done <- err
		}()
		b.wait(10 * time.Second)
		atCrash := b.TempDir()
		if err := os.CopyFS(atCrash, os.DirFS(b.dir)); err != nil {
			b.Fatal(err)
		}
		if <-done == nil {
			b.Fatal("the attach has succeeded")
		}
		b.halt()
		restore()
		b.barred.Store(new(errors.New("injected failure")))
		b.dir = atCrash
		b.start()
		b.list()
		b.wait(time.Minute)
		b.wantIn("web", "front eth0 attached*")

		b.barred.Store(nil)
		if _, err := b.a.Attach(b.within(time.Second), Request{Key: x.Key, Realm: "back"}); err != nil {
			b.Fatal(err)
		}
		for range 2 {
			if !b.wantIn("web", "front eth0 attached*, back eth1 attached")[1].Strict {
				b.Error("the added network is not strict")
			}
			b.restart()
		}
	})
}

// fingerprinted are threeNetworks with fingerprints.
type fingerprinted struct {
	threeNetworks
	prints atomic.Pointer[map[string]string]
}

func (n *fingerprinted) Fingerprints() map[string]string { return *n.prints.Load() }

// TestOtherNetworksCostNothing: a change of one network concerns its own containers and rejected ones.
func TestOtherNetworksCostNothing(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		networks, prints := &fingerprinted{}, map[string]string{"default": "1", "front": "1", "back": "1"}
		change := func(network string) {
			prints = maps.Clone(prints)
			prints[network] += "1"
			networks.prints.Store(new(prints))
			b.a.NetworksChanged()
			b.wait(time.Second)
		}
		b.networks = networks
		b.restart()
		change("first")
		one, two, rejected := b.running("one", in("front")), b.running("two", in("front,back")), b.running("rejected", in("nowhere"))
		counts := func() [4]int {
			return [4]int{b.c.looked(one.Key), b.c.looked(two.Key), b.c.looked(rejected.Key), int(b.k.attaches.Load())}
		}
		for network, want := range map[string][4]int{"other": {0, 0, 1, 0}, "back": {0, 1, 1, 1}, "front": {1, 1, 1, 1}} {
			before := counts()
			change(network)
			got := counts()
			for i := range got {
				got[i] -= before[i]
			}
			if got != want {
				b.Errorf("change of %s: looks at the three containers and attaches are %v, want %v", network, got, want)
			}
		}
	})
}

// TestRoutesChangeWithoutContainerd: a grant needs routes in the running containers that have several networks.
func TestRoutesChangeWithoutContainerd(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		b.running("web", in("front,back"))
		b.running("single", in("front"))
		ended := b.running("ended", in("front,back"))
		b.c.mu.Lock()
		b.c.fail = func(events.Key) error { return events.ErrNotConnected }
		b.c.mu.Unlock()
		b.c.exit(ended)
		b.wait(time.Minute)

		for range 2 {
			before := b.k.attaches.Load()
			b.a.NetworksChanged()
			for _, pause := range []time.Duration{time.Second, 5 * time.Minute} { // at once, and not again with each retry
				b.wait(pause)
				if got := b.k.attaches.Load() - before; got != 2 {
					b.Fatalf("%d attaches after %s, want one for each interface of web", got, pause)
				}
			}
		}
		b.wantIn("web", "front eth0 attached*, back eth1 attached")
		b.c.mu.Lock()
		b.c.fail = nil
		b.c.mu.Unlock()
		b.wait(2 * time.Minute)
	})
}

// TestPickedPortIsReleased: a port is kept only while a mapping asks for it.
func TestPickedPortIsReleased(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		web := with(labels.Publish, "80")
		fixed, stopped, malformed := b.running("fixed", web), b.running("stopped", with(labels.Publish, "80-81")), b.running("malformed", web)
		b.c.exit(stopped)
		b.c.exit(malformed)
		b.c.update(fixed, with(labels.Publish, "8080:80"))
		b.c.update(stopped, web)
		b.c.update(malformed, with(labels.Publish, "eighty"))
		b.wait(time.Second)
		b.wantPorts(b.running("next", with(labels.Publish, "80-82")), "61000:80/tcp,61002:81/tcp,61004:82/tcp")
	})
}

func TestPickedPortMoves(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		gone, x := b.running("gone", with(labels.Publish, "80")), b.running("web", in("front,default", labels.Publish, "80"))
		b.c.exit(gone)
		b.c.remove(gone) // a new pick would be its port
		if err := b.a.DetachNetwork(b.within(time.Second), x.Key, "front"); err != nil {
			b.Fatal(err)
		}
		b.wantIn("web", "default eth1 attached*+")
		b.wantPorts(x, "61001:80/tcp")
		if _, err := b.a.Attach(b.within(time.Second), Request{Key: x.Key, Realm: "front"}); err != nil {
			b.Fatal(err)
		}
		b.wantPorts(x, "61001:80/tcp")
		b.wantIn("web", "front eth0 attached*+, default eth1 attached")
	})
}
