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
// Local is the end of the path that is on this node.
type Facts struct {
	Node          string
	Local, Remote api.TraceEnd
	IPv6          bool // see UseIPv6
	// RemoteName is set if Remote is a sample address that stands for more, such as "network back".
	RemoteName string
	// Port is the server's TCP port, or 0 for a trace of all traffic.
	Port      uint16
	Answering bool // Local is the server
	SameNode  bool // Remote is on this node too
	Switched  bool // both ends are containers, with only a bridge between them
	FastPath  bool // TCP and UDP between the ends take this node's fast path

	// The configuration of this node. Network, Subnet, Gateway, Routed and BridgeName describe Local's network.
	Network, Subnet netip.Prefix
	Gateway         netip.Addr
	Routed          bool // there is no bridge, and each container has its own route
	BridgeName      string
	Masquerade      bool
	HostIP          netip.Addr // the address by which other nodes know this one
	DNS             netip.Addr // zero if Stellar's DNS server is off
	// InsideAddress is this node's address within the cluster. It is set if Remote reaches the node from the internet.
	InsideAddress netip.Addr
	// Only check sets AgentDown, Uplinks, and OtherRanges: the ranges of the named networks outside Network.
	AgentDown   bool
	Uplinks     []string
	OtherRanges []netip.Prefix

	// The local container or WireGuard client.
	Endpoint                Endpoint
	Client                  *Client // nil unless Local is a client
	NS                      int     // the container's open network namespace, or -1
	PID                     int     // of a process in NS, or 0
	Ifname, HostIfname, MAC string
	Secondary               bool // the container's default route is not Stellar's
	Bound                   bool // the packets have their source address before routing, so source rules apply
	NoDNSRoute              bool // the container uses only Docker's resolver, and has no route to DNS

	// Lease is set if Local uses Docker's interface. Local has Docker's address then, and BridgeName is Docker's bridge.
	Lease netip.Addr
	// ConnectedAddress is the container's address in a connected Docker network, if it is in one.
	ConnectedAddress netip.Addr
	InDocker         bool // a bridge of Docker is this node's part of Local's network
	DockerMajor      int  // dockerd's major version if the packets leave by a bridge of Docker, or 0

	// These fields are set if Remote is a container of this node. RemoteBridge is set if the host routes to a bridge.
	RemoteIfname, RemoteMAC, RemoteBridge string

	// These fields are set if Remote is on another node.
	PeerSubnet netip.Prefix // contains Remote's address
	NextHop    netip.Addr   // that node's address, or Router
	Router     netip.Addr   // the infrastructure router that leads to that node, if any
	Tunnel     Tunnel       // zero if that node shares a link with this one
	ArrivalMAC string       // the address to which that node sends, if it is known
	// PeerRoute is the state of the route to PeerSubnet. Collect derives it from Wants, and only if the route is wrong.
	PeerRoute routes.Status
	Wants     routes.Wants
	// Exit is nil unless the packets use a network's exit. Tunnel then leads to the exit node.
	Exit *Exit

	Isolation Policy // between the networks of the two ends
	Ingress   Policy // of Local's network, for a source outside the cluster
	Closed    Policy // set if this node refuses the connection, whatever the networks' settings are

	// Queried is true if Local has sent a DNS query, and Query is its error.
	Queried bool
	Query   error
	// DNSServerFails is true if the query has failed and the agent's status warns about the DNS server.
	DNSServerFails bool

	// Collect sets the remaining fields.
	Host *host.Snapshot
	// Container is nil if Local is no container, or if its namespace could not be read. ContainerErr then says why.
	Container    *host.Snapshot
	ContainerErr string
	// Answers has the MAC addresses that answer ARP for the next hop. Asked is true if a request was sent.
	Answers []string
	Asked   bool
}

// Tunnel leads to a node on another link.
type Tunnel struct {
	Device string
	Relay  string        // the node that relays the packets, if any
	RTT    time.Duration // zero if it is unknown
	// Problem is zero if the node answers. Without a Device, it concerns the router, or the lack of any path.
	Problem cause.Finding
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
