package diagnose

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/service/catalog"
)

// This file explains the ends of a trace that exist, but are outside the network that the trace needs.

// withUnroutedApp corrects the result of a trace from a network with discovery to an app that has forgotten that network.
// t and err are the result of traceTo.
func (d directory) withUnroutedApp(apps []catalog.UnroutedApp, s api.TraceSpec, t api.Trace, err error) (api.Trace, error) {
	if len(apps) == 0 || isOtherThanNotFound(err) {
		return t, err
	}
	source, sourceErr := d.findWithServices(s.From)
	if sourceErr != nil || source.ref == (api.EndpointRef{}) {
		return t, err
	}
	destination, isKnown := d.containers().Find(t.To.Node, t.To.Container)
	i := slices.IndexFunc(apps, func(app catalog.UnroutedApp) bool {
		if !slices.ContainsFunc(source.alternatives(), func(e place) bool { return e.network == app.Network }) {
			return false
		}
		isTyped := s.To == app.Name || strings.EqualFold(s.To, app.Service)
		if err == nil {
			isApp := destination.Name == app.Name || isTyped && destination.Name == app.Main
			return isKnown && destination.Node == app.Node && isApp
		}
		return isTyped
	})
	if i < 0 {
		return t, err
	}
	app := apps[i]
	if err != nil {
		t.From = d.containerEnd(source)
		t.To = api.TraceEnd{Kind: api.TraceContainer, Node: app.Node, Container: app.Name}
	}
	return trace.WithUnroutedApp(t, app.Network, app.Problem(), app.Fix), nil
}

// withStoppedDestination replaces the error of a trace to a stopped Docker container of a Stellar network. Such a container
// has no endpoint, and a container that keeps crashing is stopped most of the time. It returns any other result unchanged.
func (d directory) withStoppedDestination(s api.TraceSpec, t api.Trace, err error) (api.Trace, error) {
	if !isNotFound(err) {
		return t, err
	}
	source, sourceErr := d.findWithServices(s.From)
	if sourceErr != nil || source.ref == (api.EndpointRef{}) {
		return t, err
	}
	named := d.containersNamed(s.To)
	if len(named) != 1 || named[0].Running || len(named[0].Networks) == 0 {
		return t, err
	}
	return trace.ToStoppedContainer(d.containerEnd(source), named[0]), nil
}

func (d directory) containerEnd(at place) api.TraceEnd {
	return api.TraceEnd{Kind: api.TraceContainer, Node: d.nodeName(at.node), Namespace: at.ref.Namespace, Container: at.ref.Container, Address: at.address}
}

// isOtherThanNotFound reports whether a trace failed for a reason other than an unknown name.
func isOtherThanNotFound(err error) bool { return err != nil && !isNotFound(err) }

// explainOutsider replaces the error for a name that was not found, if a container of containerd outside Stellar's networks
// has that name. It returns any other error unchanged.
func (p *parts) explainOutsider(d directory, err error, ends ...string) error {
	if !isNotFound(err) {
		return err
	}
	return d.explainOutsider(p.Directory.Names(), err, ends...)
}

// explainOutsider is the pure part of parts.explainOutsider. inContainerd holds the names of this node's containers in containerd.
func (d directory) explainOutsider(inContainerd map[events.Key]string, notFound error, ends ...string) error {
	for _, typed := range ends {
		if _, err := d.findWithServices(typed); !isNotFound(err) {
			continue
		}
		want := api.ParseEndpointRef(typed)
		for key, name := range inContainerd {
			fit := server.FitOf(want.Container, key.ID, name, "")
			isInNamespace := want.Namespace == "" || want.Namespace == key.Namespace
			if isInNamespace && (fit == server.FitID || fit == server.FitName) {
				return api.Errorf(api.CodeNotFound, "the container %.128s on node %s is in no Stellar network", typed, d.nodeName(d.preferred)).
					WithHint("create it again with the label stellar.io/network")
			}
		}
		break // The error is about the first end that is missing.
	}
	return notFound
}
