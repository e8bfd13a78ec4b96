package ipam

import (
	"fmt"
	"iter"
	"net/netip"
)

// Service is what the owner of an address offers under a name that it shares with others.
// It ends with the lease.
type Service struct {
	Name  string
	Port  uint16 // where it is; 0: not said
	Ready bool
}

func (s Service) validate() error {
	return checkWord("service name", s.Name, maxHostname)
}

// SetService replaces what an owner offers; the zero Service takes it back. It is refused
// with ErrLeaseNotFound when the owner does not have the address.
type SetService struct {
	Fence
	Addr  netip.Addr
	Owner Owner
	Service
}

func (c SetService) apply(t *tx) Result {
	if err := c.validate(); err != nil && c.Service != (Service{}) {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	k, r, _, err := c.checkLease(t, c.Addr, c.Owner)
	if err != nil {
		return Result{Err: err}
	}
	if !r.State.active() || r.ownerKey() != ownerKey(c.Owner) {
		return Result{Err: fmt.Errorf("%s of %s: %w", c.Addr, c.Owner, ErrLeaseNotFound)}
	}
	switch old, _ := t.services.get(k); {
	case old == c.Service:
		return Result{Addr: c.Addr}
	case c.Service == Service{}:
		t.services.delete(k)
	default:
		t.services.set(k, c.Service)
	}
	t.emit(ServicePut{c.Addr})
	return Result{Addr: c.Addr}
}

// Service returns what the owner of a lease offers; the zero Service: nothing.
func (s *State) Service(l Lease) Service {
	n, _ := s.networks.get(l.Subnet.Network)
	if !l.Addr.Is4() {
		return Service{}
	}
	v, _ := s.services.get(leaseKey{Net: n.ID, Addr: addrToUint(l.Addr)})
	return v
}

// Services returns what is offered in a subnet, by address.
func (s *State) Services(k SubnetKey) iter.Seq2[Lease, Service] {
	return perLease(s, &s.services, k)
}

// perLease yields a subnet's rows of a table that is keyed by lease.
func perLease[V any](s *State, table *tree[leaseKey, V], k SubnetKey) iter.Seq2[Lease, V] {
	return func(yield func(Lease, V) bool) {
		n, _, ok := s.find(k)
		if !ok {
			return
		}
		last := leaseKey{Net: n.ID, Addr: addrToUint(lastAddr(k.Prefix))}
		for lk, v := range table.from(leaseKey{Net: n.ID, Addr: addrToUint(k.Prefix.Addr())}) {
			if compareLeaseKeys(lk, last) > 0 {
				return
			}
			if l, ok := s.leaseAt(lk); ok && !yield(l, v) {
				return
			}
		}
	}
}

func (e *encoder) service(k leaseKey, s Service) {
	e.uint(uint64(k.Net))
	e.uint(uint64(k.Addr))
	e.text(s.Name)
	e.uint(uint64(s.Port))
	e.bool(s.Ready)
}

func (d *decoder) service() (leaseKey, Service) {
	k, s := leaseKey{Net: d.uint32(), Addr: d.uint32()}, Service{Name: d.text()}
	port := d.uint()
	if port > 1<<16-1 {
		d.fail()
	}
	s.Port, s.Ready = uint16(port), d.bool()
	return k, s
}

// checkServices: only who has an address offers something there.
func (t *tables) checkServices() error {
	for k, s := range t.services.all() {
		if r, _ := t.leases.get(k); !r.State.active() || s.validate() != nil {
			return fmt.Errorf("service %q at %s, which nobody has", s.Name, uintToAddr(k.Addr))
		}
	}
	return nil
}
