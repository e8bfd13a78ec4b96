package agent

import (
	"context"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// Network is the kernel's side. All methods are idempotent.
type Network interface {
	// OpenPID opens a task's init process and its namespace, through the gate.
	OpenPID(pid int, startedBefore time.Time) (Process, error)
	// OpenPath opens a namespace without a process, through the gate.
	OpenPath(path string) (Process, error)
	// Detach removes the owner's endpoint and confirms that it is gone.
	Detach(ctx context.Context, o ipam.Owner) error
	List(ctx context.Context) ([]netsetup.Endpoint, error)
	// Inhabited reports whether a process lives in the namespace of the owner's endpoint.
	Inhabited(ctx context.Context, o ipam.Owner) (bool, error)
	// Publish makes what the owner publishes at its address exactly these ports; none: nothing.
	// It costs nothing when nothing changes. A port that somebody else has is a
	// *publish.TakenError, and then nothing of the owner's is published anew.
	Publish(ctx context.Context, o ipam.Owner, addr netip.Addr, ports []publish.Port) error
}

// Process is the init process of a task and, until CloseNS, its network
// namespace. See netsetup.Namespace, which it is.
type Process interface {
	PID() int
	ID() netsetup.NSID // of the namespace
	Exited() bool
	WaitExit(ctx context.Context) error
	Parked() bool
	// Attach makes the endpoint in the namespace, or finds it there; s.NS is filled in.
	Attach(ctx context.Context, s netsetup.Spec) (netsetup.Endpoint, netsetup.Timing, error)
	// Endpoint is one that leads to the namespace, whoever owns it.
	Endpoint(ctx context.Context) (netsetup.Endpoint, bool, error)
	CloseNS() error
	Close() error
}

// endpointLister is an optional part of a Process.
type endpointLister interface {
	// endpoints returns all that lead to the namespace, whoever owns them.
	endpoints(ctx context.Context) ([]netsetup.Endpoint, error)
}

// linkChecker is an optional part of a Process.
type linkChecker interface {
	// hasEndpoint reports whether the owner's endpoint leads to the namespace. It is cheap.
	hasEndpoint(ctx context.Context, o ipam.Owner) (bool, error)
}

// endpointsIn returns the endpoints that lead to the namespace of p.
func endpointsIn(ctx context.Context, p Process) ([]netsetup.Endpoint, error) {
	if l, ok := p.(endpointLister); ok {
		return l.endpoints(ctx)
	}
	e, ok, err := p.Endpoint(ctx)
	if !ok {
		return nil, err
	}
	return []netsetup.Endpoint{e}, err
}

// Kernel makes the Network of an Agent from the real one.
func Kernel(n *netsetup.Network) Network { return kernel{n} }

type kernel struct{ *netsetup.Network }

func (k kernel) OpenPID(pid int, startedBefore time.Time) (Process, error) {
	ns, err := k.Network.OpenPID(pid, startedBefore)
	if err != nil {
		return nil, err
	}
	return process{ns, k.Network}, nil
}

func (k kernel) OpenPath(path string) (Process, error) {
	ns, err := k.Network.OpenPath(path)
	if err != nil {
		return nil, err
	}
	return process{ns, k.Network}, nil
}

type process struct {
	*netsetup.Namespace
	net *netsetup.Network
}

func (p process) Attach(ctx context.Context, s netsetup.Spec) (netsetup.Endpoint, netsetup.Timing, error) {
	s.NS = p.Namespace
	return p.net.Attach(ctx, s)
}

func (p process) Endpoint(ctx context.Context) (netsetup.Endpoint, bool, error) {
	return p.net.EndpointIn(ctx, p.Namespace)
}

func (p process) endpoints(ctx context.Context) ([]netsetup.Endpoint, error) {
	return p.net.EndpointsIn(ctx, p.Namespace)
}

func (p process) hasEndpoint(ctx context.Context, o ipam.Owner) (bool, error) {
	return p.net.LeadsTo(ctx, o, p.Namespace)
}
