package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// departure describes a node that is about to leave or to be removed. Its methods predict which objects ipam.RemoveNode
// will delete.
type departure struct {
	node        api.Node
	force, dead bool
}

// nodeInventory lists the cluster objects that the removal of a node may delete.
type nodeInventory struct {
	ports      []api.PortForward
	placements []api.Placement
	subnets    []api.Subnet
	networks   []api.Network
	grants     []api.NetworkGrant
	settings   []api.Setting
	tokens     []api.Token
}

// warnOfLosses prints a warning that lists everything the cluster loses when the node is removed. It omits the node's
// subnet in the default network, because the confirmation prompt shows that subnet. A failed request to the agent
// causes only a further warning, and does not stop the removal.
func (d departure) warnOfLosses(ctx context.Context, cl *client.Client, stderr io.Writer) {
	if !d.isTombstone() {
		warnOfClients(ctx, cl, stderr, d.node.Name, "will be cut off")
	}
	losses := d.losses(d.readInventory(ctx, cl, stderr))
	if len(losses) > 0 {
		fmt.Fprintf(stderr, "warning: with node %s, the cluster loses:\n", printable(d.node.Name))
	}
	for _, loss := range losses {
		fmt.Fprintf(stderr, "  %s\n", printable(loss))
	}
}

// readInventory fetches the inventory from the agent. If a request fails, it prints a warning and leaves the
// corresponding list empty.
func (d departure) readInventory(ctx context.Context, cl *client.Client, stderr io.Writer) (in nodeInventory) {
	var err error
	warnOfFailure := func(what string) {
		if err != nil {
			fmt.Fprintf(stderr, "warning: cannot list the %s that are removed with node %s: %s\n", what, printable(d.node.Name), printable(err.Error()))
		}
	}
	in.ports, err = cl.PortForwards(ctx, api.PortForwardQuery{})
	if api.CodeOf(err) == api.CodeNoLeader { // The node is not up, so the other requests would fail alike.
		warnOfFailure("ports, services and networks")
		return in
	}
	warnOfFailure("forwarded ports")
	in.placements, err = cl.Placements(ctx)
	warnOfFailure("services")
	in.subnets, err = cl.Subnets(ctx)
	warnOfFailure("subnets and networks")
	if err == nil { // without the subnets, every network would look unused
		in.networks, in.grants, err = cl.Networks(ctx)
		warnOfFailure("networks")
	}
	in.settings, err = cl.Settings(ctx)
	warnOfFailure("settings")
	if d.revokesTokens() {
		in.tokens, err = cl.Tokens(ctx)
		warnOfFailure("join tokens")
	}
	return in
}

// losses returns one line of text for each object that the node's removal deletes.
func (d departure) losses(in nodeInventory) []string {
	// A node that was already removed has no ports, services or roles left. Do not look them up by name, because a new
	// node may have taken that name.
	if d.isTombstone() {
		return slices.Concat(d.lostSubnets(in), d.lostNetworks(in))
	}
	return slices.Concat(d.lostPorts(in), d.lostTargets(in), d.lostExits(in), d.lostServices(in), d.lostSubnets(in), d.lostNetworks(in), d.lostSettings(in), d.lostTokens(in))
}

func (d departure) isTombstone() bool { return d.node.Status == api.NodeRemoved }

func (d departure) lostPorts(in nodeInventory) (lines []string) {
	for _, f := range in.ports {
		if f.Node != d.node.Name {
			continue
		}
		lines = append(lines, fmt.Sprintf("the forwarded port %s to %s in network %s; %s", f.Listen(), f.Destination(), f.Network, successorText(in.ports, f)))
	}
	return lines
}

// lostTargets describes the ports of other nodes that are pinned to the node. A labelled service keeps its ports.
func (d departure) lostTargets(in nodeInventory) (lines []string) {
	for _, f := range in.ports {
		if f.Pin.Node == d.node.Name && f.Node != d.node.Name && !f.Pin.ByLabel {
			lines = append(lines, fmt.Sprintf("the target of port %s of node %s, %s, so that the port closes; to give the port another target, type on a control node: `%s`",
				f.Listen(), f.Node, f.Pin, portadmin.PinCommand(f, "NODE")))
		}
	}
	return lines
}

// successorText says whether a port of another node can replace f. A port with a different allow-list cannot, so the
// text then has the command that gives it f's list.
func successorText(ports []api.PortForward, f api.PortForward) string {
	alike := slices.DeleteFunc(slices.Clone(ports), func(other api.PortForward) bool { return !isAlike(other, f) })
	if len(alike) == 0 {
		return "no other node forwards it"
	}
	if i := slices.IndexFunc(alike, func(other api.PortForward) bool { return other.AllowFrom == f.AllowFrom }); i >= 0 {
		return fmt.Sprintf("port %s of node %s stays", alike[i].Listen(), alike[i].Node)
	}
	other := alike[0]
	difference, remedy := "admits all clients", "give it this port's allow-list"
	if other.AllowFrom != "" {
		difference = "admits only " + string(other.AllowFrom)
	}
	if f.AllowFrom == "" {
		remedy = "open it to all clients"
	}
	other.AllowFrom = cmp.Or(f.AllowFrom, ipam.AllowAny)
	return fmt.Sprintf("port %s of node %s does not replace it, because that port %s; to %s, type `%s`",
		other.Listen(), other.Node, difference, remedy, portadmin.AddCommand(other))
}

// lostExits describes the networks that leave through the node. Their setting stays, so that their traffic stops.
func (d departure) lostExits(in nodeInventory) (lines []string) {
	for _, n := range in.networks {
		if n.Exit == d.node.Name {
			lines = append(lines, fmt.Sprintf("the exit of network %s, which has no internet until you type `stellar network set %[1]s --exit NODE`", n.Name))
		}
	}
	return lines
}

// isAlike reports whether two forwarded ports of different nodes have the same target, protocol and reach.
func isAlike(other, f api.PortForward) bool {
	sameTarget := other.Network == f.Network && other.Destination() == f.Destination()
	sameKind := other.Protocol == f.Protocol && other.Reach == f.Reach
	return other.Node != f.Node && sameTarget && sameKind
}

func (d departure) lostServices(in nodeInventory) (lines []string) {
	for _, p := range in.placements {
		if p.Node == d.node.Name && p.Recorded && len(p.Services) > 0 {
			lines = append(lines, fmt.Sprintf("the record of its services in project %s: %s", p.Project, strings.Join(p.Services, ", ")))
		}
	}
	return lines
}

// owns reports whether the subnet belongs to the departing node. Comparing names is not enough, because a new node can
// reuse the name of a removed node. owns therefore also checks the subnet's state, which is SubnetQuarantined for a
// removed node and SubnetHeld for a current member.
func (d departure) owns(s api.Subnet) bool {
	state := api.SubnetHeld
	if d.isTombstone() {
		state = api.SubnetQuarantined
	}
	return s.Node == d.node.Name && s.State == state
}

// frees reports whether the removal makes the node's subnets available for reuse. After a forced removal, the node may
// still be using its subnets. They stay reserved until the user declares the node dead.
func (d departure) frees() bool {
	if d.isTombstone() {
		return d.dead
	}
	return d.dead || !d.force
}

func (d departure) lostSubnets(in nodeInventory) (lines []string) {
	fate := "is quarantined"
	if d.frees() {
		fate = "becomes free"
	} else if d.isTombstone() {
		return nil
	}
	for _, s := range in.subnets {
		if d.owns(s) && s.Network != ipam.DefaultNetwork {
			lines = append(lines, fmt.Sprintf("its subnet %s of network %s, which %s", s.Subnet, s.Network, fate))
		}
	}
	return lines
}

// lostNetworks describes the compose networks that are deleted with the node, one per line. A network is deleted if no
// remaining node uses it. The access rules (grants) of these networks are listed too.
func (d departure) lostNetworks(in nodeInventory) (lines []string) {
	var lost []string
	for _, n := range in.networks {
		if n.Project != "" && !d.leavesSubnetIn(in, n.Name) && !d.projectKeepsNetworks(in, n.Project) {
			lost = append(lost, n.Name)
			subject := "the network " + n.Name
			if !project.IsPlaceholder(n.Project) {
				subject += " of project " + n.Project
			}
			lines = append(lines, subject+", with its settings and reservations")
		}
	}
	for _, g := range in.grants {
		if slices.Contains(lost, g.From) || slices.Contains(lost, g.To) {
			lines = append(lines, fmt.Sprintf("the grant from network %s to %s, for %s", g.From, g.To, cmp.Or(g.Port, "all ports")))
		}
	}
	return lines
}

// leavesSubnetIn reports whether any subnet of the network is still allocated after the node's removal. A subnet that
// stays reserved (quarantined) for a removed node counts as allocated.
func (d departure) leavesSubnetIn(in nodeInventory, network string) bool {
	return slices.ContainsFunc(in.subnets, func(s api.Subnet) bool {
		freedByRemoval := d.owns(s) && d.frees()
		freed := s.State == api.SubnetFree || freedByRemoval
		return s.Network == network && !freed
	})
}

// projectKeepsNetworks reports whether the named compose project keeps all its networks once the departing node is
// gone. That is the case if the project has been spread over several nodes and is still up on a remaining node.
func (d departure) projectKeepsNetworks(in nodeInventory, name string) bool {
	departs := func(p api.Placement) bool { return p.Node == d.node.Name && !d.isTombstone() }
	return project.KeepsNetworks(name, slices.DeleteFunc(slices.Clone(in.placements), departs))
}

func (d departure) lostSettings(in nodeInventory) (lines []string) {
	for _, s := range in.settings {
		switch {
		case s.Key == api.SettingRouter+d.node.ID:
			lines = append(lines, "its setting router="+s.Value)
		case s.Key == ipam.SettingRelay && s.Value == d.node.Name:
			lines = append(lines, "its relay between the nodes behind NATs; another node with a public address takes over, if there is one")
		}
	}
	return lines
}

// revokesTokens reports whether the removal may revoke the cluster's unused join tokens. A server node may know these
// tokens. If that node is forced out and may still be running, the tokens are no longer safe.
func (d departure) revokesTokens() bool {
	distrusted := d.force && !d.dead && !d.node.Self
	return distrusted && d.node.Role != api.RoleNode && d.node.Role != api.RoleRouter
}

func (d departure) lostTokens(in nodeInventory) (lines []string) {
	condition := ""
	if d.node.Role == api.RoleFollower {
		condition = ", if the node joined as a control node"
	}
	for _, t := range in.tokens {
		if t.State == api.TokenValid {
			lines = append(lines, "the unused join token "+t.ID+condition)
		}
	}
	return lines
}
