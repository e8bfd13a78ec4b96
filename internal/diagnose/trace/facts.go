package trace

import (
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// Facts are what one node knows of the way between an end that is on it and
// another. They are as the kernel gave them, unjudged.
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
	Guest    *Guest // nil: Local is the host itself, or the container could not be entered
	GuestErr string // why it could not be entered
	Host     Host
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
	// Of a container in several networks: that of this endpoint, and the interfaces of all.
	Network    string
	Interfaces []string
}

// Link is an interface; the zero Link does not exist.
type Link struct {
	Name    string
	Exists  bool
	Up      bool
	Carrier bool
	MTU     int
	MAC     string
	Addrs   []netip.Prefix
	Master  string // the bridge that it is a port of
	// Of a port of a bridge.
	Forwards, Isolated bool
}

// Route is the kernel's answer.
type Route struct {
	Err     string // it refuses, with this text; "": it does not
	Invalid bool   // it refuses because of the packet's source
	Dst     netip.Prefix
	Via     netip.Addr
	Routed  bool
	Dev     string
	Type    uint8
	Table   uint32
	Ours    bool
}

// Neigh is a neighbour entry.
type Neigh struct {
	Exists    bool
	MAC       string
	Failed    bool
	Permanent bool
	State     string // as ip(8) writes it
}

// TCFilter is a filter of traffic control that may drop.
type TCFilter struct {
	Certain bool
	Text    string
	Mend    string
	Caveat  cause.Caveat // of Mend
}

// TC are the filters of an interface.
type TC struct{ Ingress, Egress []TCFilter }

// Guest is what the container's namespace holds.
type Guest struct {
	PID     int // of a process in it, 0: not known
	Link    Link
	Route   Route // to the remote end
	HopAddr netip.Addr
	Hop     Neigh // of the next hop, or of the remote end on link
	Filters firewall.Ruleset
	TC      TC
}

// Host is what the host's namespace holds.
type Host struct {
	HostEnd    Link // of the local container's veth
	RemoteEnd  Link // of the remote container's, if it is on this node
	Bridge     Link
	MAC        string // of the local container
	RemoteMAC  string // of the remote container on this node
	LocalPort  string // where the bridge sends frames for MAC; "": not known to it
	RemotePort string

	Forwarding map[string]string // "1" or "0" by interface, for the family of the trace
	RPFilter   map[string]int    // in force

	// Out is the route of a packet from Local to Remote as it comes out of the
	// container, Plain of one that the host itself sends, In of one from Remote to Local
	// as it comes from the wire, Back the plain one to Local.
	Out, Plain, In, Back Route
	// Main is what the main table alone says of Remote.
	Main Route
	// ToNextHop is the route to NextHop.
	ToNextHop Route
	Rules     []Rule

	DefaultLink string // see host.Snapshot.DefaultLink
	Uplink      Link   // that Out leaves by, or else the one with HostIP
	Arrival     Link   // that packets from Remote come in by
	// Own has HostIP, and InOwn is as In, by it.
	Own     Link
	InOwn   Route
	HopAddr netip.Addr
	Hop     Neigh
	Answers []string // who answers for HopAddr on the link
	Asked   bool     // they were asked
	// Resident is the neighbour entry of Local on the bridge, or on its host end.
	Resident Neigh

	Filters    firewall.Ruleset
	BridgeCall bool // net.bridge.bridge-nf-call-iptables
	TC         map[string]TC
	Xfrm       []XfrmPolicy
	MACs       []string
	Groups     map[string]uint32 // of the interfaces
}

// Rule is a policy rule that is not one of the kernel's three.
type Rule struct {
	Priority uint32
	Table    uint32
}

// XfrmPolicy is an IPsec policy.
type XfrmPolicy struct {
	firewall.XfrmPolicy
	Allow bool // it blocks nothing, but may override a policy that does
	Text  string
	// Part: it selects by protocol or port, too.
	Part bool
}

// door is the interface by which the host's IP meets the container: its own, or if that
// is the remote end's, that one's.
func (f *Facts) door() string {
	switch {
	case !f.Routed:
		return f.BridgeName
	case f.Local.Kind != api.TraceContainer:
		return f.Host.RemoteEnd.Name
	}
	return f.Host.HostEnd.Name
}

// beyond is the interface that a packet to the remote end leaves the host by.
func (f *Facts) beyond() string {
	switch {
	case f.RemoteBridge != "":
		return f.RemoteBridge
	case f.SameNode:
		return f.Host.RemoteEnd.Name
	}
	return f.Host.Uplink.Name
}

// Has reports whether the container's interface has an address.
func (g *Guest) Has(a netip.Addr) bool {
	for _, p := range g.Link.Addrs {
		if p.Addr() == a {
			return true
		}
	}
	return false
}

// inOwnSubnet reports whether an address is in the subnet of the container's interface.
func (f *Facts) inOwnSubnet(a netip.Addr) bool {
	return slices.ContainsFunc(f.Guest.Link.Addrs, func(p netip.Prefix) bool { return p.Contains(a) })
}
