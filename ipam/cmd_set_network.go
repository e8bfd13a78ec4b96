package ipam

import (
	"fmt"

	"stellar.io/stellar/ipam/ipampb"
)

// SetNetwork changes who may use a network and where its containers get; what is not given
// stays as it is. The first network always reaches out: that is refused with ErrInvalid.
type SetNetwork struct {
	Name       string
	Internal   *bool     // nil: as it is
	Namespaces string    // as in Access; empty: as they are
	AllowFrom  AllowFrom // empty: unchanged
	Discovery  *bool     // see State.Discovery; nil: unchanged. It needs level 5.
}

func (c SetNetwork) apply(t *tx) Result {
	n, err := t.inNetwork(c.Name)
	if err != nil {
		return Result{Err: err}
	}
	if err := c.AllowFrom.validate(); err != nil {
		return Result{Err: err}
	}
	was := t.Access(c.Name)
	a := was
	if c.Internal != nil {
		a.Internal = *c.Internal
	}
	if c.Namespaces != "" {
		a.Namespaces = c.Namespaces
	}
	switch {
	case !validNamespaces(a.Namespaces):
		return Result{Err: fmt.Errorf("%w: containerd namespaces %q", ErrInvalid, c.Namespaces)}
	case a.Internal && n.First():
		return Result{Err: fmt.Errorf("%w: %s is the cluster's default network and cannot be internal: create another network", ErrInvalid, c.Name)}
	}
	if a.Internal != was.Internal {
		t.changed(object{kindInternal, c.Name})
	}
	if a.Namespaces != was.Namespaces {
		t.changed(object{kindNamespaces, c.Name})
	}
	confirmed := t.revisions.delete(object{kindReclaimed, c.Name})
	switched := c.Discovery != nil && t.setDiscovery(c.Name, *c.Discovery)
	if t.putAllowFrom(c.Name, c.AllowFrom) || a != was || confirmed || switched {
		t.touch(a)
	}
	return Result{}
}

func (c SetNetwork) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_SetNetwork{SetNetwork: &ipampb.SetNetwork{
		Name: c.Name, Internal: c.Internal, Namespaces: c.Namespaces, AllowFrom: string(c.AllowFrom), Discovery: c.Discovery,
	}}}, nil
}

func setNetworkFromPB(m *ipampb.SetNetwork) Command {
	return SetNetwork{Name: m.GetName(), Internal: m.Internal, Namespaces: m.GetNamespaces(), AllowFrom: AllowFrom(m.GetAllowFrom()), Discovery: m.Discovery}
}
