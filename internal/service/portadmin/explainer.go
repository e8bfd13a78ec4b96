package portadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// Explainer is a Backend that explains the targets that exist, but to which no port can lead under the typed name: clients,
// sidecars, and containers outside the cluster's networks. It implements server.Ports.
type Explainer struct {
	*Backend
	// ListServices lists the containers of all nodes. Explainer calls it only for a target that has no address.
	ListServices func(ctx context.Context, project string) (api.ServiceList, error)
}

// request is a `port add`. Its port is the result of parseForward.
type request struct {
	*Parts
	port ipam.PortForward
	spec api.PortForwardSpec
}

// AddPortForward implements server.Ports.
func (e *Explainer) AddPortForward(ctx context.Context, s api.PortForwardSpec) (api.PortForward, error) {
	p, err := e.Parts()
	if _, forwarded := server.Forwarded(ctx); forwarded || err != nil {
		return e.Backend.AddPortForward(ctx, s)
	}
	r := request{Parts: p, spec: s}
	r.spec.Network, r.spec.Pin = strings.ToLower(strings.TrimSpace(s.Network)), strings.TrimSpace(s.Pin)
	if r.port, err = parseForward(cmp.Or(s.Node, e.Name), s.Port, s.Target); err != nil {
		p.View(func(state *ipam.State) { err = cmp.Or(refuseClusterAddress(state, r.port.Target), err) })
		return api.PortForward{}, err
	}
	r.port.AllowFrom, _ = parseAllowFrom(s.AllowFrom) // The Backend refuses an invalid list.
	p.View(func(state *ipam.State) {
		r.port.Target, r.spec.Network = splitNetwork(state, r.port.Target, r.spec.Network)
	})
	if err := e.refusePinAhead(ctx, r); err != nil {
		return api.PortForward{}, err
	}
	f, err := e.Backend.AddPortForward(ctx, s)
	if err != nil && api.CodeOf(err) == api.CodeNotFound {
		err = e.explainNotFound(ctx, r, err)
	}
	return f, err
}

// refusePinAhead refuses to pin a new port to a container that shares a network namespace, because that port would never open.
func (e *Explainer) refusePinAhead(ctx context.Context, r request) error {
	if r.spec.Pin == "" || r.isStored() || r.targetRuns() {
		return nil
	}
	view := e.view(ctx)
	if c, found := r.findOutsider(view); found && sharesNamespace(c) {
		return e.refuse(ctx, r, view, c)
	}
	return nil
}

// explainNotFound replaces the Backend's error about a missing target if it knows what has the target's name.
func (e *Explainer) explainNotFound(ctx context.Context, r request, notFound error) error {
	var refusal error
	r.View(func(s *ipam.State) { refusal = refuseClient(s, r.port.Target) })
	if refusal != nil {
		return refusal
	}
	if r.targetRuns() {
		return notFound
	}
	view := e.view(ctx)
	if c, found := r.findOutsider(view); found {
		return e.refuse(ctx, r, view, c)
	}
	return r.completeHint(notFound)
}

func (e *Explainer) view(ctx context.Context) netmode.View {
	list, _ := e.ListServices(ctx, "") // Without reports, nothing is explained.
	return netmode.ViewOf(list)
}

// refuse returns the error for a container that findOutsider has found.
func (e *Explainer) refuse(ctx context.Context, r request, view netmode.View, c netmode.Container) error {
	if main, isKnown := view.Main(c); isKnown && len(main.Networks) > 0 && !c.Detached {
		return e.refuseSidecar(ctx, r, c, main)
	}
	return r.refuseOutsider(view, c)
}

func (r request) isStored() (stored bool) {
	r.View(func(s *ipam.State) {
		stored = slices.ContainsFunc(s.PortForwards(), func(f ipam.PortForward) bool { return f.ListenPort == r.port.ListenPort && f.Target == r.port.Target })
	})
	return stored
}

// targetRuns reports whether a container in any network of the cluster has the target's name.
func (r request) targetRuns() (runs bool) {
	readCluster(r.Parts, func(c cluster) {
		runs = slices.ContainsFunc(c.hosts, func(h zone.Host) bool { return h.IsCalled(r.port.Target) })
	})
	return runs
}

// splitNetwork separates a target of the form NAME.NETWORK. given is the value of --network.
func splitNetwork(s *ipam.State, target, given string) (name, network string) {
	name, suffix, found := strings.CutLast(target, ".")
	if _, exists := s.Network(suffix); found && name != "" && exists {
		return name, cmp.Or(given, suffix)
	}
	return target, given
}

func sharesNamespace(c netmode.Container) bool { return netmode.IsSidecar(c) || netmode.UsesHost(c) }

// findOutsider returns a running container that has the target's name, but is in no Stellar network itself.
func (r request) findOutsider(view netmode.View) (netmode.Container, bool) {
	node, project, _ := strings.Cut(strings.ToLower(r.spec.Pin), "/")
	for _, c := range view.Containers {
		hasName := strings.EqualFold(c.Name, r.port.Target) || strings.EqualFold(c.Service, r.port.Target)
		isOnNode := node == "" || node == c.Node
		isInProject := project == "" || project == c.Project || strings.EqualFold(project, c.Name)
		isOutside := c.Running && len(c.Networks) == 0
		isPinned := isOnNode && isInProject
		if hasName && isPinned && isOutside {
			return c, true
		}
	}
	return netmode.Container{}, false
}

// need says what the port needs of a target on the named node.
func (r request) need(node string) netmode.Need {
	last := r.port.TargetPort + uint16(forwards.Range(r.port).Count) - 1
	need := netmode.Need{Name: r.port.Target, Ports: external.Ports{{Protocol: r.port.Protocol, First: r.port.TargetPort, Last: last}}}
	r.View(func(s *ipam.State) {
		if netmode.Serves(s, r.spec.Network, node) {
			need.Network = r.spec.Network
		}
	})
	return need
}

// completeHint adds the command for host mode to the hint about an unknown name. Other nodes do not report the containers
// that have nothing to do with the cluster, so the target may be one of those.
func (r request) completeHint(err error) error {
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Hint != hintConnect {
		return err
	}
	need := r.need("")
	if external.ReservesHostPorts(need.Ports) {
		return err
	}
	return refusal.WithHint(hintConnect + "; or if it has network_mode: host, type `" + netmode.AddHostCommand(need) + "` there")
}

// refuseOutsider returns the error for a container that is outside the cluster's networks.
func (r request) refuseOutsider(view netmode.View, c netmode.Container) error {
	need := r.need(c.Node)
	advice := view.Explain(c, need)
	if advice.ExternalName == "" {
		return advice.Refusal()
	}
	f := r.port
	f.Target, f.Network = advice.ExternalName, cmp.Or(need.Network, ipam.DefaultNetwork)
	advice.Fix += "; then " + addHint(f, "", true)
	return advice.Refusal()
}

// refuseSidecar returns the error for a sidecar whose main container is in the cluster. The hint is a command that has passed
// a dry run.
func (b *Backend) refuseSidecar(ctx context.Context, r request, sidecar, main netmode.Container) error {
	problem := fmt.Sprintf("the container %s on node %s shares the network of %s, so the port must lead to that container", sidecar.Name, sidecar.Node, main.Name)
	r.port.Target = strings.ToLower(cmp.Or(main.Service, main.Name))
	r.spec.Target, r.spec.Pin, r.spec.DryRun = Describe(r.port).Destination(), "", true
	add, err := b.plan(ctx, r.Parts, r.port, r.spec)
	if !strings.HasSuffix(add.container.Owner, "/"+main.Container) { // The name alone is ambiguous.
		r.spec.Pin = main.Node + "/" + cmp.Or(main.Project, main.Name)
		add, err = b.plan(ctx, r.Parts, r.port, r.spec)
	}
	if err == nil || refuseHiddenClients(add) != nil {
		return api.Errorf(api.CodeNotFound, "%s", problem).WithHint(addHint(add.PortForward, r.spec.Pin, add.hidesClients))
	}
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok {
		return err
	}
	return api.Errorf(refusal.Code, "%s, but %w", problem, refusal.Err).WithHint(refusal.Hint)
}

// addHint suggests the command that adds a port. The selector for --pin may be empty.
func addHint(f ipam.PortForward, selector string, hidesClients bool) string {
	advice := "type"
	if hidesClients && forwards.NeedsMasquerade(f) {
		advice, f.Masquerade = masqueradeAdvice+", and type", true
	}
	command := AddCommand(Describe(f))
	if selector != "" {
		command += zone.PinFlag(selector)
	}
	return advice + " `" + command + "` here"
}
