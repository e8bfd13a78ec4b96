package ipam

import (
	"fmt"
	"net/netip"
)

// AddClient lets a machine in by the holder of a subnet, with an address of that, which it
// leases as BindLease does. It answers Addr. It is refused with ErrInvalid when another client
// has the name, or anybody the key. The same client again changes nothing.
type AddClient struct {
	Fence
	Addr netip.Addr
	Client
}

func (c AddClient) apply(t *tx) Result {
	if err := c.judge(t); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	r := BindLease{Fence: c.Fence, Addr: c.Addr, Owner: ClientOwner(c.Name)}.apply(t)
	if _, there := t.clients.get(c.Name); r.Err == nil && !there {
		t.putClient(c.Client)
	}
	return r
}

func (c AddClient) validate() error {
	if err := checkName("client name", c.Name); err != nil {
		return err
	}
	if c.Key == ([32]byte{}) {
		return fmt.Errorf("client %s has no key", c.Name)
	}
	return nil
}

// judge compares the client with everybody else.
func (c AddClient) judge(t *tx) error {
	if err := c.validate(); err != nil {
		return err
	}
	if old, ok := t.clients.get(c.Name); ok && old != c.Client {
		return fmt.Errorf("client %s already exists", c.Name)
	}
	if other := t.clientWith(c.Key); other != "" && other != c.Name {
		return fmt.Errorf("client %s has this key", other)
	}
	for id, f := range t.State.facts.all() {
		if f.Key == c.Key {
			return fmt.Errorf("node %s has this key", id.Short())
		}
	}
	return nil
}
