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
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// A new port is probed every settleInterval until it answers or settleTime has passed.
const settleTime, settleInterval = 1500 * time.Millisecond, 100 * time.Millisecond

// Parts are the components of a running node that a Backend uses.
type Parts struct {
	*membership.Member
	Directory *directory.Directory
	Forwards  *forwards.Keeper
	External  *external.Keeper
	Net       *netsetup.Network
}

// Backend implements server.Ports. ID and Name identify the local node.
type Backend struct {
	ID    ipam.NodeID
	Name  string
	Parts func() (*Parts, error)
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
	add, err := b.plan(ctx, p, f, s)
	if err != nil {
		return api.PortForward{}, err
	}
	if s.DryRun {
		return withWiderWarning(p, add.PortForward, add.describe()), nil
	}
	commands := add.commands(s.AllowFrom)
	if err := p.Propose(ctx, commands[0], commands[1:]...); err != nil {
		return api.PortForward{}, err
	}
	out := b.awaitAnswer(ctx, p, add.PortForward)
	if add.exists && s.AllowFrom != "" {
		noteUnconfirmedList(out)
	}
	return withWiderWarning(p, add.PortForward, out), nil
}

// plan works out what a `port add` changes, and checks that the change is possible. A request of another node is a dry
// run, which asks only for the checks of the listener or of the target's node; see checkListener and confirmTarget.
func (b *Backend) plan(ctx context.Context, p *Parts, f ipam.PortForward, s api.PortForwardSpec) (add addition, err error) {
	_, forwarded := server.Forwarded(ctx)
	// An outdated replica could hide a namesake. Unlike a failed proposal, this error proves that nothing has changed.
	if !forwarded && (!s.DryRun || s.Pin != "") {
		if err := membership.Outcome(p.Store.LinearizableRead(ctx)); err != nil {
			return add, err
		}
	}
	readCluster(p, func(c cluster) {
		add, err = c.accept(f, s)
		if err == nil && !forwarded {
			err = refuseRole(c.state, b.Name)
		}
	})
	add.AllowFrom = resultingList(add.AllowFrom, s.AllowFrom)
	checksHere := !forwarded || add.Node == b.Name
	if err == nil && !add.exists && checksHere {
		err = b.checkListener(ctx, p, add.PortForward, s)
	}
	if err != nil {
		return add, err
	}
	if add.container.Node == b.ID {
		add.hidesClients = p.Forwards.HidesClients(add.container, add.Protocol)
		if add.Pin.External {
			err = p.External.RefusePin(add.Pin.Name, b.Name)
		}
	} else if add.container.Node != "" && !forwarded {
		add, err = confirmTarget(ctx, p, add, s)
	}
	if forwarded || err != nil {
		return add, err
	}
	return add, refuseHiddenClients(add)
}

// withWiderWarning warns if the same port admits more clients for the other protocol. status describes the port f.
func withWiderWarning(p *Parts, f ipam.PortForward, status api.PortForward) api.PortForward {
	var all []ipam.PortForward
	p.View(func(s *ipam.State) { all = s.PortForwards() })
	return withWarning(status, widerFinding(all, f))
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
func (b *Backend) awaitAnswer(ctx context.Context, p *Parts, f ipam.PortForward) api.PortForward {
	query := api.PortForwardQuery{Probe: true, Index: indexOf(p)}
	for deadline := time.Now().Add(settleTime); ; {
		out := b.inspect(ctx, p, []ipam.PortForward{f}, query)[0]
		isSilent := out.Problem != nil && out.Problem.Code == cause.PortSilent
		if !isSilent || time.Now().After(deadline) || !chans.Sleep(ctx, settleInterval) {
			return out
		}
	}
}

func indexOf(p *Parts) (index uint64) {
	p.View(func(s *ipam.State) { index = s.Index() })
	return index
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

// checkListener verifies that the listening node owns f's address and that f's ports are free there.
func (b *Backend) checkListener(ctx context.Context, p *Parts, f ipam.PortForward, s api.PortForwardSpec) error {
	if f.Node != b.Name {
		var listener ipam.Node
		p.View(func(st *ipam.State) { listener, _ = st.NodeByName(f.Node) })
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
	return err
}

// holderOf describes the program, container or NAT rule that uses one of f's ports on this node. It returns "" if the
// ports are free.
func holderOf(ctx context.Context, p *Parts, f ipam.PortForward) (string, error) {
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

func containerName(p *Parts, o ipam.Owner) string {
	for _, e := range p.Directory.Endpoints() {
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
	companions, remaining := splitOtherProtocol(all, f, port)
	var removals []ipam.Command
	for _, companion := range companions {
		removals = append(removals, ipam.RemovePortForward{ListenPort: companion.ListenPort})
	}
	if err := p.Propose(ctx, ipam.RemovePortForward{ListenPort: f.ListenPort}, removals...); err != nil {
		return api.PortForward{}, err
	}
	out := withWarning(Describe(f), remainingFinding(remaining, f))
	out = withWarning(out, companionFinding(companions))
	if _, err := b.ask(ctx, p, f.Node, api.PortForwardQuery{Index: indexOf(p)}); err != nil {
		out.Problem = problem(out, f.Node, cause.Finding{
			Code: cause.AgentDown, Mend: service.SilentAgent(f.Node, p.Monitored().ByName(f.Node)).Mend,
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
