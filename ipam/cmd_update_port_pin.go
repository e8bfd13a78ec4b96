package ipam

import (
	"errors"
	"fmt"
)

// UpdatePortPin lets the pin of a forwarded port follow its target, or replaces a legacy pin. Only the listening node may
// send it, and it cannot move any other pin to an unrelated target. Both are refused with ErrInvalid.
//
// It changes nothing if the forward has been removed or added again, if its pin is no longer From, or if that pin is
// void. So a late command never undoes an operator's choice. It requires Level 9.
type UpdatePortPin struct {
	Node     NodeID
	Port     ListenPort
	Added    Revision // see State.PortRevision
	From, To NameOwner
	// Masquerade sets PortPin.Masquerade if the command replaces a legacy pin. Otherwise the port keeps its value.
	Masquerade bool
}

// validate returns an error that wraps ErrInvalid.
func (c UpdatePortPin) validate() error {
	isLegacy := c.From.Namespace == ""
	if c.To.Namespace == "" || !isLegacy && !c.From.mayBecome(c.To) {
		return fmt.Errorf("%w: a pin cannot pass to that target on node %.64q", ErrInvalid, c.To.Node)
	}
	return asInvalid(errors.Join(c.Port.validate(), c.To.validate()))
}

func (c UpdatePortPin) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	f, forwarded, err := t.listenersPort(c.Node, c.Port, c.Added)
	if !forwarded || f.Pin != c.From || f.PinVoid {
		return Result{Err: err}
	}
	if f.IsLegacy() {
		f.Masquerade = c.Masquerade
	}
	f.Pin = c.To
	t.putPin(f.pinKey(), f.storedPin())
	return Result{}
}

// listenersPort returns the forward that its listener wants to pin. forwarded is false if the forward has been removed or
// added again since the revision added. It fails if the sender is not the port's listener.
func (t *tx) listenersPort(sender NodeID, port ListenPort, added Revision) (f PortForward, forwarded bool, err error) {
	node, err := t.member(sender)
	if err != nil {
		return f, false, err
	}
	if node.Name != port.Node {
		return f, false, fmt.Errorf("%w: node %s may not pin a port of node %s", ErrInvalid, node.Name, port.Node)
	}
	f, forwarded = parsePortForward(port.key(), t.Setting(port.key()))
	f.PortPin = t.portPin(port)
	return f, forwarded && t.PortRevision(port) == added, nil
}

func (c UpdatePortPin) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), checkSize("node name", c.Port.Node, maxName), c.From.checkSizes(), c.To.checkSizes())
}
