package agent

import (
	"errors"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// cniNetworks returns the ADDs of `--net back --net front -p 8080:80`.
func cniNetworks(r Request) (back, front Request) {
	r.Publish = "8080:80"
	back, front = r, r
	back.Network, back.Realm, back.Ifname = "back", "back", "eth0"
	front.Network, front.Realm, front.Ifname = "front", "front", "eth1"
	return back, front
}

func TestNetworksByCNI(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		x := b.c.create(key("web"), nil, func(x *fakeContainer) { x.CNI = true })
		for range 2 {
			b.wait(time.Second)
			back, front := cniNetworks(cniRequest(x, b.creating(x)))
			b.add(back)
			if e := b.add(front); !e.DefaultRoute || e.Grade != GradeSync || e.Network != "front" {
				b.Errorf("the second ADD: %+v", e)
			}
			b.created(x)
			b.c.run(x)
			b.restart()
			b.wantIn("web", "back eth0 attached, front eth1 attached*+")
			b.k.pin(front.NetNS, x.proc.ns)
			if err := errors.Join(b.a.Verify(b.within(time.Second), back), b.a.Verify(b.within(time.Second), front)); err != nil {
				b.Errorf("CHECK: %v", err)
			}
			for _, step := range []struct {
				del  Request
				want string
			}{{front, "back eth0 attached*+, front eth1 bound"}, {back, "back eth0 bound, front eth1 bound"}} {
				if found, err := b.a.Del(b.within(time.Second), step.del); !found || err != nil {
					b.Errorf("DEL: %t, %v", found, err)
				}
				b.wantIn("web", step.want)
			}
			b.c.exit(x)
		}
		if n := b.l.binds.Load(); n != 2 {
			b.Errorf("%d addresses were bound", n)
		}
	})
}

// TestConcurrentAdds: the order of --net counts, whichever ADD arrives first.
func TestConcurrentAdds(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		asked := map[string]string{nerdctlstate.Networks: `["front","stellar"]`, labels.IP: "172.16.0.40"}
		for id, labelled := range map[string]map[string]string{"nerdctl": asked, "other": nil} {
			x := b.c.create(key(id), labelled, func(x *fakeContainer) { x.CNI = true })
			b.wait(time.Second)
			first := cniRequest(x, b.creating(x))
			second := first
			first.Network, first.Realm, second.Ifname = "front", "front", "eth1"
			var adds sync.WaitGroup
			adds.Go(func() {
				if e, err := b.a.Add(b.within(5*time.Second), second); err != nil || e.Address.String() == asked[labels.IP] {
					b.Errorf("%s: the ADD of eth1: %+v, %v", id, e, err)
				}
			})
			b.wait(100 * time.Millisecond)
			b.add(first)
			adds.Wait()
			b.created(x)
			b.wantIn(id, "front eth0 attached*, default eth1 attached")
		}
	})
}

func TestNetworksByCNIWithoutContainer(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		b.k.pin("/run/netns/pod", b.k.newNS())
		back, front := cniNetworks(Request{ContainerID: "pod", NetNS: "/run/netns/pod"})
		b.add(back)
		if e := b.add(front); !e.DefaultRoute || e.Reason != "" {
			b.Errorf("the second ADD: %+v", e)
		}
		b.restart()
		b.wantIn("pod", "back eth0 attached, front eth1 attached*+")
		if _, err := b.a.Del(b.within(time.Second), front); err != nil {
			b.Error(err)
		}
		b.wantIn("pod", "back eth0 attached*+")
	})
}

// TestSiblingsInReverseOrder: eth0 comes first, also if its ADD is the second.
func TestSiblingsInReverseOrder(t *testing.T) {
	withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
		b.k.pin("/run/netns/pod", b.k.newNS())
		first, second := cniNetworks(Request{ContainerID: "pod", NetNS: "/run/netns/pod"})
		first.Network, first.Realm = "stellar", ""
		b.add(second)
		b.add(first)
		b.wantIn("pod", "default eth0 attached*+, front eth1 attached")
		b.restart()
		b.wantIn("pod", "default eth0 attached*+, front eth1 attached")
	})
}
