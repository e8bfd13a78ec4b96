package agent

import (
	"context"
	"net/netip"
	"time"

	"stellar.io/stellar/events"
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
	// IPv6Ports returns those of the ports published at an IPv4 address that IPv6 clients reach.
	IPv6Ports(addr netip.Addr) []publish.Port
	// EndpointIPv6 returns the IPv6 address of the owner's interface. If IPv6 is enabled but the interface has no
	// address, it returns the reason. The Network assigns the IPv6 addresses, and the agent only reports them.
	EndpointIPv6(o ipam.Owner) (addr netip.Addr, reason string)
	// EndpointIPv6Fix returns the value of Endpoint.IPv6Fix.
	EndpointIPv6Fix(o ipam.Owner) string
	// DockerNetwork returns the Stellar network of a managed Docker network. It returns "" if the Docker network is not
	// managed.
	DockerNetwork(ctx context.Context, name string) (string, error)
	// DockerAttached reports whether an endpoint on a Docker bridge is intact; see netsetup.Network.DockerAttached.
	DockerAttached(o ipam.Owner, addr netip.Addr, pid int) bool
	// ChildOfShim reports whether the parent of process pid is the container's containerd shim. It recognizes the shim
	// by the container ID on its command line. The containers of a pod share one shim, which shows only one ID, so the
	// result can be false even though the process belongs to the container.
	ChildOfShim(pid int, key events.Key) bool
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
	// Endpoints returns all endpoints that lead to the namespace, whoever owns them.
	Endpoints(ctx context.Context) ([]netsetup.Endpoint, error)
	// HasEndpoint reports whether the owner's endpoint leads to the namespace. It is cheaper than Endpoints.
	HasEndpoint(ctx context.Context, o ipam.Owner) (bool, error)
	CloseNS() error
	Close() error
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

func (p process) Endpoints(ctx context.Context) ([]netsetup.Endpoint, error) {
	return p.net.EndpointsIn(ctx, p.Namespace)
}

func (p process) HasEndpoint(ctx context.Context, o ipam.Owner) (bool, error) {
	return p.net.LeadsTo(ctx, o, p.Namespace)
}
