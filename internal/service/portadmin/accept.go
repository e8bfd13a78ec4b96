package portadmin

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// cluster holds the replicated state with its ports and containers. It is valid only within readCluster.
type cluster struct {
	forwards.Directory // It has no Hosts; see withPort.
	state              *ipam.State
	hosts              []zone.Host // all containers of the cluster
}

func readCluster(p *Parts, read func(cluster)) {
	p.Read(func(v replica.View) {
		d, hosts := p.Forwards.Preview(v)
		read(cluster{Directory: d, state: v.State, hosts: hosts})
	})
}

// withPort returns the Directory with its Hosts, as it is once f is stored.
func (c cluster) withPort(f ipam.PortForward) forwards.Directory {
	d := c.Directory
	d.Ports = slices.Clone(d.Ports)
	if i := slices.IndexFunc(d.Ports, func(stored ipam.PortForward) bool { return stored.ListenPort == f.ListenPort }); i >= 0 {
		d.Ports[i] = f
	} else {
		d.Ports = append(d.Ports, f)
	}
	d.SetHosts(c.hosts)
	return d
}

// addition is what a `port add` changes.
type addition struct {
	ipam.PortForward      // the port as it is afterwards
	exists           bool // the port is stored already
	writesPin        bool // the command sets the port's PortPin
	// container is the running container from which the command has taken the pin. It is zero if there is none.
	container forwards.Container
	// hidesClients is true if that container would see a private address in place of each client's.
	hidesClients bool
}

// accept completes a port from the flags in s, and validates it against the cluster. A stored port keeps its pin and its
// network unless s has a Pin.
func (c cluster) accept(f ipam.PortForward, s api.PortForwardSpec) (add addition, err error) {
	pinNode, _, _ := strings.Cut(strings.ToLower(s.Pin), "/")
	switch {
	case c.ByName(f.Node).ID == "":
		return add, refuseUnknownNode(c.state, f.Node)
	case s.Pin != "" && c.ByName(pinNode).ID == "":
		return add, refuseUnknownNode(c.state, pinNode)
	}
	var stored ipam.PortForward
	if i := slices.IndexFunc(c.Ports, func(o ipam.PortForward) bool { return o.Overlaps(f.ListenPort) }); i >= 0 {
		stored = c.Ports[i]
	}
	if f, err = c.resolveName(f, stored, s.Network, s.Pin); err != nil {
		return add, err
	}
	add = addition{PortForward: f, exists: stored.Node != ""}
	if add.exists {
		if err := refuseOtherTarget(f, stored, s.Pin != ""); err != nil {
			return add, err
		}
		add.PortForward, add.Network = stored, f.Network
	}
	if add.exists && s.Pin == "" {
		return add.withMasquerade(s.Masquerade)
	}
	if add, err = c.withTarget(add, s.Pin); err != nil {
		return add, err
	}
	if s.Masquerade != nil {
		add.Masquerade = *s.Masquerade
	}
	return add, c.refuseUnreachable(add.PortForward)
}

// refuseOtherTarget returns an error unless f may replace the stored port that it overlaps.
func refuseOtherTarget(f, stored ipam.PortForward, mayChangeNetwork bool) error {
	moved := stored
	moved.Network = f.Network
	switch {
	case !f.SameTarget(moved):
		other := Describe(stored)
		return api.Errorf(api.CodeConflict, "port %s of node %s is forwarded to %s already", other.Listen(), f.Node, other.Destination()).
			WithHint(takenHint(other, f.AllowFrom))
	case f.Network != stored.Network && !mayChangeNetwork:
		return api.Errorf(api.CodeConflict, "port %s of node %s is forwarded to %s in network %s already", Describe(f).Listen(), f.Node, f.Target, stored.Network).
			WithHint("to move it to network " + f.Network + ", add --pin with the node on which " + f.Target + " runs")
	}
	return nil
}

// withMasquerade applies the flag --masquerade to a stored port that keeps its target.
func (add addition) withMasquerade(given *bool) (addition, error) {
	if given == nil || *given == add.Masquerade {
		return add, nil
	}
	if add.IsLegacy() || add.PinVoid {
		return add, api.Errorf(api.CodeConflict, "port %s of node %s has no recorded target", Describe(add.PortForward).Listen(), add.Node).
			WithHint("add --pin with the node on which " + add.Target + " runs")
	}
	add.Masquerade, add.writesPin = *given, true
	return add, nil
}

// withTarget pins the port to the target that a selector stands for. The consent to masquerade does not pass to another
// target.
func (c cluster) withTarget(add addition, selector string) (addition, error) {
	choice, err := c.chooseTarget(add.PortForward, add.Pin, selector)
	if err != nil {
		return add, err
	}
	isChosen := func(running forwards.Container) bool {
		return running.Target.Node == choice.Node && running.Owner == choice.Owner
	}
	keepsTarget := add.Pin.IsSame(choice.NameOwner) || slices.ContainsFunc(c.withPort(add.PortForward).Containers(add.PortForward), isChosen)
	add.PortPin = ipam.PortPin{Pin: choice.NameOwner, Masquerade: add.Masquerade && keepsTarget}
	add.writesPin, add.hidesClients = true, choice.External
	running := c.withPort(add.PortForward).Containers(add.PortForward)
	if i := slices.IndexFunc(running, isChosen); i >= 0 {
		add.container = running[i]
	}
	return add, nil
}

// refuseUnreachable returns an error if f cannot reach its target.
func (c cluster) refuseUnreachable(f ipam.PortForward) error {
	d := c.withPort(f)
	if len(d.Containers(f)) == 0 && slices.Contains(d.Internal, f.Network) {
		return api.Errorf(api.CodeConflict, "network %s is internal, and no running container called %s is in another one", f.Network, f.Target).
			WithHint("add the container to a network that is not internal, and start it")
	}
	_, all := forwards.Planner{Directory: d, Self: d.ByName(f.Node).ID}.Plan()
	r := all[slices.IndexFunc(all, func(r forwards.Route) bool { return r.PortForward == f })]
	waits := r.Machine.ID == "" || r.Standby // The port waits for its container to start, or for another listener to go away.
	if r.Problem.Code == "" || r.Problem.Code == cause.PortMasquerade || waits {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s", r.Problem.Message).WithHint(r.Problem.Mend)
}

// confirmTarget asks the node of the chosen container for that container's target, which the replicated state may not have
// whole yet, and whether the container would see its clients. If that node does not answer, the addition stays as it is,
// and the node enforces the rule about masquerading later. It fails if the node cannot accept a pin of an external
// service yet; see external.Keeper.RefusePin.
func confirmTarget(ctx context.Context, p *Parts, add addition, s api.PortForwardSpec) (addition, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var node ipam.Node
	p.View(func(state *ipam.State) { node, _ = state.Node(add.container.Node) })
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return add, nil
	}
	s.Node, s.Network, s.Pin, s.DryRun = add.Node, add.Network, node.Name+"/"+add.container.Owner, true
	answer, err := c.AddPortForward(ctx, s)
	if add.Pin.External && api.CodeOf(err) == api.CodeNoLeader {
		return add, err
	}
	if err == nil && answer.Pin.Node == node.Name && answer.Container == add.container.Owner {
		add.Pin, add.hidesClients = answer.Pin, answer.HidesClients
	}
	return add, nil
}

// refuseHiddenClients returns an error if a port would hide its clients from its target without --masquerade.
func refuseHiddenClients(add addition) error {
	if !add.hidesClients || !forwards.NeedsMasquerade(add.PortForward) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s", forwards.MasqueradeFinding(add.Pin).Message).
		WithHint(masqueradeAdvice + ", and then add --masquerade")
}

// commands returns the commands of the log entry that stores the addition. allowFrom is the value of --allow-from.
func (add addition) commands(allowFrom ipam.AllowFrom) []ipam.Command {
	port := ipam.AddPortForward{ListenPort: add.ListenPort, Network: add.Network, Target: add.Target, TargetPort: add.TargetPort, AllowFrom: allowFrom}
	if !add.writesPin {
		return []ipam.Command{port}
	}
	pin := ipam.AddPinnedPortForward{Add: port, Pin: add.Pin, Masquerade: add.Masquerade}
	if !add.exists || !add.Pin.External {
		return []ipam.Command{pin}
	}
	// The stored pin may name a removed service of the same name, whose node accepts only a later revision. An equal value
	// gets no new revision, so the entry stores another value first. No reader sees that value.
	other := pin
	other.Masquerade = !pin.Masquerade
	return []ipam.Command{other, pin}
}

// describe converts the addition to the answer of a dry run.
func (add addition) describe() api.PortForward {
	f := Describe(add.PortForward)
	f.Container, f.HidesClients = add.container.Owner, add.hidesClients
	return f
}
