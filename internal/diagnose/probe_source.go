package diagnose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/netsetup"
)

// openSource returns the source for probes from a container or a temporary endpoint of this node. The zero ref means the
// host. If the source cannot be opened, its probes report the error. The caller must call closeSource.
func (b *Backend) openSource(ctx context.Context, p *parts, ref api.EndpointRef) (_ probe.Source, closeSource func()) {
	if ref == (api.EndpointRef{}) {
		return probe.Host(), func() {}
	}
	var ns *netsetup.Namespace
	var err error
	if ref.Namespace == netsetup.ProbeNamespace {
		ns, err = b.probes.namespace(p, ref)
	} else {
		ns, err = p.openVerifiedNamespace(ctx, ref)
	}
	if err != nil {
		return probe.Unavailable(err), func() {}
	}
	return probe.In(ns.FD()), func() { _ = ns.Close() } // The namespace was not modified, so a close error does not matter.
}

// openNamespace opens the network namespace of a local endpoint. An external service's namespace has no process.
func (p *parts) openNamespace(e agent.Endpoint) (*netsetup.Namespace, error) {
	if e.PID > 0 {
		return p.Net.OpenPID(e.PID, time.Time{})
	}
	if path := p.Agent.NetNSPath(e.Owner); path != "" && external.IsOwner(e.Owner) {
		return p.Net.OpenPath(path)
	}
	return nil, errors.New("the container has no running process")
}

// openVerifiedNamespace opens the network namespace of a local endpoint, and fails if the endpoint's interface is not in
// that namespace. The caller must close the result.
func (p *parts) openVerifiedNamespace(ctx context.Context, ref api.EndpointRef) (*netsetup.Namespace, error) {
	e, found := p.findEndpoint(ref)
	if !found {
		return nil, api.Errorf(api.CodeNotFound, "no endpoint of container %s on this node", ref)
	}
	var ns *netsetup.Namespace
	var err error
	switch path := p.Agent.NetNSPath(e.Owner); {
	case e.PID != 0:
		ns, err = p.Net.OpenPID(e.PID, time.Now())
	case path != "":
		ns, err = p.Net.OpenPath(path)
	default:
		return nil, api.Errorf(api.CodeConflict, "cannot enter the network namespace of %s: its endpoint is %s", ref, e.State).
			WithHint("`stellar endpoint inspect " + ref.String() + "` shows why")
	}
	if err != nil {
		return nil, withNamespaceCode(fmt.Errorf("%s: %w", ref, err))
	}
	inside, err := p.Net.EndpointsIn(ctx, ns)
	hasInterface := slices.ContainsFunc(inside, func(other netsetup.Endpoint) bool { return other.Addr == e.Address })
	if err == nil && !hasInterface && !e.DockerAddress.IsValid() { // Docker's interfaces are not listed.
		err = api.Errorf(api.CodeConflict, "the interface of %s is not in its network namespace", ref).
			WithHint("`stellar endpoint repair " + ref.String() + "` restores it")
	}
	if err != nil {
		_ = ns.Close() // The descriptor was only read.
		return nil, err
	}
	return ns, nil
}

// withNamespaceCode gives an API code to the error of opening a namespace.
func withNamespaceCode(err error) error {
	switch {
	case errors.Is(err, netsetup.ErrHostNamespace):
		return api.Errorf(api.CodeDenied, "%w", err)
	case errors.Is(err, netsetup.ErrNotNamespace), errors.Is(err, netsetup.ErrProcessGone), errors.Is(err, os.ErrNotExist):
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	return err
}

// findEndpoint returns the local endpoint of a container. If ref names an interface, the endpoint must have it.
func (p *parts) findEndpoint(ref api.EndpointRef) (agent.Endpoint, bool) {
	for _, e := range p.Directory.Endpoints() {
		isOfContainer := e.Key.Namespace == ref.Namespace && e.Key.ID == ref.Container
		if isOfContainer && (ref.Ifname == "" || e.Ifname == ref.Ifname) {
			return e, true
		}
	}
	return agent.Endpoint{}, false
}
