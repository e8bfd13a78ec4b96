package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
)

// threeNetworks are default, front and the internal back. The containerd namespace other may not
// use back.
type threeNetworks struct {
	oneNetwork

	mu      sync.Mutex // guards both
	removed string
	gone    netip.Addr
}

func (n *threeNetworks) Names() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(simNetworks{}.Names(), func(name string) bool { return name == n.removed })
}

func (n *threeNetworks) Gone(a netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return a == n.gone
}

func (*threeNetworks) Admits(network, namespace string) bool {
	return network != "back" || namespace != "other"
}

func (*threeNetworks) Internal(network string) bool { return network == "back" }

// siblings reports whether two owners are one container's interfaces in different networks.
func (k *fakeKernel) siblings(x, y ipam.Owner) bool {
	return keyOf(x) == keyOf(y) && x.Created == y.Created && k.network(x) != k.network(y)
}

// withNetworks is withAgent with threeNetworks, and requests on disk. hold may be nil.
func withNetworks(t *testing.T, hold func(*bed) Hold, test func(*bed, *threeNetworks)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, networks := newBed(t, bedSubnet), &threeNetworks{}
		b.networks, b.dir, b.k.mayDetach = networks, t.TempDir(), nil
		if hold != nil {
			b.hold = hold(b)
		}
		b.start()
		b.list()
		test(b, networks)
		b.halt()
		b.verify()
	})
}

func in(networks string, pairs ...string) map[string]string {
	return with(append(pairs, labels.Network, networks)...)
}

// endpointsOf returns the endpoints of the container or attachments with an id, by position.
func (b *bed) endpointsOf(id string) []Endpoint {
	list := b.a.EndpointsWith(func(e *Endpoint) bool { return e.Key.ID == id })
	slices.SortStableFunc(list, func(x, y Endpoint) int { return x.Position - y.Position })
	return list
}

// wantIn compares a container's endpoints with "NETWORK IFNAME STATE, …". * follows the one that
// has the default route in the kernel, and + the one that ports lead to.
func (b *bed) wantIn(id, want string) []Endpoint {
	b.Helper()
	b.wait(time.Second)
	var got []string
	list := b.endpointsOf(id)
	b.k.mu.Lock()
	defer b.k.mu.Unlock()
	for _, e := range list {
		s := fmt.Sprintf("%s %s %s", e.Network, e.Owner.Interface, e.State)
		l := b.k.links[e.Owner]
		if (l != nil) != e.isUp() {
			b.Errorf("%s has the link %+v", s, l)
		}
		if l != nil && l.gateway {
			s += "*"
		}
		if _, ok := b.k.ports.published[e.Owner]; ok {
			s += "+"
		}
		got = append(got, s)
	}
	if text := strings.Join(got, ", "); text != want {
		b.Fatalf("%s:\n got %s\nwant %s\n%s", id, text, want, b.log)
	}
	return list
}

func (b *bed) linkOf(e Endpoint) *fakeLink {
	b.k.mu.Lock()
	defer b.k.mu.Unlock()
	return b.k.links[e.Owner]
}

// TestNetworksByLabel follows a container through changes of its label and restarts.
func TestNetworksByLabel(t *testing.T) {
	withNetworks(t, nil, func(b *bed, networks *threeNetworks) {
		more := []string{labels.Publish, "8080:80", labels.Aliases, "all", labels.Aliases + ".back", "sql", labels.IP + ".front", "172.16.0.40"}
		x := b.running("web", in("back,front", more...))
		const both = "back eth0 attached, front eth1 attached*+"
		first := b.wantIn("web", both)
		if first[0].Names.Aliases != "all,sql" || first[1].Names.Aliases != "all" || first[1].Address.String() != "172.16.0.40" || first[0].Reason != "" {
			b.Errorf("endpoints: %+v", first)
		}
		b.c.exit(x)
		b.wantIn("web", "back eth0 bound, front eth1 bound")
		b.restart()
		b.c.task(x)
		b.wantIn("web", both)
		link := b.linkOf(first[0])
		b.restart()
		b.wantIn("web", both)
		b.k.mu.Lock()
		b.k.lost = b.lost
		b.k.lose(first[1].Owner)
		b.k.mu.Unlock()
		b.wantIn("web", both)

		b.c.update(x, in("back,front", labels.MTU, "bad"))
		b.restart()
		b.wantLinks(2)
		for _, step := range [][2]string{
			{"back,front,default", both + ", default eth2 attached"},
			{"back,default,front", "back eth0 attached, default eth2 attached*+, front eth1 attached"},
			{"back,front", both},
			{"back", "back eth0 attached*+"},
			{"front,back", "front eth1 attached*+, back eth0 attached"},
		} {
			b.c.update(x, in(step[0], more...))
			b.wantLeases(len(b.wantIn("web", step[1])))
		}

		networks.mu.Lock()
		networks.removed, networks.gone = "front", first[1].Address
		networks.mu.Unlock()
		b.a.NetworksChanged()
		last := b.wantIn("web", "front eth1 rejected, back eth0 attached*+")
		if b.linkOf(last[1]) != link || last[1].Address != first[0].Address {
			b.Errorf("the interface in back was made anew")
		}
		b.wantLeases(1)
		b.c.update(x, in("default"))
		b.wantIn("web", "default eth0 attached*")
		b.c.update(x, in("default,back"))
		b.wantIn("web", "default eth0 attached*, back eth1 attached")
		b.c.exit(x)
		b.c.remove(x)
		b.wantIn("web", "")
		b.wantLeases(0)
	})
}

// countingHold records how many links there were at its first release.
type countingHold struct {
	k     *fakeKernel
	links []int // guarded by k.mu
}

func (*countingHold) Arm(events.Key, time.Duration)     {}
func (*countingHold) Disarm(events.Key)                 {}
func (*countingHold) Second(events.Key, int, time.Time) {}

func (h *countingHold) Release(events.Key, int) bool {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	h.links = append(h.links, len(h.k.links))
	return len(h.links) == 1
}

// TestHoldEndsAfterLastInterface: the program waits for all its networks, also for one that needs
// a second attempt.
func TestHoldEndsAfterLastInterface(t *testing.T) {
	hold := &countingHold{}
	withNetworks(t, func(b *bed) Hold { hold.k = b.k; return hold }, func(b *bed, _ *threeNetworks) {
		x := b.running("web", in("front,back,default"))
		for _, e := range b.endpointsOf("web") {
			if e.Grade != GradeHeld {
				b.Errorf("%s has the grade %s", e.Network, e.Grade)
			}
		}
		b.c.exit(x)
		b.wait(time.Second)
		b.failSecondAttach()
		p := b.creating(x)
		if _, _, err := b.a.Await(b.within(time.Minute), x.Key, p.pid); err != nil {
			b.Error(err)
		}
		b.wantLinks(3)
		b.created(x)
		b.wait(time.Second)
		if len(hold.links) < 2 || slices.Min(hold.links) != 3 {
			b.Errorf("links at each release: %v", hold.links)
		}
	})
}

func (b *bed) failSecondAttach() {
	attaches := 0
	b.k.mu.Lock()
	b.k.fail = func(op string) error {
		if op != "attach" {
			return nil
		}
		attaches++
		if attaches == 2 {
			return errors.New("injected failure")
		}
		return nil
	}
	b.k.mu.Unlock()
}

// TestHeldGradeAfterRetry: the endpoints that came up before the retry of another were held, too.
func TestHeldGradeAfterRetry(t *testing.T) {
	withNetworks(t, func(b *bed) Hold { return &countingHold{k: b.k} }, func(b *bed, _ *threeNetworks) {
		x := b.c.create(key("web"), in("front,back"))
		b.wait(time.Second)
		b.failSecondAttach()
		b.c.task(x)
		b.wait(time.Second)
		for _, e := range b.wantIn("web", "front eth0 attached*, back eth1 attached") {
			if e.Grade != GradeHeld {
				b.Errorf("%s has the grade %s", e.Network, e.Grade)
			}
		}
	})
}

// TestOneNetworkRejected: a container gets its other networks, unless it is strict.
func TestOneNetworkRejected(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		x := b.c.create(events.Key{Namespace: "other", ID: "denied"}, in("back,front"))
		b.c.task(x)
		if e := b.wantIn("denied", "back eth0 rejected, front eth1 attached*")[0]; !strings.Contains(e.Reason, "may not use network back") {
			b.Errorf("reason %q", e.Reason)
		}
		taken := b.endpointsOf("denied")[1].Address
		strict := b.c.create(key("strict"), in("front,back", labels.Strict, "true", labels.IP+".back", taken.String()))
		b.c.task(strict)
		b.wantIn("strict", "front eth0 bound, back eth1 rejected")
		if strict.proc != nil {
			b.Error("the strict container runs")
		}
		running := b.running("running", in("front", labels.Strict, "true"))
		if _, err := b.a.Attach(b.within(time.Second), Request{Key: running.Key, Realm: "back", Address: taken}); err == nil {
			b.Error("attached with a taken address")
		}
		b.wantIn("running", "front eth0 attached*")
	})
}

func TestNetworksByHand(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		x := b.running("web", in("front", labels.Publish, "8080:80"))
		attach := func(r Request) error {
			r.Key = x.Key
			e, err := b.a.Attach(b.within(time.Second), r)
			if err == nil && r.Realm != "" && e.Network != r.Realm {
				b.Errorf("attach to %s returns %+v", r.Realm, e)
			}
			return err
		}
		must := func(err error) {
			b.Helper()
			if err != nil {
				b.Fatal(err)
			}
		}
		must(attach(Request{Realm: "back"}))
		must(attach(Request{Realm: "default", Ifname: "lan"}))
		for _, bad := range []Request{{Realm: "nowhere"}, {Realm: "back", Ifname: "eth0"}} {
			if attach(bad) == nil {
				b.Errorf("%+v is accepted", bad)
			}
		}
		must(attach(Request{Realm: "back"}))
		b.wantIn("web", "front eth0 attached*+, back eth1 attached, default lan attached")
		must(b.a.DetachNetwork(b.within(time.Second), x.Key, "front"))
		b.wantLeases(2)
		b.restart()
		b.wantIn("web", "back eth1 attached, default lan attached*+")
		must(attach(Request{Realm: "front"}))
		b.wantIn("web", "front eth0 attached*+, back eth1 attached, default lan attached")
		must(b.a.Detach(b.within(time.Second), x.Key))
		b.wantLeases(0)
		must(attach(Request{Realm: "back"}))
		b.restart()
		b.wantIn("web", "back eth0 attached*+")
		must(b.a.DetachNetwork(b.within(time.Second), x.Key, "back"))
		b.wantIn("web", "")
		must(attach(Request{}))
		b.wantIn("web", "front eth0 attached*+")
	})
}

func TestSharedNamespaceWithNetworks(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		host := b.running("host", in("front,back"))
		b.running("guest", in("back,front"), joining(host.proc.ns))
		b.restart()
		own, shared := b.endpointsOf("host"), b.wantIn("guest", "back eth0 shared, front eth1 shared")
		if shared[0].Address != own[1].Address || shared[1].Address != own[0].Address {
			b.Errorf("host %+v\nguest %+v", own, shared)
		}
		b.wantLinks(2)
		b.wantLeases(2)
	})
}

// TestForeignSecondInterface: a taken interface name is passed over.
func TestForeignSecondInterface(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		ns := b.k.newNS()
		ns.foreign["eth1"] = true
		b.running("web", in("front,back"), joining(ns))
		b.wantIn("web", "front eth0 attached*, back eth2 attached")
		b.wantLeases(2)
	})
}
