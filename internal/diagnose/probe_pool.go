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
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const probeIfname = "eth0"

// probePool has this node's temporary endpoints, which concurrent checks and tests share. Such an
// endpoint has no lease, and only this process holds its network namespace. So it needs neither
// disk nor leader, and nothing of it outlives the process. It is safe for concurrent use.
type probePool struct {
	log *slog.Logger

	mu   sync.Mutex // guards open and its users; held during an attach
	open map[probeSlot]*probeEndpoint
}

// probeSlot tells apart the endpoints that one user has in a network.
type probeSlot struct {
	network string
	number  int
}

type probeEndpoint struct {
	api.ConnectivityEndpoint
	slot       probeSlot
	hostIfname string
	file       *os.File // the namespace
	users      int
	detach     func() // removes the interface and returns the address; idempotent
}

func (e *probeEndpoint) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), e.file.Fd()) }

// acquire returns the endpoint of a slot, and attaches it if it has no user. The caller releases it.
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
			_ = file.Close() // nothing was written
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
	addr, giveBack, err := p.Networks.Borrow(e.slot.network, func() { go pool.revoke(e) })
	if err != nil {
		return err
	}
	owner := ipam.Owner{Kind: ipam.OwnerCNI, Namespace: netsetup.ProbeNamespace, ID: strings.ToLower(rand.Text()[:12]), Interface: probeIfname}
	stopListening := func() {}
	e.detach = sync.OnceFunc(func() {
		defer giveBack()
		stopListening()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackTime)
		defer cancel()
		if err := p.Net.Detach(ctx, owner); err != nil { // the link ends with its namespace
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
	err = ns.Do(func() error {
		stop, err := listenForProbes(e.IPv6Address.IsValid())
		if err == nil {
			stopListening = stop
		}
		return err
	})
	if err != nil {
		e.detach()
	}
	return err
}

// revoke frees an endpoint's address for a container. Its users' probes fail.
func (pool *probePool) revoke(e *probeEndpoint) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.remove(e)
}

// remove detaches an endpoint. The caller holds mu.
func (pool *probePool) remove(e *probeEndpoint) {
	if pool.open[e.slot] == e {
		delete(pool.open, e.slot)
	}
	e.detach()
}

// release returns when the endpoints without other users are gone.
func (pool *probePool) release(list []*probeEndpoint) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, e := range list {
		if e.users--; e.users == 0 {
			pool.remove(e)
			_ = e.file.Close() // nothing was written
		}
	}
}

// namespace opens the network namespace of a temporary endpoint, or else of a container. The caller
// closes it.
func (pool *probePool) namespace(ctx context.Context, p *parts, ref api.EndpointRef) (*netsetup.Namespace, error) {
	if ref.Namespace != netsetup.ProbeNamespace {
		return p.namespace(ctx, ref)
	}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, e := range pool.open {
		if e.Ref() == ref {
			return p.Net.OpenPath(e.path())
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "the temporary endpoint is gone")
}
