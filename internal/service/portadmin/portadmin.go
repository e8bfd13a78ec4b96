// Package portadmin implements the API for forwarded ports. It adds, removes and lists them, and diagnoses a broken
// port by asking the listening node and the container's node.
//
// The package runs in the agent. Start reading at portadmin.go.
package portadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// A new port is probed every settleInterval until it answers or settleTime has passed.
const settleTime, settleInterval = 1500 * time.Millisecond, 100 * time.Millisecond

// portForwardLevel is the ipam.Level that introduced forwarded ports.
const portForwardLevel = 4

// Backend implements server.Ports. ID and Name identify the local node.
type Backend struct {
	ID    ipam.NodeID
	Name  string
	Parts service.Ready
	// Firewall reads the host's packet filters. After an error it returns the rules that it could read.
	Firewall func(context.Context) (firewall.Ruleset, error)
}

// AddPortForward implements server.Ports. The listening node checks that the port is free, but this node proposes the
// change, because the listening node may not be a server.
func (b *Backend) AddPortForward(ctx context.Context, s api.PortForwardSpec) (api.PortForward, error) {
	p, err := b.Parts()
	if err != nil {
		return api.PortForward{}, err
	}
	f, err := parseForward(cmp.Or(s.Node, b.Name), s.Port, s.Target)
	if err == nil {
		err = refuseReserved(forwards.Range(f))
	}
	if err != nil {
		return api.PortForward{}, err
	}
	if s.AllowFrom, err = parseAllowFrom(s.AllowFrom); err != nil {
		return api.PortForward{}, err
	}
	f.AllowFrom = s.AllowFrom
	s.Network, s.Pin = strings.ToLower(strings.TrimSpace(s.Network)), strings.TrimSpace(s.Pin)
	if s.Pin != "" {
		if err := preparePin(ctx, p); err != nil {
			return api.PortForward{}, err
		}
	}
	var exists bool
	p.Read(func(v replica.View) { f, exists, err = accept(v, f, s.Network, s.Pin) })
	if restricts := s.AllowFrom != "" && s.AllowFrom != ipam.AllowAny; err == nil && restricts {
		p.View(func(state *ipam.State) { err = refuseOlderMembers(state, ipam.PortAllowFromLevel, "--allow-from") })
	}
	f.AllowFrom = resultingList(f.AllowFrom, s.AllowFrom)
	// A forwarded request is another node's dry run for a port that is to listen here; see checkListener.
	if _, forwarded := server.Forwarded(ctx); err == nil && !forwarded {
		p.View(func(state *ipam.State) { err = refuseRole(state, b.Name) })
	}
	if err == nil && !exists {
		err = b.checkListener(ctx, p, f, s)
	}
	if err != nil {
		return Describe(f), err
	}
	if s.DryRun {
		return b.withWarnings(p, f, Describe(f), exists), nil
	}
	add := ipam.AddPortForward{ListenPort: f.ListenPort, Network: f.Network, Target: f.Target, TargetPort: f.TargetPort, AllowFrom: s.AllowFrom}
	if s.Pin != "" {
		err = p.Propose(ctx, ipam.AddPinnedPortForward{Add: add, Pin: f.Pin})
	} else {
		err = proposeAdd(ctx, p, add)
	}
	if err != nil {
		return api.PortForward{}, err
	}
	out := b.awaitAnswer(ctx, p, f)
	if exists && s.AllowFrom != "" {
		noteUnconfirmedList(out)
	}
	return b.withWarnings(p, f, out, exists), nil
}

// refuseRole returns an error if the named node may not add or remove ports. The leader would refuse too, but only
// after the user has confirmed the port, or has followed another hint on the wrong machine.
func refuseRole(state *ipam.State, node string) error {
	if n, _ := state.NodeByName(node); n.Role == ipam.RoleNode {
		return api.Errorf(api.CodeDenied, "node %s may not change forwarded ports", node).WithHint(hint.ServersOnly)
	}
	return nil
}

// awaitAnswer probes a port that was just added until it answers or settleTime has passed, and returns its status.
func (b *Backend) awaitAnswer(ctx context.Context, p *service.Parts, f ipam.PortForward) api.PortForward {
	query := api.PortForwardQuery{Probe: true, Index: indexOf(p)}
	for deadline := time.Now().Add(settleTime); ; {
		out := b.inspect(ctx, p, []ipam.PortForward{f}, query)[0]
		if out.Problem != nil && out.Problem.Code == cause.PortForward && out.TargetNode == "" && out.PinnedTo == "" { // no container has the name
			p.View(func(s *ipam.State) {
				out.Problem.Mend = input.Suggest(f.Target, targetNames(feeder.HostsOf(s)), out.Problem.Mend)
			})
		}
		isSilent := out.Problem != nil && out.Problem.Code == cause.PortSilent
		if !isSilent || time.Now().After(deadline) || !chans.Sleep(ctx, settleInterval) {
			return out
		}
	}
}

func indexOf(p *service.Parts) (index uint64) {
	p.View(func(s *ipam.State) { index = s.Index() })
	return index
}

// accept fills in a forwarded port's network, and validates the port against the replicated state. If the port is already
// stored with the same target, accept returns the stored port, and exists is true. A selector, which is the value of
// --pin, replaces the stored port's pin and network.
func accept(v replica.View, f ipam.PortForward, network, selector string) (_ ipam.PortForward, exists bool, err error) {
	d, hosts := forwards.DirectoryOf(v), feeder.HostsOf(v.State)
	if d.ByName(f.Node).ID == "" {
		return f, false, refuseUnknownNode(v.State, f.Node)
	}
	if selector != "" {
		f, err = withChosenPin(v.State, d, hosts, f, network, selector)
	} else {
		f.Target, f.Network, err = findNetwork(v.State, hosts, f.Target, network)
	}
	if err != nil {
		return f, false, err
	}
	i := slices.IndexFunc(d.Ports, func(o ipam.PortForward) bool { return o.Overlaps(f.ListenPort) })
	if i < 0 {
		d.Ports = append(d.Ports, f)
		return f, false, refuseUnreachable(d, hosts, f)
	}
	stored, moved := d.Ports[i], d.Ports[i]
	moved.Network, moved.Pin, moved.PinChosen = f.Network, f.Pin, f.PinChosen
	switch {
	case f.SameTarget(moved) && f.PinChosen:
		d.Ports[i] = moved
		return moved, true, refuseUnreachable(d, hosts, moved)
	case f.SameTarget(stored):
		return stored, true, nil
	case f.SameTarget(moved):
		return f, false, api.Errorf(api.CodeConflict, "port %s of node %s is forwarded to %s in network %s already", Describe(f).Listen(), f.Node, f.Target, stored.Network).
			WithHint("to move it to network " + f.Network + ", add --pin with the node on which " + f.Target + " runs")
	}
	other := Describe(stored)
	return f, false, api.Errorf(api.CodeConflict, "port %s of node %s is forwarded to %s already", other.Listen(), f.Node, other.Destination()).
		WithHint(takenHint(other, f.AllowFrom))
}

// refuseUnreachable returns an error if f, which is one of the ports of d, cannot reach its target.
func refuseUnreachable(d forwards.Directory, hosts []zone.Host, f ipam.PortForward) error {
	d.SetHosts(hosts)
	if len(d.Containers(f)) == 0 && slices.Contains(d.Internal, f.Network) {
		return api.Errorf(api.CodeConflict, "network %s is internal, and no running container called %s is in another one", f.Network, f.Target).
			WithHint("add the container to a network that is not internal, and start it")
	}
	_, all := forwards.Planner{Directory: d, Self: d.ByName(f.Node).ID}.Plan()
	r := all[slices.IndexFunc(all, func(r forwards.Route) bool { return r.PortForward == f })]
	waits := r.Machine.ID == "" || r.Standby // The port waits for its container to start, or for another listener to go away.
	if r.Problem.Code != "" && !waits {
		return api.Errorf(api.CodeConflict, "%s", r.Problem.Message).WithHint(r.Problem.Mend)
	}
	return nil
}

// findNetwork resolves a target to a name and a network. If no network is given, the name must be unambiguous or have
// the form NAME.NETWORK.
func findNetwork(s *ipam.State, hosts []zone.Host, typed, given string) (name, network string, err error) {
	if given != "" {
		if _, exists := s.Network(given); !exists {
			return "", "", api.Errorf(api.CodeNotFound, "no network %s", input.Quote(given)).WithHint("`stellar network ls` lists the networks")
		}
		return strings.TrimSuffix(typed, "."+given), given, nil
	}
	var networks []string
	owners := map[string]bool{}
	for _, h := range hosts {
		if h.IsCalled(typed) {
			networks, owners[string(h.Node)+h.Owner] = append(networks, h.Network), true
		}
	}
	slices.Sort(networks)
	networks = slices.Compact(networks)
	if open := slices.DeleteFunc(slices.Clone(networks), func(n string) bool { return s.Access(n).Internal }); len(owners) == 1 && len(open) > 0 {
		networks = open[:1] // all lead to the same container
	}
	switch dot := strings.LastIndexByte(typed, '.'); {
	case len(networks) == 1:
		return typed, networks[0], nil
	case len(networks) > 1:
		return "", "", api.Errorf(api.CodeConflict, "several networks have a container called %s: %s", typed, strings.Join(networks, ", ")).WithHint("name one: --network " + networks[0])
	case dot > 0:
		if _, exists := s.Network(typed[dot+1:]); exists {
			return typed[:dot], typed[dot+1:], nil
		}
	}
	return "", "", refuseUnknownTarget(s, hosts, typed)
}

// checkListener verifies that the listening node owns f's address and that f's ports are free there. The listening
// node then expects the port.
func (b *Backend) checkListener(ctx context.Context, p *service.Parts, f ipam.PortForward, s api.PortForwardSpec) error {
	if f.Node != b.Name {
		var listener ipam.Node
		p.View(func(st *ipam.State) { listener, _ = st.NodeByName(f.Node) })
		if listener.Version.Level() < portForwardLevel {
			return nil // The node is too old for this RPC. The proposal will fail and name the node.
		}
		c, err := p.Relay(ctx, listener.ID, listener.Address)
		s.DryRun = true
		if err == nil {
			_, err = c.AddPortForward(ctx, s)
		}
		return err
	}
	if f.Address.IsValid() && !f.Address.IsLoopback() && hostaddr.InterfaceOf(f.Address) == "" {
		return api.Errorf(api.CodeConflict, "node %s has no interface with the address %s", f.Node, f.Address).
			WithHint("omit the address; behind a cloud's NAT the public address is on no interface")
	}
	taken, err := holderOf(ctx, p, f)
	if taken != "" {
		return api.Errorf(api.CodeConflict, "%s", taken).WithHint("choose another port of the node")
	}
	p.Forwards.Expect(f.ListenPort)
	return err
}

// holderOf describes the program, container or NAT rule that uses one of f's ports on this node. It returns "" if the
// ports are free.
func holderOf(ctx context.Context, p *service.Parts, f ipam.PortForward) (string, error) {
	err := p.Net.PortsFree(ctx, forwards.Range(f).Ports())
	taken, ok := errors.AsType[*publish.TakenError](err)
	if !ok {
		return "", err
	}
	by := taken.Program + " listens there"
	if taken.Rule != "" {
		by = "a NAT rule in " + taken.Rule + " forwards it"
	} else if taken.Program == "" {
		by = "container " + containerName(p, taken.Owner) + " publishes it"
	}
	return fmt.Sprintf("port %d/%s of node %s is taken: %s", taken.Port.HostPort, taken.Port.ProtocolName(), f.Node, by), nil
}

func containerName(p *service.Parts, o ipam.Owner) string {
	for _, e := range p.Agent.Endpoints() {
		if e.Owner == o && e.Name != "" {
			return e.Name
		}
	}
	return o.Namespace + "/" + o.ID
}

// RemovePortForward implements server.Ports.
func (b *Backend) RemovePortForward(ctx context.Context, node, port string) (api.PortForward, error) {
	p, err := b.Parts()
	if err != nil {
		return api.PortForward{}, err
	}
	var all []ipam.PortForward
	p.View(func(s *ipam.State) { all, err = s.PortForwards(), refuseRole(s, b.Name) })
	if err != nil {
		return api.PortForward{}, err
	}
	f, err := Find(all, cmp.Or(node, b.Name), port)
	if err != nil {
		return api.PortForward{}, err
	}
	if err := p.Propose(ctx, ipam.RemovePortForward{ListenPort: f.ListenPort}); err != nil {
		return api.PortForward{}, err
	}
	out := withWarning(Describe(f), remainingFinding(all, f))
	if _, err := b.ask(ctx, p, f.Node, api.PortForwardQuery{Index: indexOf(p)}); err != nil {
		out.Problem = problem(out, f.Node, cause.Finding{
			Code: cause.AgentDown, Mend: cause.FixPeerAgent(f.Node),
			Message: fmt.Sprintf("node %s has not confirmed that the port is closed: %v", f.Node, err),
		})
	}
	return out, nil
}

// Find returns the forwarded port of a node that matches the text in port. The text may omit the address, or name only
// a part of the range.
func Find(all []ipam.PortForward, node, port string) (ipam.PortForward, error) {
	l, err := parseListen(node, port)
	if err != nil {
		return ipam.PortForward{}, err
	}
	var found []ipam.PortForward
	hint := "`stellar port ls` lists the ports"
	for _, f := range all {
		elsewhere, otherProtocol := l, l
		otherProtocol.Protocol = f.Protocol
		elsewhere.Node = f.Node
		if f.ListenPort == l {
			return f, nil
		} else if f.Overlaps(l) {
			found = append(found, f)
		} else if f.Overlaps(elsewhere) {
			hint = "node " + f.Node + " has it: add --node " + f.Node
		} else if f.Overlaps(otherProtocol) {
			hint = "it forwards " + withProtocol(otherProtocol) + ": type that"
		}
	}
	switch len(found) {
	case 0:
		return ipam.PortForward{}, api.Errorf(api.CodeNotFound, "node %.64s does not forward port %.48s", node, port).WithHint(hint)
	case 1:
		return found[0], nil
	}
	return ipam.PortForward{}, api.Errorf(api.CodeConflict, "node %s has several forwards with port %s", node, port).WithHint("type the port as `stellar port ls` shows it")
}

// withProtocol formats a port and its protocol, such as "2222/tcp". If l is a range, only its first port is shown.
func withProtocol(l ipam.ListenPort) string {
	return fmt.Sprintf("%d/%s", l.Port, publish.Port{Protocol: l.Protocol}.ProtocolName())
}
