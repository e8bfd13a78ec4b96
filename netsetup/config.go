package netsetup

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"time"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/ipam"
)

const (
	// MaxEndpoints is the most endpoints of one bridge, and the addresses of a /22 in
	// bridge mode. A bridge takes 1,023 ports; two are left for others. A frame
	// flooded to more than 1,000 would overflow the receive backlog
	// (net.core.netdev_max_backlog), so nothing is flooded to ours.
	MaxEndpoints = 1021
	// RoutedGateway is the next hop of containers in routed mode.
	routedGateway = "169.254.1.1"
	// DefaultBridge is the bridge's name unless configured.
	DefaultBridge = "stellar0"

	defaultAudit = 10 * time.Second
	defaultMTU   = 1500
	minMTU       = 68
	maxMTU       = 65535
)

// RoutedGateway is the next hop of all containers in routed mode, and in both modes of
// those in named networks: an address of the host, on no link of it.
// As each container's gateway it is also where its resolver is to listen. The host has it
// from the moment in which SetNetworks gives this node a subnet of another network.
var RoutedGateway = netip.MustParseAddr(routedGateway)

// Config is what a Network is made of. It is not changed after New.
type Config struct {
	Node    ipam.NodeID
	Network netip.Prefix // the cluster's whole network
	Subnet  netip.Prefix // this node's part; the zero Prefix: see ErrNoSubnet
	Gateway netip.Addr   // the bridge's address; zero: the subnet's first; RoutedGateway in routed mode
	Mode    ipam.Mode    // zero: ModeBridge
	MTU     int          // bytes; 0: that of the default route's interface
	Bridge  string       // empty: DefaultBridge; not used in routed mode
	Uplinks []string     // interfaces that lead to peers; others that carry container traffic are found
	Tunnel  string       // one of them, by which this node passes packets on between peers; "": none
	// LastMTU takes the place of an MTU of 0 until the host has a default route, which at boot may be after the
	// first attach. 0: 1500.
	LastMTU int
	// OnMTU, if set, is called with the MTU of the default route's interface each time that MTU is read. Calls may be concurrent.
	OnMTU func(mtu int)
	// ProbePort is the TCP port at which the host resets other nodes' liveness probes; 0: none.
	ProbePort uint16

	// Masquerade lets packets from this subnet to outside the network leave
	// under the host's address.
	Masquerade bool

	// FastPath forwards TCP and UDP within a network in tc BPF programs, past netfilter. Without it,
	// Ensure removes those of an earlier process.
	FastPath bool

	// DNS says that Stellar's DNS server listens at the gateway, whose port 53 is then never published.
	DNS bool

	// AgentPorts are the TCP ports that the agent listens on, 0.0.0.0 for all
	// addresses. No container reaches them. Nil: none.
	AgentPorts []netip.AddrPort
	// Metrics is the address at which the agent serves metrics. It is zero unless all containers may read them.
	Metrics netip.AddrPort

	// HostNS is the namespace that holds the bridge; nil: the namespace of the
	// goroutine that calls New. It is only read by New.
	HostNS *os.File
	// ForbiddenPIDs returns processes whose namespaces are refused besides the
	// host's own, containerd's above all. It is called each time a namespace is
	// opened; pids that do not exist are passed over. Nil: none.
	ForbiddenPIDs func() []int

	// OnRepair is called when something of ours had been changed by someone else
	// and was put right: what ("bridge", "port", "filter", "forwarding",
	// "forward rule", "fast path", "container route", "container interface"; in routed mode "gateway", "unreachable route", "endpoint
	// route", "neighbour"), and the interface, address or table. Nil: not called.
	OnRepair func(what, subject string)
	// OnLost is called when an endpoint's link has disappeared without Detach: its
	// container ended or deleted it. Whether to attach again is the caller's
	// decision.
	OnLost func(Endpoint)
	// OnRevived is called when an endpoint's interface was down in its container and is up
	// again: the kernel has taken its routes away, and Attach brings them back. The
	// callbacks must not block. They come from Run's goroutine, OnRepair also from that
	// of an Attach. Nil: not called.
	OnRevived func(Endpoint)

	// OnIPv6Status is called when the result of Network.IPv6 has changed, and OnIPv6Endpoint when
	// that of Network.EndpointIPv6 has, other than by an Attach. The latter is also called at each
	// audit for an endpoint that needs an Attach to follow the prefix. They must not block. Nil: not called.
	OnIPv6Status   func()
	OnIPv6Endpoint func(ipam.Owner)
	// OnDockerBridges is called when the result of Network.DockerBridges has changed, and when any bridge of Docker is
	// deleted. It must not block. Nil: not called.
	OnDockerBridges func()

	AuditEvery time.Duration // 0: 10 s
	Logger     *slog.Logger  // nil: discard

	// rewriteRefused is true if the kernel refuses rules that rewrite packets, as newer kernels do in a user namespace.
	// New sets it.
	rewriteRefused bool
}

// Validate reports all that is wrong with c, as one error.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...))
	}
	if c.Mode != ipam.ModeBridge && c.Mode != ipam.ModeRouted {
		bad("mode %s", c.Mode)
	}
	if !validIfname(c.Bridge) {
		bad("bridge name %q", c.Bridge)
	}
	for _, u := range c.Uplinks {
		if !validIfname(u) {
			bad("uplink name %q", u)
		}
	}
	if c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU) {
		bad("MTU %d", c.MTU)
	}
	if c.AuditEvery < 0 {
		bad("audit interval %s", c.AuditEvery)
	}
	if !c.Subnet.IsValid() {
		return errors.Join(errs...)
	}
	if !c.Node.Valid() {
		bad("node id %q", c.Node)
	}
	switch {
	case !c.Network.IsValid() || !c.Network.Addr().Is4() || c.Network != c.Network.Masked():
		bad("network %s", c.Network)
	case !c.Subnet.Addr().Is4() || c.Subnet != c.Subnet.Masked() || c.Subnet.Bits() > 30:
		bad("subnet %s", c.Subnet)
	case c.Subnet.Bits() < c.Network.Bits() || !c.Network.Contains(c.Subnet.Addr()):
		bad("subnet %s is not in network %s", c.Subnet, c.Network)
	case c.Mode == ipam.ModeRouted:
		if c.Network.Contains(RoutedGateway) {
			bad("network %s contains %s, the containers' gateway in routed mode", c.Network, RoutedGateway)
		}
	case !c.Subnet.Contains(c.Gateway) || c.Gateway == c.Subnet.Addr():
		bad("gateway %s is not in subnet %s", c.Gateway, c.Subnet)
	}
	return errors.Join(errs...)
}

// routed reports whether the default network's endpoints are routed.
func (c Config) routed() bool { return c.Mode == ipam.ModeRouted }

// withDefaults fills in what the zero values stand for.
func (c Config) withDefaults() Config {
	if c.Mode == 0 {
		c.Mode = ipam.ModeBridge
	}
	if c.Bridge == "" {
		c.Bridge = DefaultBridge
	}
	if c.Mode == ipam.ModeRouted {
		c.Gateway = RoutedGateway
	} else if c.Subnet.IsValid() && !c.Gateway.IsValid() {
		c.Gateway = c.Subnet.Masked().Addr().Next()
	}
	if c.AuditEvery == 0 {
		c.AuditEvery = defaultAudit
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.OnRepair == nil {
		c.OnRepair = func(string, string) {}
	}
	if c.OnRevived == nil {
		c.OnRevived = func(Endpoint) {}
	}
	if c.OnLost == nil {
		c.OnLost = func(Endpoint) {}
	}
	if c.OnIPv6Status == nil {
		c.OnIPv6Status = func() {}
	}
	if c.OnIPv6Endpoint == nil {
		c.OnIPv6Endpoint = func(ipam.Owner) {}
	}
	if c.OnDockerBridges == nil {
		c.OnDockerBridges = func() {}
	}
	if c.ForbiddenPIDs == nil {
		c.ForbiddenPIDs = func() []int { return nil }
	}
	return c
}

// Spec is one wanted attachment.
type Spec struct {
	Owner        ipam.Owner
	Addr         netip.Addr
	MAC          net.HardwareAddr // nil: MACFor(Addr)
	Ifname       string           // in the container; empty: the owner's interface
	DefaultRoute bool             // false: only routes to its own network and to those joined by grants
	MTU          int              // 0: the node's
	NS           *Namespace
	// Multihomed: the namespace has endpoints in several networks. Where two of them lead to one
	// destination, the lower Position wins.
	Multihomed bool
	Position   int
	// Secondary is true if the container's way out is another program's interface. Through this one, it then connects
	// only to containers, to the DNS server and to the metrics.
	Secondary bool
	// OwnTable keeps the routes to Stellar's networks out of the main table, for a namespace whose other
	// network is Docker's. It excludes DefaultRoute.
	OwnTable bool
	// DockerResolver makes Stellar's DNS server answer at 127.0.0.11, through this endpoint.
	DockerResolver bool
	// Connected marks an interface that extends one of the container's Docker networks to other machines.
	// ConnectedAddr is the container's address in that Docker network, if it is known. A server that listens on only
	// one of Addr and ConnectedAddr then answers at both.
	Connected     bool
	ConnectedAddr netip.Addr
	// Nameservers lists all DNS servers that the container queries. It is empty if they are unknown. If the list lacks the
	// node's DNS server, the container gets no host route to it, so a VPN inside the container can use that address.
	Nameservers []netip.Addr
}

// complete fills in the defaults and checks all but the address.
func (s Spec) complete(mtu int) (Spec, error) {
	if s.Ifname == "" {
		s.Ifname = s.Owner.Interface
	}
	if s.MAC == nil && s.Addr.Is4() {
		s.MAC = MACFor(s.Addr)
	}
	if s.MTU == 0 {
		s.MTU = mtu
	}
	switch {
	case s.NS == nil || s.NS.file == nil:
		return s, fmt.Errorf("%w: no open namespace", ErrInvalid)
	case !validIfname(s.Ifname) || s.Ifname == "lo":
		return s, fmt.Errorf("%w: interface name %q: use 1 to 15 visible ASCII characters other than '/', ':' and '%%'; lo, . and .. are reserved", ErrInvalid, s.Ifname)
	case s.Ifname != s.Owner.Interface:
		return s, fmt.Errorf("%w: interface %q of owner %s", ErrInvalid, s.Ifname, s.Owner)
	case s.OwnTable && s.DefaultRoute:
		return s, fmt.Errorf("%w: a default route outside the main table", ErrInvalid)
	case !validMAC(s.MAC):
		return s, fmt.Errorf("%w: hardware address %s", ErrInvalid, s.MAC)
	case s.MTU < minMTU || s.MTU > maxMTU:
		return s, fmt.Errorf("%w: MTU %d", ErrInvalid, s.MTU)
	case s.Position < 0 || s.Position > maxPosition:
		return s, fmt.Errorf("%w: position %d", ErrInvalid, s.Position)
	}
	return s, nil
}

// validMAC reports whether m is an address of one Ethernet interface.
func validMAC(m net.HardwareAddr) bool {
	return len(m) == 6 && m[0]&1 == 0 && string(m) != string(make([]byte, 6))
}

// hostAddr6 returns the host's own address in a prefix: the image of its address in its subnet.
func (c Config) hostAddr6(p ula.Prefix) netip.Addr {
	if c.routed() {
		return p.Addr(c.Subnet.Addr())
	}
	return p.Addr(c.Gateway)
}
