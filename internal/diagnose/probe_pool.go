package diagnose

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const probeIfname = "eth0"

// probePool manages this node's temporary endpoints, which concurrent checks and connectivity tests share. A temporary
// endpoint has no lease, so creating it needs neither the disk nor a leader. Only this process holds the endpoint's
// network namespace, so the endpoint disappears when the process exits. The pool is safe for concurrent use.
type probePool struct {
	log *slog.Logger

	mu   sync.Mutex // guards open and each endpoint's user count; held during an attach
	open map[probeSlot]*probeEndpoint
}

// probeSlot identifies a temporary endpoint. The number lets one caller have several endpoints in the same network.
type probeSlot struct {
	network string
	number  int
}

type probeEndpoint struct {
	api.ConnectivityEndpoint
	slot       probeSlot
	hostIfname string
	file       *os.File // keeps the network namespace alive
	users      int
	detach     func() // removes the interface and frees the address; idempotent
}

func (e *probeEndpoint) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), e.file.Fd()) }

// acquire returns the slot's endpoint, and creates the endpoint if it does not exist yet. The caller must release it.
func (pool *probePool) acquire(ctx context.Context, p *parts, slot probeSlot) (*probeEndpoint, error) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	e := pool.open[slot]
	if e == nil {
		file, err := nsx.New()
		if err != nil {
			return nil, err
		}
		e = &probeEndpoint{slot: slot, file: file}
		if err := pool.attach(ctx, p, e); err != nil {
			_ = file.Close() // Nothing was written, so a close error does not matter.
			return nil, err
		}
		pool.open[slot] = e
	}
	e.users++
	return e, nil
}

func (pool *probePool) attach(ctx context.Context, p *parts, e *probeEndpoint) error {
	ns, err := p.Net.OpenPath(e.path())
	if err != nil {
		return err
	}
	defer ns.Close()
	addr, freeAddress, err := p.Networks.Borrow(e.slot.network, func() { go pool.revoke(e) })
	if err != nil {
		return err
	}
	owner := ipam.Owner{Kind: ipam.OwnerCNI, Namespace: netsetup.ProbeNamespace, ID: strings.ToLower(rand.Text()[:12]), Interface: probeIfname}
	stopListening := func() {}
	e.detach = sync.OnceFunc(func() {
		defer freeAddress()
		stopListening()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackTime)
		defer cancel()
		if err := p.Net.Detach(ctx, owner); err != nil { // The kernel still deletes the link together with the namespace.
			pool.log.Warn("cannot detach a temporary endpoint", "address", addr, "err", err)
		}
	})
	attached, _, err := p.Net.Attach(ctx, netsetup.Spec{Owner: owner, Addr: addr, DefaultRoute: true, NS: ns})
	if err != nil {
		e.detach()
		return err
	}
	e.hostIfname = attached.HostIfname
	e.ConnectivityEndpoint = api.ConnectivityEndpoint{
		Namespace: owner.Namespace, Container: owner.ID, Ifname: probeIfname, Address: addr, MTU: p.Net.MTU(), Own: true, Network: e.slot.network,
		Listens: true,
	}
	e.IPv6Address, _ = p.Net.EndpointIPv6(owner)
	stop, err := probe.In(ns.FD()).Listen(discardPort, e.IPv6Address.IsValid())
	if err != nil {
		e.detach()
		return err
	}
	stopListening = stop
	return nil
}

// revoke removes a temporary endpoint because a container needs its address. Probes that still use the endpoint will
// fail.
func (pool *probePool) revoke(e *probeEndpoint) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.forget(e)
	e.detach()
}

// forget takes an endpoint out of its slot. The caller holds mu.
func (pool *probePool) forget(e *probeEndpoint) {
	if pool.open[e.slot] == e {
		delete(pool.open, e.slot)
	}
}

// release drops one reference to each endpoint, and removes the endpoints that are no longer used. It blocks until they
// are gone.
func (pool *probePool) release(list []*probeEndpoint) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	var detaching sync.WaitGroup // The kernel takes about 20 ms to delete a link.
	defer detaching.Wait()
	for _, e := range list {
		e.users--
		if e.users == 0 {
			pool.forget(e)
			detaching.Go(func() {
				e.detach()
				_ = e.file.Close() // Nothing was written, so a close error does not matter.
			})
		}
	}
}

// namespace opens the network namespace of a temporary endpoint. The caller must close it.
func (pool *probePool) namespace(p *parts, ref api.EndpointRef) (*netsetup.Namespace, error) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, e := range pool.open {
		if e.Ref() == ref {
			return p.Net.OpenPath(e.path())
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "the temporary endpoint is gone")
}
