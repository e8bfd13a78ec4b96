package ipam

import (
	"errors"
	"fmt"
)

// SetNetwork changes who may use a network and where its containers get; what is not given
// stays as it is. The first network always reaches out: that is refused with ErrInvalid.
type SetNetwork struct {
	Name       string
	Internal   *bool     // nil: as it is
	Namespaces string    // as in Access; empty: as they are
	AllowFrom  AllowFrom // empty: unchanged
	Discovery  *bool     // see State.Discovery; nil: unchanged. It needs level 5.
	// Exit is the name of the exit node; nil: unchanged. The empty name removes the exit, even if the network does not
	// exist. It needs level 6.
	Exit *string
}

func (c SetNetwork) validate() error {
	if c.Namespaces != "" {
		if err := checkNamespaces(c.Namespaces); err != nil {
			return err
		}
	}
	return errors.Join(c.AllowFrom.validate(), checkExitNode(c.exitOr("")))
}

// exitOr returns the exit node that c sets, or current if c leaves the exit unchanged.
func (c SetNetwork) exitOr(current string) string {
	if c.Exit == nil {
		return current
	}
	return *c.Exit
}

func (c SetNetwork) apply(t *tx) Result {
	exit := c.exitOr(t.Exit(c.Name))
	n, err := t.inNetwork(c.Name)
	if removesExit := exit == "" && t.Exit(c.Name) != ""; err != nil && removesExit {
		t.setExit(c.Name, "")
		return Result{}
	}
	if err != nil {
		return Result{Err: err}
	}
	if err := c.validate(); err != nil {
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
	// A restore can combine both attributes, so only a command that sets one of them is refused.
	if c.Internal != nil || c.Exit != nil {
		if err := refuseInternalExit(c.Name, a.Internal, exit); err != nil {
			return Result{Err: err}
		}
	}
	t.setExit(c.Name, exit)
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
