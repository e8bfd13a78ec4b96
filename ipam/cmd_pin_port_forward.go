package ipam

import (
	"errors"
	"fmt"

	"stellar.io/stellar/ipam/ipampb"
)

// PinPortForward sets the Pin of a forwarded port. Only the listening node may send it; the command of another node is
// refused with ErrInvalid. It changes nothing if the forward has been removed or added again, or if an operator has
// chosen another target. It requires Level 7.
type PinPortForward struct {
	Node   NodeID
	Port   ListenPort
	Added  Revision // see State.PortRevision
	Target PortTarget
}

// validate returns an error that wraps ErrInvalid.
func (c PinPortForward) validate() error {
	return asInvalid(errors.Join(c.Port.validate(), c.Target.validate()))
}

func (c PinPortForward) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	sender, err := t.member(c.Node)
	if err != nil {
		return Result{Err: err}
	}
	if sender.Name != c.Port.Node {
		return Result{Err: fmt.Errorf("%w: node %s may not pin a port of node %s", ErrInvalid, sender.Name, c.Port.Node)}
	}
	f, forwarded := parsePortForward(c.Port.key(), t.Setting(c.Port.key()))
	f.Pin, f.PinChosen = t.portPin(c.Port)
	overridesOperator := f.PinChosen && !f.Pin.IsSame(c.Target)
	if forwarded && t.PortRevision(c.Port) == c.Added && !overridesOperator {
		f.Pin = c.Target
		t.putSetting(f.pinKey(), f.pinValue())
	}
	return Result{}
}

func (c PinPortForward) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), checkSize("node name", c.Port.Node, maxName), c.Target.checkSizes())
}

func (c PinPortForward) pb() (*ipampb.Command, error) {
	t := c.Target
	return &ipampb.Command{Kind: &ipampb.Command_PinPortForward{PinPortForward: &ipampb.PinPortForward{
		Node: string(c.Node), Listen: listenPortToPB(c.Port), Added: revisionToPB(c.Added),
		TargetNode: t.Node, Project: t.Project, Service: t.Service, Name: t.Name, External: t.External, ByLabel: t.ByLabel, Connected: t.Connected,
	}}}, nil
}

func pinPortForwardFromPB(m *ipampb.PinPortForward) Command {
	return PinPortForward{
		Node: NodeID(m.GetNode()), Port: listenPortFromPB(m.GetListen()), Added: revisionFromPB(m.GetAdded()),
		Target: PortTarget{
			Node: m.GetTargetNode(), Project: m.GetProject(), Service: m.GetService(), Name: m.GetName(),
			External: m.GetExternal(), ByLabel: m.GetByLabel(), Connected: m.GetConnected(),
		},
	}
}
