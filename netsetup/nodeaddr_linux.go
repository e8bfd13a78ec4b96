package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// nodeAddrSet lists the addresses that the other nodes have in their own subnets. The guard and
// the isolation table each have a copy.
const nodeAddrSet = "node-addresses"

// nodeAddrs is the content of nodeAddrSet.
type nodeAddrs struct {
	list atomic.Pointer[[]netip.Addr] // sorted; nil: neither set nor read from the kernel yet

	mu    sync.Mutex // guards stale, and one change of the tables
	stale bool       // the kernel may lack list
}

func (a *nodeAddrs) load() []netip.Addr { return loadOrZero(&a.list) }

func (a *nodeAddrs) elements() map[string]string {
	keys := map[string]string{}
	for _, addr := range a.load() {
		keys[string(addr.AsSlice())] = ""
	}
	return keys
}

// SetNodeAddresses names the addresses that the other nodes have in their own subnets, from which
// they send through the tunnel. The rules treat them like any other address of a node, although
// they lie in the default network. Unless addrs are complete, those that the kernel has stay.
//
// Call it after Ensure. It is cheap when nothing changes. After an error, call it again.
func (n *Network) SetNodeAddresses(ctx context.Context, addrs []netip.Addr, complete bool) error {
	return n.filters.setNodeAddrs(addrs, complete, func() error { return n.forwarding.sync(ctx) })
}

// setNodeAddrs calls syncTables if the isolation table has to follow.
func (fs *filters) setNodeAddrs(addrs []netip.Addr, complete bool, syncTables func() error) error {
	a := &fs.nodeAddrs
	a.mu.Lock()
	defer a.mu.Unlock()
	// This node's own subnet has containers and clients, whatever an outdated state says.
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return !addr.Is4() || fs.cfg.Subnet.Contains(addr) })
	if !complete {
		addrs = append(addrs, a.load()...)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	if addrs = slices.Compact(addrs); slices.Equal(addrs, a.load()) && !a.stale {
		return nil
	}
	a.list.Store(&addrs)
	err := fs.guard.rewrite()
	if fs.networks.Load().isolated() {
		err = errors.Join(err, syncTables())
	}
	if a.stale = err != nil; err != nil {
		return fmt.Errorf("set the addresses of %d nodes: %w", len(addrs), err)
	}
	return nil
}

// recallNodeAddrs takes over the addresses of an earlier process, so that a restart cuts no
// connection of a node.
func (fs *filters) recallNodeAddrs() error {
	have, err := fs.guard.section.Elements()
	if err != nil {
		return err
	}
	var addrs []netip.Addr
	for key := range have[nodeAddrSet] {
		if addr, ok := netip.AddrFromSlice([]byte(key)); ok && !fs.cfg.Subnet.Contains(addr) {
			addrs = append(addrs, addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	fs.nodeAddrs.list.CompareAndSwap(nil, &addrs)
	return nil
}
