package trace

import (
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/routes"
)

// Facts describe one node's part of a path: what the cluster's state expects, and the snapshots of what the kernel has.
type Facts struct {
	Node          string
	Local, Remote api.TraceEnd
	IPv6          bool // see UseIPv6
	// Switched: both ends are containers of this node: the bridge alone is between them.
	// Never where each container has a route of its own.
	Switched bool
	// FastPath: TCP and UDP between the two ends take it on this node.
	FastPath bool
	// SameNode: both ends are on this node.
	SameNode bool
	// Answering: Local answers to what Remote has sent.
	Answering bool
	// Port is the TCP port of the end that answers; 0: the trace is about all traffic.
	Port uint16
	// Bound: the packets have Local's address before they are routed, so source rules apply.
	Bound bool
	// NextHop is the address of Remote's node; zero: it has none, or is this one.
	NextHop    netip.Addr
	Router     netip.Addr   // an infrastructure router that leads to that node, and then NextHop; zero: none
	Tunnel     Tunnel       // to that node; zero: it is on a link of this one
	PeerSubnet netip.Prefix // that Remote's address is in; zero outside
	HostIP     netip.Addr   // of this node, as peers know it
	// PeerRoute is the state of the route to PeerSubnet. Collect derives it from Wants, and only if the route is wrong.
	PeerRoute routes.Status
	Wants     routes.Wants
	// Only check sets Uplinks, and OtherRanges: the ranges of the named networks outside Network.
	Uplinks     []string
	OtherRanges []netip.Prefix

	// RemoteBridge is the bridge of Remote, if that is a container of this node and the host routes to it.
	RemoteBridge string
	// Lease is set if Local uses Docker's interface. Local has Docker's address then, and BridgeName is Docker's bridge.
	Lease netip.Addr
	// ConnectedAddress is set if Local is in a connected Docker network. It is the container's address in that network.
	ConnectedAddress netip.Addr
	// NoDNSRoute is true if Local uses only Docker's resolver, and therefore has no route to the node's DNS address.
	NoDNSRoute bool
	// InDocker: a bridge of Docker is this node's part of Local's network.
	InDocker bool
	Wall     Wall
	// Ingress is what the network of Local says of Remote, a source outside the cluster.
	Ingress Wall
	// Closed is set if this node refuses the connection, whatever the networks' settings are.
	Closed Wall
	// Secondary is true if Local is a container whose way out is not Stellar's interface.
	Secondary bool

	Network, Subnet netip.Prefix
	Gateway         netip.Addr // of this node's containers
	DNS             netip.Addr // their DNS server; zero: switched off
	// Query is why a query of Local to DNS has failed, nil if it was answered; see Queried.
	Query   error
	Queried bool
	// DNSServerFails is true if the query has failed and the agent's status warns about the DNS server.
	DNSServerFails bool
	// DockerMajor is dockerd's major version if the packets leave by a bridge of Docker, or 0.
	DockerMajor int
	// InsideAddress is this node's address within the cluster. It is set if Remote reaches the node from the internet instead.
	InsideAddress netip.Addr
	// Routed: there is no bridge, each container has a route and a gateway of its own.
	Routed     bool
	Masquerade bool // as configured
	BridgeName string

	// Exit is nil unless the packets use a network's exit. Tunnel then leads to the exit node.
	Exit *Exit

	Client   *Client // nil: Local is no WireGuard client
	Endpoint Endpoint
	// AgentDown is true if this node's agent does not run. Only check evaluates paths then.
	AgentDown bool

	Place
	Host *host.Snapshot
	// Container is nil if Local is no container, or if its namespace could not be read. ContainerErr then says why.
	Container    *host.Snapshot
	ContainerErr string
	// Answers has the MAC addresses that answer ARP for the next hop. Asked is true if a request was sent.
	Answers []string
	Asked   bool
}

// Place locates the local end of a path on this node.
type Place struct {
	// NS is the container's network namespace, or -1. The caller keeps it open until it closes the facts.
	NS                      int
	PID                     int // of a process in NS, or 0
	Ifname, HostIfname, MAC string
	// RemoteIfname and RemoteMAC are set if the remote end is another container of this node.
	RemoteIfname, RemoteMAC string
	// ArrivalMAC is the address to which the other node sends, if that is known.
	ArrivalMAC string
}

// Wall is what the cluster's networks say of the way; zero: both ends are in one, or no
// network has to do with it.
type Wall struct {
	Rule string    // which decides
	Fix  cause.Fix // opens the path; zero if the path is open
}

func (w Wall) blocks() bool { return w.Fix.Text != "" }

// Tunnel leads to a node on another link.
type Tunnel struct {
	Device string
	Relay  string        // the node that it passes; "": none
	RTT    time.Duration // zero: not known
	Wrong  cause.Finding // zero: it answers; without a device it is about the router or the lack of one
}

// Endpoint is what the agent knows of the container.
type Endpoint struct {
	Known      bool
	Up         bool
	State      string
	Reason     string
	RejectCode string
	Name       string // that Docker or nerdctl has given it; "": none
	// Network is set if the container is in several networks. Siblings has its interfaces in the other networks.
	Network  string
	Siblings []string
}

// gatewayDev returns the host's interface on which the container's packets arrive: the bridge, or the host's end of
// the veth pair. If Local is the host, that container is Remote.
func (f *Facts) gatewayDev() string {
	switch {
	case !f.Routed:
		return f.BridgeName
	case f.Local.Kind != api.TraceContainer:
		return f.RemoteIfname
	}
	return f.HostIfname
}

// outDev returns the interface by which packets for Remote leave the host.
func (f *Facts) outDev() string {
	switch {
	case f.RemoteBridge != "":
		return f.RemoteBridge
	case f.SameNode:
		return f.RemoteIfname
	}
	return f.Uplink().Name
}

// link returns an interface of the host. Its index is 0 if it does not exist.
func (f *Facts) link(name string) nlx.Link {
	l, _ := f.Host.Link(name)
	return l
}

// outRoute returns the host's route for Local's packets to Remote.
func (f *Facts) outRoute() host.Route {
	if f.Local.Kind != api.TraceContainer {
		return f.Host.RouteTo(f.Remote.Address)
	}
	return f.Host.RouteFrom(f.gatewayDev(), f.Local.Address, f.Remote.Address)
}

// uplinkRoute is like outRoute, but falls back to the route of the host's own packets.
func (f *Facts) uplinkRoute() host.Route {
	if r := f.outRoute(); r.Err == nil && r.Type != 0 {
		return r
	}
	return f.Host.RouteTo(f.Remote.Address)
}

// Uplink returns the interface by which packets leave for another machine. Without a route, it is the interface with
// the node's address.
func (f *Facts) Uplink() nlx.Link {
	if f.SameNode {
		return nlx.Link{}
	}
	if r := f.uplinkRoute(); r.Usable() && (r.Dev != f.gatewayDev() || f.Client != nil) {
		return f.link(r.Dev)
	}
	return f.link(f.Host.LinkWith(f.HostIP))
}

// arrival returns the interface on which packets from another machine arrive.
func (f *Facts) arrival() nlx.Link {
	if f.SameNode {
		return nlx.Link{}
	}
	if f.Tunnel.Device != "" {
		return f.link(f.Tunnel.Device)
	}
	if f.ArrivalMAC != "" {
		for _, l := range slices.Backward(f.Host.Links) {
			if l.HardwareAddr.String() == f.ArrivalMAC && l.Group != noderules.LinkGroup && l.MasterIndex == 0 {
				return l
			}
		}
	}
	if f.Remote.Kind == api.TraceOutside {
		return f.Uplink()
	}
	return f.link(f.Host.LinkWith(f.HostIP))
}

// nextHopAddr returns the neighbour on the uplink to which the host sends. It is zero without one, as in a tunnel.
func (f *Facts) nextHopAddr() netip.Addr {
	r := f.uplinkRoute()
	if f.SameNode || r.Type == unix.RTN_LOCAL || f.Tunnel.Device != "" {
		return netip.Addr{}
	}
	return r.NextHop(f.Remote.Address)
}
