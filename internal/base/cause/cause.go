// Package cause lists what keeps packets from containers: the codes by which `stellar
// check` and `stellar trace` name it, and the fixes that both print. docs/troubleshooting.md says what each means.
package cause

import (
	"slices"
	"strings"
)

// Codes of causes.
const (
	AgentDown          = "agent-down"
	NoLeader           = "no-leader"
	Quorum             = "quorum"
	ContainerdDown     = "containerd-down"
	ContainerdVersion  = "containerd-version"
	NoRuntime          = "runtime"
	Ptrace             = "ptrace"
	Kernel             = "kernel"
	Clock              = "clock"
	DiskFull           = "disk-full"
	DataDir            = "data-dir"
	PortTaken          = "port-taken"
	PortFiltered       = "port-filtered"
	PortOpen           = "port-open"
	PortShadowed       = "port-shadowed"
	PortDropped        = "port-dropped"
	PortForward        = "port-forward"
	PortMasquerade     = "port-masquerade"
	PortClosed         = "port-closed"
	PortSilent         = "port-silent"
	PortUnlisted       = "port-unlisted"
	Exit               = "exit"
	ExitDNS            = "exit-dns"
	ExitSilent         = "exit-silent"
	ExitBypassed       = "exit-bypassed"
	DeviceSilent       = "device-silent"
	Networkd           = "networkd"
	NetworkManager     = "network-manager"
	Forwarding         = "forwarding"
	ForwardDrop        = "forward-drop"
	IngressDrop        = "ingress-drop"
	BridgeDrop         = "bridge-drop"
	BrNetfilter        = "br-netfilter"
	TCDrop             = "tc-drop"
	XfrmDrop           = "xfrm-drop"
	RPFilter           = "rp-filter"
	RouteMissing       = "route-missing"
	RouteForeign       = "route-foreign"
	RouteRule          = "route-rule"
	NotAdjacent        = "not-adjacent"
	RangeOverlap       = "range-overlap"
	Neighbour          = "neighbour"
	AddressDuplicate   = "address-duplicate"
	PeerUnreachable    = "peer-unreachable"
	UplinkDown         = "uplink-down"
	PathMTU            = "path-mtu"
	Masquerade         = "masquerade"
	Guard              = "guard"
	BridgeMissing      = "bridge-missing"
	BridgeDown         = "bridge-down"
	HostLinkDown       = "host-link-down"
	HostLinkBridge     = "host-link-bridge"
	GatewayMissing     = "gateway-missing"
	HostRoute          = "host-route"
	FDB                = "fdb"
	ContainerLinkDown  = "container-link-down"
	ContainerAddress   = "container-address"
	ContainerMAC       = "container-mac"
	ContainerRoute     = "container-route"
	ContainerNeighbour = "container-neighbour"
	ContainerResolver  = "container-resolv-conf"
	ContainerDNS       = "container-dns"
	Sidecar            = "sidecar"
	Discovery          = "discovery"
	MiddlewareMissing  = "middleware-missing"
	DockerDown         = "docker-down"
	DockerIgnored      = "docker-ignored"
	DockerUnreadable   = "docker-unreadable"
	DockerHealth       = "docker-health"
	DockerNetwork      = "docker-network"
	DockerPort         = "docker-port"
	DockerRange        = "docker-range"
	DockerRules        = "docker-rules"
	ComposeOverride    = "compose-override"
	ComposeSplit       = "compose-split"
	ServiceCopies      = "service-copies"
	ServiceCrashed     = "service-crashed"
	ServiceRestarting  = "service-restarting"
	ServiceUnhealthy   = "service-unhealthy"
	ServiceStopped     = "service-stopped"
	ServiceStray       = "service-stray"
	NetworkOverlap     = "network-overlap"
	DefaultRoute       = "default-route"
	NodeAddress        = "node-address"
	SubnetFull         = "subnet-full"
	NeighbourTable     = "neighbour-table"
	Connections        = "connections"
	HostFilter         = "host-filter"
	ContainerFilter    = "container-filter"
	Endpoint           = "endpoint"
	DNSUpstream        = "dns-upstream"
	DNSUnreachable     = "dns-unreachable"
	PacketsLost        = "packets-lost"
	NotProbed          = "not-probed"
	WireGuard          = "wireguard"
	UDPFiltered        = "udp-filtered"
	TunnelKey          = "tunnel-key"
	NoRelay            = "no-relay"
	Unencrypted        = "unencrypted"
	Router             = "router"
	NetworkFailed      = "network-failed"
	NetworkFull        = "network-full"
	NetworkName        = "network-name"
	FastPath           = "fast-path"
	HostNames          = "host-names"
	NameShared         = "name-shared"
	NameShadowed       = "name-shadowed"
	NameAnswer         = "name-answer"
	NetworkApart       = "network-apart"
	AllowFrom          = "allow-from"
	OtherLAN           = "other-lan"
	Macvlan            = "macvlan"
	FormerNode         = "former-node"
	IPv6Host           = "ipv6-host"
	IPv6Container      = "ipv6-container"
	IPv6Peer           = "ipv6-peer"
	IPv4Only           = "ipv4-only"
)

// Finding is a cause that another part has found.
type Finding struct {
	Code, Subject, Message, Mend string
	// NeedsServer is true if Mend changes the cluster's settings, and does not say on which node to type it.
	NeedsServer bool `json:",omitempty"`
	// Caveat belongs to Mend.
	Caveat Caveat `json:",omitzero"`
}

// WithFix returns the finding with the fix as its Mend and Caveat.
func (f Finding) WithFix(fix Fix) Finding {
	f.Mend, f.Caveat = fix.Text, fix.Caveat
	return f
}

// Fix returns the finding's Mend and Caveat.
func (f Finding) Fix() Fix { return Fix{Text: f.Mend, Caveat: f.Caveat} }

// Sysctl is the name of an interface's IPv4 setting for sysctl(8), which writes a dot in the
// interface's name as a slash.
func Sysctl(ifname, key string) string {
	return "net.ipv4.conf." + strings.ReplaceAll(ifname, ".", "/") + "." + key
}

// Order has what causes before what it leads to.
var Order = []string{
	Kernel, UplinkDown, NodeAddress, AddressDuplicate, BridgeMissing, BridgeDown, GatewayMissing, Forwarding, HostLinkDown, HostLinkBridge, ContainerLinkDown, ContainerAddress, ContainerMAC, ContainerRoute, ContainerNeighbour, HostRoute,
	Neighbour, NotAdjacent, PeerUnreachable, RangeOverlap, RouteRule, RouteForeign, RouteMissing, RPFilter, XfrmDrop, IngressDrop, TCDrop, BridgeDrop,
	DockerRules, BrNetfilter, ForwardDrop, PortFiltered, WireGuard, TunnelKey, UDPFiltered, NoRelay, Unencrypted, Router, NetworkFailed, NetworkFull, NetworkName, NetworkApart, AllowFrom, FDB, Masquerade, Guard, DefaultRoute, Sidecar, ContainerResolver, ContainerDNS, PathMTU,
	FormerNode, ServiceStray, ServiceCrashed, ServiceRestarting, ServiceUnhealthy,
	ExitBypassed, Exit, ExitSilent, ExitDNS,
	PortForward, PortMasquerade, PortDropped, PortSilent, PortShadowed, PortOpen, PortTaken, DiskFull, Connections, DataDir, Clock,
	"store", "raft", "membership", "certificate", "dns", DNSUnreachable, PacketsLost, DNSUpstream, SubnetFull, NoLeader, ContainerdDown, DockerDown, NoRuntime, AgentDown,
	IPv6Host, IPv6Peer, IPv6Container, IPv4Only, HostNames, NameShadowed, NameShared, DockerIgnored,
	DockerUnreadable, DockerHealth, DockerNetwork, DockerPort, DockerRange, ComposeOverride, ComposeSplit, ServiceCopies, MiddlewareMissing, Discovery, NetworkOverlap, Ptrace, FastPath, Endpoint, NotProbed,
	Quorum,
}

// Place is that of a code in Order; one that is missing comes last.
func Place(code string) int {
	if i := slices.Index(Order, code); i >= 0 {
		return i
	}
	return len(Order)
}
