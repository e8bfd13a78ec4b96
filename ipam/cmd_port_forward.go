package ipam

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// AddPortForward adds a forward and assigns its TransitPort. Repeating it changes only the allow-list. It fails with
// ErrNodeNotFound if the node is unknown, and with ErrInvalid if another forward uses any of the ports.
type AddPortForward struct {
	ListenPort
	Network, Target string
	TargetPort      uint16
	// AllowFrom replaces the port's allow-list. AllowAny removes the list, and "" keeps it. The field requires Level 6.
	AllowFrom AllowFrom
}

func (c AddPortForward) forward() PortForward {
	return PortForward{ListenPort: c.ListenPort, Network: c.Network, Target: c.Target, TargetPort: c.TargetPort}
}

// validate returns an error that wraps ErrInvalid.
func (c AddPortForward) validate() error {
	return errors.Join(asInvalid(c.forward().validate()), c.AllowFrom.validate())
}

func (c AddPortForward) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	f := c.forward()
	if _, ok := t.byName[f.Node]; !ok {
		return Result{Err: fmt.Errorf("%s: %w", f.Node, ErrNodeNotFound)}
	}
	all := t.portForwards()
	if i := slices.IndexFunc(all, func(o PortForward) bool { return o.Overlaps(f.ListenPort) }); i >= 0 {
		if f.SameTarget(all[i]) {
			t.putPortAllowFrom(f.ListenPort, c.AllowFrom)
			return Result{}
		}
		return Result{Err: fmt.Errorf("%w: port %d of node %s is forwarded to %s already", ErrInvalid, max(f.Port, all[i].Port), f.Node, all[i].Target)}
	}
	f.TransitPort = freeTransitPort(all, f.ListenPort, f.Port)
	if f.TransitPort == 0 {
		return Result{Err: fmt.Errorf("%w: too many forwarded ports of one protocol (maximum %d)", ErrInvalid, math.MaxUint16)}
	}
	t.putSetting(f.key(), f.value())
	t.putPortAllowFrom(f.ListenPort, c.AllowFrom)
	return Result{}
}

func (c AddPortForward) checkSizes() error {
	return errors.Join(checkSize("node name", c.Node, maxName), checkNetworkSize(c.Network), checkSize("target name", c.Target, maxHostname),
		c.AllowFrom.checkSize())
}

func (c AddPortForward) growth(s *State) []growth {
	if s.Setting(c.key()) != "" {
		return nil
	}
	return []growth{{portForwardLimit, 1}}
}

// RemovePortForward removes the forward of exactly these ports. If there is none, it changes nothing.
type RemovePortForward struct{ ListenPort }

func (c RemovePortForward) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: asInvalid(err)}
	}
	t.removePortForward(c.ListenPort)
	return Result{}
}

func (t *tx) removePortForward(l ListenPort) {
	t.putSetting(l.key(), "")
	t.putSetting(l.allowFromKey(), "")
	t.putSetting(l.pinKey(), "")
}

// removePortForwards removes all forwards that listen on the named node.
func (t *tx) removePortForwards(node string) {
	for _, f := range t.portForwards() {
		if f.Node == node {
			t.removePortForward(f.ListenPort)
		}
	}
}
