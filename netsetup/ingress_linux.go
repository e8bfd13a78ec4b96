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

// SetIngress replaces the restrictions on connections from outside the cluster. The new restrictions also apply to
// established connections. SetIngress is idempotent. Until the first call, the previous agent's restrictions stay in
// effect.
//
// After an error other than ErrInvalid, each call to Attach or SetIngress retries the update. Attach fails until a
// retry succeeds.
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

// retryIngress retries the last SetIngress call, if its rules have not been applied yet.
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

// admits reports whether the latest SetIngress call lets source connect to a network. prefixes lists the network's
// prefixes, and it is enough if one of them allows the source.
func (i *ingress) admits(source netip.Addr, prefixes []netip.Prefix) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return i.want.admits(source, p) })
}

// reset discards the restrictions that SetIngress has stored. It does not change the kernel's rules.
func (i *ingress) reset() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.want = Ingress{}
	i.active.Store(false)
	i.pending.Store(false)
}

// LookIngress checks a network namespace for the rules that SetIngress installs. It returns the names of the missing
// parts, in the notation of nft(8). Pass -1 for the calling thread's namespace. LookIngress is read-only, and works
// without a Network.
func LookIngress(namespace int) (missing []string, err error) {
	k := rules.New(namespace)
	defer k.Close()
	parts, err := noderules.InspectIngress(k)
	return partNames(parts), err
}
