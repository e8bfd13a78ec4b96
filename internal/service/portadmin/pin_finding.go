package portadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// serverFor names a node on which an operator can change a port of the listener. It prefers the listener.
func serverFor(s *ipam.State, listener string) (name string) {
	for n := range s.Nodes() {
		isServer := !n.Removed && n.Role == ipam.RoleServer
		if isServer && (name == "" || n.Name == listener) {
			name = n.Name
		}
	}
	return name
}

// surroundings holds what the replicated state adds to the finding about a port that leads nowhere.
type surroundings struct {
	hosts          []zone.Host // all containers of the cluster
	networkRemoved bool        // the port's network no longer exists
	server         string      // see serverFor
}

func surroundingsOf(p *service.Parts, f ipam.PortForward) (around surroundings) {
	p.View(func(s *ipam.State) {
		_, exists := s.Network(f.Network)
		_, hasCluster := s.Cluster()
		around = surroundings{hosts: feeder.HostsOf(s), networkRemoved: hasCluster && !exists, server: serverFor(s, f.Node)}
	})
	return around
}

// withOtherTargets extends the problem of a listener's port by the running targets that have the port's name, and by the
// commands that move the port to them.
func withOtherTargets(d forwards.Directory, r forwards.Route, around surroundings) cause.Finding {
	found, f, others := r.Problem, describe(r), d.Excluded(r.PortForward)
	last := cmp.Or(d.PinOf(r.PortForward), d.HistoryOf(r.ListenPort).Present)
	isClosed := r.Machine.ID == ""
	if isClosed {
		others = append(others, inOtherNetworks(d, r.PortForward, last, around)...)
	}
	if len(others) == 0 {
		if found.Mend == "" {
			found.Mend = "start the port's target, and then " + typeOn(around.server, PinCommand(f, "NODE"))
		}
		return found
	}
	fixes := []string{found.Mend, pinFixes(f, others, around.server)}
	if isClosed {
		found.Message += "; running under that name: " + listChoices(f, others)
		hasMoved := slices.ContainsFunc(others, func(c forwards.Choice) bool { return last.IsSame(c.PortTarget) })
		nodeRemoved := last.Node != "" && d.ByName(last.Node).ID == ""
		switch {
		case around.networkRemoved || nodeRemoved || hasMoved:
			fixes[0] = ""
		case last.Node != "" && !last.External:
			fixes[0] = "to keep the port's target, start " + last.String()
		}
		// A new name on the target's own machine most often comes from a renamed folder.
		if slices.ContainsFunc(others, func(c forwards.Choice) bool { return c.Node == last.Node }) {
			slices.Reverse(fixes)
		}
	}
	found.Mend = strings.Join(slices.DeleteFunc(fixes, func(fix string) bool { return fix == "" }), "; or ")
	return found
}

// inOtherNetworks returns the targets in other networks that may have replaced last, the last target of f. Many projects
// have a service such as web, so only the machine of last counts while that machine and the port's network exist.
func inOtherNetworks(d forwards.Directory, f ipam.PortForward, last ipam.PortTarget, around surroundings) (all []forwards.Choice) {
	lastNode := d.ByName(last.Node).ID
	var networks []string
	for _, h := range around.hosts {
		if h.IsCalled(f.Target) && h.Network != f.Network && !slices.Contains(d.Internal, h.Network) {
			networks = append(networks, h.Network)
		}
	}
	slices.Sort(networks)
	known := d.Choices(f)
	for _, f.Network = range slices.Compact(networks) {
		d.Ports = []ipam.PortForward{f}
		d.SetHosts(around.hosts)
		for _, c := range d.Choices(f) {
			mayHaveReplaced := c.Node == last.Node || lastNode == "" || around.networkRemoved
			isKnown := slices.ContainsFunc(known, func(other forwards.Choice) bool { return other.IsSame(c.PortTarget) })
			if mayHaveReplaced && !isKnown {
				all, known = append(all, c), append(known, c)
			}
		}
	}
	return all
}

// returnFinding returns a finding if the former target of a listener's port runs beside the present one, or else the zero
// finding. server is the result of serverFor.
func returnFinding(d forwards.Directory, f ipam.PortForward, server string) cause.Finding {
	present, former, found := d.Returned(f)
	if !found {
		return cause.Finding{}
	}
	return finding(cause.PortPin, pinFixes(Describe(f), []forwards.Choice{present, former}, server),
		"the port stays with %s, but its former target, %s, runs again", present, former)
}

// Checks returns a warning for the node's status for each of its ports whose former target runs again.
func Checks(p *service.Parts) (checks []api.Check) {
	all, d := p.Forwards.Routes()
	self := d.ByID(p.Subnet.Node).Name
	var server string
	p.View(func(s *ipam.State) { server = serverFor(s, self) })
	for _, r := range all {
		if found := returnFinding(d, r.PortForward, server); r.Node == self && found.Code != "" {
			reason := "port " + describe(r).Listen() + ": " + found.Message
			checks = append(checks, api.Check{Name: found.Code, State: api.Warn, Reason: reason}.WithFix(found.Mend))
		}
	}
	return checks
}

// ReplacementWarnings names the ports that stay pinned to a node which this node has replaced under another name.
func (b *Backend) ReplacementWarnings(ctx context.Context, replaced string) (warnings []string) {
	p, err := b.Parts()
	if err != nil || replaced == "" || replaced == b.Name {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_ = p.Store.WaitLeader(wait) // After a timeout, use the ports that the replica has.
	var ports []ipam.PortForward
	p.View(func(s *ipam.State) { ports = s.PortForwards() })
	for _, f := range b.inspect(ctx, p, ports, api.PortForwardQuery{}) { // A listener may have a pin that is not replicated.
		if f.Pin.Node != replaced {
			continue
		}
		var server string
		p.View(func(s *ipam.State) { server = serverFor(s, f.Node) })
		warnings = append(warnings, fmt.Sprintf("port %s of node %s stays pinned to %s, and does not lead to this node; start its target here, and then %s",
			f.Listen(), f.Node, f.Pin, typeOn(server, PinCommand(f, b.Name))))
	}
	return warnings
}
