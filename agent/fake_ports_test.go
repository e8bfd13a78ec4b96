package agent

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// fakePorts publishes ports by the contract of Network.Publish. The zero value is ready.
type fakePorts struct {
	mu        sync.Mutex // guards all below
	published map[ipam.Owner]fakePublished
	programs  map[uint16]string // what listens on a port of the host
	changes   int               // how often a call changed anything
}

type fakePublished struct {
	addr  netip.Addr
	ports []publish.Port
}

func (f *fakePorts) publish(o ipam.Owner, addr netip.Addr, ports []publish.Port) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.published[o]
	if len(was.ports) > 0 && was.addr != addr {
		return fmt.Errorf("ports of %s lead to %s, not to %s", o, was.addr, addr)
	}
	if len(ports) == 0 {
		if len(was.ports) > 0 {
			f.changes++
		}
		delete(f.published, o)
		return nil
	}
	for _, p := range ports {
		if program := f.programs[p.HostPort]; program != "" {
			return &publish.TakenError{Port: p, Program: program}
		}
		for other, theirs := range f.published {
			for _, q := range theirs.ports {
				if other != o && p.Overlaps(q) {
					return &publish.TakenError{Port: p, Owner: other}
				}
			}
		}
	}
	if was.addr != addr || !publish.Equal(was.ports, ports) {
		f.changes++
	}
	if f.published == nil {
		f.published = map[ipam.Owner]fakePublished{}
	}
	f.published[o] = fakePublished{addr, ports}
	return nil
}

func (k *fakeKernel) Publish(_ context.Context, o ipam.Owner, addr netip.Addr, ports []publish.Port) error {
	if err := k.failing("publish"); err != nil {
		return err
	}
	return k.ports.publish(o, addr, ports)
}

func (n simNet) Publish(_ context.Context, o ipam.Owner, addr netip.Addr, ports []publish.Port) error {
	if err := n.w.effect(n.l, "publish"); err != nil {
		return err
	}
	if err := n.ports.publish(o, addr, ports); err != nil {
		return err
	}
	return n.w.after(n.l, "publish")
}
