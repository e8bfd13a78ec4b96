package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
)

// ingress holds the state of the rules that limit who may connect to container addresses.
type ingress struct {
	// active is true if the node needs these rules. pending is true if the latest SetIngress has not been applied yet.
	active, pending atomic.Bool

	mu   sync.Mutex // guards want, and serializes updates of the rules
	want Ingress
}

// SetIngress replaces the limits on connections from outside the cluster, also for connections that are open. It is
// idempotent. Until the first call, the previous agent's limits stay in force.
//
// After an error other than ErrInvalid, Attach fails until the limits are applied; Attach and
// the next call try again.
func (n *Network) SetIngress(ctx context.Context, in Ingress) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	if err := in.validate(); err != nil {
		return err
	}
	defer n.fast.refill()
	return n.filters.setIngress(ctx, in, n.checkMode(ctx))
}

// setIngress stores and applies the limits. If notReady is not nil, it only stores them for retryIngress, and returns notReady.
func (fs *filters) setIngress(ctx context.Context, in Ingress, notReady error) error {
	fs.ingress.mu.Lock()
	defer fs.ingress.mu.Unlock()
	if !fs.ingress.pending.Load() && reflect.DeepEqual(in, fs.ingress.want) && len(in.Networks) > 0 {
		return nil
	}
	fs.ingress.want = in.clone()
	if notReady != nil {
		fs.ingress.pending.Store(true)
		return notReady
	}
	return fs.syncIngressLocked(ctx)
}

// retryIngress applies what SetIngress could not.
func (fs *filters) retryIngress(ctx context.Context) error {
	if !fs.ingress.pending.Load() {
		return nil
	}
	fs.ingress.mu.Lock()
	defer fs.ingress.mu.Unlock()
	return fs.syncIngressLocked(ctx)
}

func (fs *filters) syncIngressLocked(ctx context.Context) error {
	err := ctx.Err()
	if err == nil {
		err = fs.rules.Update(func(node *noderules.Node) {
			node.Ingress = fs.ingress.want.describe(fs.cfg, node.Ingress)
			fs.ingress.active.Store(node.Ingress != nil)
		})
	}
	fs.ingress.pending.Store(err != nil)
	if err != nil {
		return fmt.Errorf("limit connections from outside the cluster: %w", err)
	}
	return nil
}

// admits reports whether Ingress.admits is true for any of a network's prefixes.
func (i *ingress) admits(source netip.Addr, prefixes []netip.Prefix) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return i.want.admits(source, p) })
}

// reset forgets the wanted limits.
func (i *ingress) reset() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.want = Ingress{}
	i.active.Store(false)
	i.pending.Store(false)
}

// LookIngress returns the parts of the rules for SetIngress that are missing from a network namespace, as nft(8) names
// them. -1 selects the calling thread's namespace. It needs no Network and changes nothing.
func LookIngress(namespace int) (missing []string, err error) {
	k := rules.New(namespace)
	defer k.Close()
	parts, err := noderules.InspectIngress(k)
	return partNames(parts), err
}
