package agent

import (
	"path/filepath"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/pendingdel"
)

// nerdctlDel returns the DEL that nerdctl sends for r, which names no namespace.
func nerdctlDel(r Request) Request {
	return Request{Network: r.Network, ContainerID: r.ContainerID, Ifname: r.Ifname, IPAMOnly: r.IPAMOnly}
}

func (b *bed) del(r Request) {
	b.Helper()
	if found, err := b.a.Del(b.within(time.Second), r); !found || err != nil {
		b.Errorf("DEL: %t, %v", found, err)
	}
}

// runningByCNI starts a container whose client makes the ADD that change has adjusted.
func (b *bed) runningByCNI(id string, change func(*Request)) (*fakeContainer, Request) {
	b.Helper()
	x := b.c.create(key(id), nil)
	b.wait(time.Second)
	r := cniRequest(x, b.creating(x))
	change(&r)
	b.add(r)
	b.created(x)
	b.c.run(x)
	b.wait(time.Second)
	return x, r
}

// restartWithQueue restarts the agent with a data directory and a queue of pending DELs.
func (b *bed) restartWithQueue() {
	b.halt()
	b.dir, b.pendingDels = b.TempDir(), pendingdel.Beside(filepath.Join(b.TempDir(), "agent.sock"))
	b.start()
	b.list()
	b.wait(time.Second)
}

func TestDelBeforeSignalKeepsNetwork(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		b.restartWithQueue()
		x, r := b.runningByCNI("web", func(r *Request) { r.Publish = "8080:80" })
		b.del(nerdctlDel(r))
		b.halt()
		b.start()
		b.del(nerdctlDel(r)) // This agent has not seen the task yet.
		b.list()
		b.wait(time.Minute)
		if e := b.want(x, StateAttached); len(e.Ports) != 1 || e.Down {
			t.Errorf("after a DEL: %+v", e)
		}
		b.c.exit(x)
		b.wait(time.Second)
		if e := b.want(x, StateBound); len(e.Ports) != 0 {
			t.Errorf("after the exit: %+v", e)
		}
		b.wantLinks(0)
		b.del(nerdctlDel(r))
		if e := b.want(x, StateBound); !e.Down {
			t.Errorf("after the last DEL: %+v", e)
		}
	})
}

// Another plugin's interface stays in a running container, so its address must not go to another container.
func TestDelBeforeSignalKeepsIPAMAddress(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		x, r := b.runningByCNI("web", func(r *Request) { r.IPAMOnly = true })
		b.del(nerdctlDel(r))
		b.wantLeases(1)
		b.c.exit(x)
		b.del(nerdctlDel(r))
		b.wantLeases(0)
	})
}

func TestPendingDelsAreFinishedAtStart(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		b.k.mayDetach = nil
		b.restartWithQueue()
		x, signalled := b.runningByCNI("web", func(*Request) {})
		pod := func(id string) Request {
			b.k.pin("/run/netns/"+id, b.k.newNS())
			return Request{Network: "stellar", ContainerID: id, Ifname: "eth0", NetNS: "/run/netns/" + id, Publish: "8080:80"}
		}
		removed := pod("removed")
		b.add(removed)
		b.halt()
		for _, r := range []Request{nerdctlDel(signalled), removed, pod("unknown")} {
			if err := b.pendingDels.Add(pendingdel.Del{Network: r.Network, ContainerID: r.ContainerID, Ifname: r.Ifname, NetNS: r.NetNS}); err != nil {
				t.Fatal(err)
			}
		}
		b.start()
		b.add(pod("successor")) // The port is free only after the pending DEL.
		b.list()
		b.wait(time.Minute)
		b.want(x, StateAttached)
		b.wantLinks(2)
		b.wantLeases(2)
		if left, err := b.pendingDels.List(); len(left) != 0 || err != nil {
			t.Errorf("pending DELs: %v, %v", left, err)
		}
	})
}
