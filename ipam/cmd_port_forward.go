package ipam

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"stellar.io/stellar/ipam/ipampb"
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

func (c AddPortForward) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_AddPortForward{AddPortForward: &ipampb.AddPortForward{
		Listen: listenPortToPB(c.ListenPort), Network: c.Network, Target: c.Target, TargetPort: uint32(c.TargetPort), AllowFrom: string(c.AllowFrom),
	}}}, nil
}

func addPortForwardFromPB(m *ipampb.AddPortForward) AddPortForward {
	return AddPortForward{listenPortFromPB(m.GetListen()), m.GetNetwork(), m.GetTarget(), narrow[uint16](m.GetTargetPort()), AllowFrom(m.GetAllowFrom())}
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

func (c RemovePortForward) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_RemovePortForward{RemovePortForward: &ipampb.RemovePortForward{Listen: listenPortToPB(c.ListenPort)}}}, nil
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

func listenPortToPB(l ListenPort) *ipampb.ListenPort {
	if l == (ListenPort{}) {
		return nil
	}
	return &ipampb.ListenPort{Node: l.Node, Protocol: uint32(l.Protocol), Address: addrToPB(l.Address), Private: l.Private, Port: uint32(l.Port), Count: uint32(l.Count)}
}

func listenPortFromPB(m *ipampb.ListenPort) ListenPort {
	l := ListenPort{m.GetNode(), narrow[uint8](m.GetProtocol()), addrFromPB(m.GetAddress()), m.GetPrivate(), narrow[uint16](m.GetPort()), narrow[uint16](m.GetCount())}
	if len(m.GetAddress()) > 0 && !l.Address.IsValid() {
		l.Count = 0 // Make validation fail, because a malformed address must not open the port on all addresses.
	}
	return l
}

// narrow converts v to a smaller integer type. If v does not fit, it returns 0, which fails validation.
func narrow[T uint8 | uint16](v uint32) T {
	if uint32(T(v)) != v {
		return 0
	}
	return T(v)
}
