package networks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// Holders hand out the addresses of this node: one holder for each of its subnets. All
// methods are safe for concurrent use.
type Holders struct {
	first *holder.Holder // of the first network
	name  string         // of that

	mu   sync.Mutex // guards what follows; not locked over I/O
	more []*opened
}

// opened is the holder of a subnet of another network. It is not changed: another takes its place.
type opened struct {
	*holder.Holder
	network Network // whose subnet it hands out
	retired bool    // it binds no address any more, and is closed when none is left
	gone    bool    // its network does not exist: what is attached there is detached
	stop    context.CancelFunc
	done    chan struct{}
}

// errNotOurs is why a holder is retired.
var errNotOurs = errors.New("the subnet is not this node's any more")

func (h *Holders) all() []*opened {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.more)
}

// of returns the holder that has the owner's lease, the first network's if none has.
func (h *Holders) of(o ipam.Owner) (*holder.Holder, holder.Lease, bool) {
	l, ok := h.first.Lookup(o)
	if ok {
		return h.first, l, true
	}
	for _, other := range h.all() {
		if l, ok := other.Lookup(o); ok {
			return other.Holder, l, true
		}
	}
	return h.first, l, false
}

// at returns the holder of the subnet that an address lies in, the first network's for others.
func (h *Holders) at(a netip.Addr) *holder.Holder {
	for _, other := range h.all() {
		if other.network.Subnet.Prefix.Contains(a) {
			return other.Holder
		}
	}
	return h.first
}

// LookupAddr, Reserve and Unreserve are those of the address's holder.
func (h *Holders) LookupAddr(a netip.Addr) (holder.Lease, bool) { return h.at(a).LookupAddr(a) }

// Reserve keeps an address from being handed out.
func (h *Holders) Reserve(ctx context.Context, a netip.Addr, reason string) error {
	return h.at(a).Reserve(ctx, a, reason)
}

// Unreserve ends that.
func (h *Holders) Unreserve(ctx context.Context, a netip.Addr) error {
	return h.at(a).Unreserve(ctx, a)
}

// Subnets are those besides the first network's.
func (h *Holders) Subnets() (out []ipam.Subnet) {
	for _, other := range h.all() {
		out = append(out, other.network.Subnet)
	}
	return out
}

// Lookup returns the owner's lease.
func (h *Holders) Lookup(o ipam.Owner) (holder.Lease, bool) {
	_, l, ok := h.of(o)
	return l, ok
}

// All returns the leases of all networks.
func (h *Holders) All() []holder.Lease {
	out := h.first.All()
	for _, other := range h.all() {
		out = append(out, other.All()...)
	}
	return out
}

// Attached is holder.Holder.Attached.
func (h *Holders) Attached(o ipam.Owner, attached bool) {
	from, _, _ := h.of(o)
	from.Attached(o, attached)
}

// Release is holder.Holder.Release.
func (h *Holders) Release(ctx context.Context, o ipam.Owner) error {
	from, _, _ := h.of(o)
	return from.Release(ctx, o)
}

// Bind gives the owner an address of r.Network, "" being the first. It returns
// ipam.ErrNoAvailableSubnets when this node has no subnet there.
func (h *Holders) Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error) {
	if r.Network == "" || r.Network == h.name {
		return h.first.Bind(ctx, r)
	}
	for _, other := range h.all() {
		if other.network.Name == r.Network && !other.retired {
			return other.Bind(ctx, r)
		}
	}
	return holder.Lease{}, fmt.Errorf("this node has no subnet of network %s: %w", r.Network, ipam.ErrNoAvailableSubnets)
}

// Gone reports whether an address is of a network that was removed.
func (h *Holders) Gone(a netip.Addr) bool {
	return slices.ContainsFunc(h.all(), func(o *opened) bool { return o.gone && o.network.Subnet.Prefix.Contains(a) })
}

// InUse counts the addresses of the other networks that keep the node in its mode.
func (h *Holders) InUse() (used, cooling int) {
	for _, other := range h.all() {
		c := other.Counts()
		used, cooling = used+c.Bound+c.Attached, cooling+c.Cooling
	}
	return used, cooling
}

// Audit has all of them compare journal and replica now.
func (h *Holders) Audit() {
	h.first.Audit()
	for _, other := range h.all() {
		other.Audit()
	}
}

// open makes a holder for the subnet in a network and has it adopt what interfaces carry. It works until it
// is closed.
func (h *Holders) open(ctx context.Context, n Network, live []holder.Live) error {
	one, err := h.first.OpenSubnet(n.Subnet)
	if err != nil {
		return err
	}
	if err := one.Adopt(ctx, live); err != nil && !errors.Is(err, holder.ErrConflict) && !errors.Is(err, ipam.ErrOutOfSubnet) {
		return errors.Join(err, one.Close())
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	o := &opened{Holder: one, network: n, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(o.done)
		_ = one.Run(running) // closing the journal is the first holder's part
	}()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.more = append(h.more, o)
	return nil
}

// close ends a holder and waits for it.
func (h *Holders) close(o *opened) {
	h.mu.Lock()
	h.more = slices.DeleteFunc(h.more, func(other *opened) bool { return other.Holder == o.Holder })
	h.mu.Unlock()
	o.stop()
	<-o.done
}

// Close ends all holders but the first network's.
func (h *Holders) Close() {
	for _, o := range h.all() {
		h.close(o)
	}
}

// retire marks a holder whose subnet is not this node's any more.
func (h *Holders) retire(o *opened, gone bool) {
	o.Retire(errNotOurs)
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.more, func(other *opened) bool { return other.Holder == o.Holder }); i >= 0 {
		next := *h.more[i]
		next.retired, next.gone = true, gone
		h.more[i] = &next
	}
}
