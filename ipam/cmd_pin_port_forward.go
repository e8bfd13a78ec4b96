package ipam

import "errors"

// PinPortForward sets the Pin of a forwarded port. Only agents of levels 7 and 8 send it, and it stays for their logs.
// The command of another node than the listener is refused with ErrInvalid. It changes nothing if the forward has been
// removed or added again, if an operator has chosen another target, or if the port has a pin of level 9.
type PinPortForward struct {
	Node   NodeID
	Port   ListenPort
	Added  Revision // see State.PortRevision
	Target NameOwner
}

// validate returns an error that wraps ErrInvalid.
func (c PinPortForward) validate() error {
	return asInvalid(errors.Join(c.Port.validate(), c.Target.validate()))
}

func (c PinPortForward) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	f, forwarded, err := t.listenersPort(c.Node, c.Port, c.Added)
	if err != nil {
		return Result{Err: err}
	}
	overridesOperator := f.PinChosen && !f.Pin.IsSame(c.Target)
	if forwarded && f.IsLegacy() && !overridesOperator {
		f.Pin = c.Target
		t.putSetting(f.pinKey(), f.storedPin().value())
	}
	return Result{}
}

func (c PinPortForward) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), checkSize("node name", c.Port.Node, maxName), c.Target.checkSizes())
}
