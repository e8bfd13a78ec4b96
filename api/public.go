package api

import (
	"net/netip"

	"stellar.io/stellar/ipam"
)

// PublicView lists the ports that clients on the internet can reach.
type PublicView struct {
	Items []PublicPort `json:"items"` // sorted by node, port and protocol
	Nodes []PublicNode `json:"nodes"` // sorted by name
	// Gaps lists the reasons why ports or host names may be missing from Items. Each has Node, Message and Mend.
	Gaps []CheckFinding `json:"gaps"`
}

// PublicNode is a node with its public addresses. The ports of a node without such an address are not listed.
type PublicNode struct {
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses"` // IPv4 first
}

// PublicKind says how a PublicPort was opened.
type PublicKind string

// The kinds of a PublicPort.
const (
	PublicForwarded PublicKind = "forwarded" // by `stellar port add`
	PublicPublished PublicKind = "published" // by a container of the node, through Stellar or Docker
)

// PublicPort is a port or a port range that is open at a public address.
type PublicPort struct {
	Node string     `json:"node"` // the node that listens
	Kind PublicKind `json:"kind"`
	PublishedPort
	Addresses []netip.Addr `json:"addresses"` // the node's public addresses at which the port is open, IPv4 first
	// AllowFrom is the allow-list of a forwarded port. It is empty if the port admits every client.
	AllowFrom ipam.AllowFrom `json:"allowFrom,omitempty"`

	Target     string `json:"target"`            // a forwarded port's DNS name in Network, or the publishing container's name
	Network    string `json:"network,omitempty"` // empty for a published port
	TargetNode string `json:"targetNode"`        // empty if the target's node is unknown
	// External is set if the target is an external service. It is the device's address, or ExternalHost.
	External string `json:"external,omitempty"`
	// HidesClients is true if the target of a masqueraded port sees a private address in place of each client's.
	HidesClients bool `json:"hidesClients,omitempty"`
	// Inactive says why a forwarded port leads nowhere at present. The port opens by itself when that reason ends.
	Inactive string `json:"inactive,omitempty"`
	// Proxy is set if the target is a reverse proxy that Stellar recognizes.
	Proxy *Proxy `json:"proxy,omitempty"`
}

// Listen returns the listening port, such as "443/tcp" or "27015-27020/udp".
func (p PublicPort) Listen() string { return portSpan(p.HostPort, p.Count) + "/" + p.Protocol }

// Destination returns the target and its port, such as "git:22".
func (p PublicPort) Destination() string { return p.Target + ":" + portSpan(p.ContainerPort, p.Count) }

// Proxy describes what a reverse proxy serves at one port. PublicView.Gaps says why routes may be missing.
type Proxy struct {
	Program string `json:"program"` // such as "Traefik"
	// Discovery is the network whose discovery socket the proxy reads. It is empty if the proxy reads Docker's socket.
	Discovery string       `json:"discovery,omitempty"`
	Routes    []ProxyRoute `json:"routes"` // sorted by host name
}

// AnyHost is the Host of a ProxyRoute whose rule names no host.
const AnyHost = "*"

// ProxyRoute is one host name of a proxy's router. It omits the router's rule and the
// middlewares' settings, because they can hold secrets.
type ProxyRoute struct {
	// Host is a host name, AnyHost, or a regular expression with the prefix "~".
	Host string `json:"host"`
	// Conditional is true if the rule has further conditions, such as a path or the client's address.
	Conditional bool     `json:"conditional,omitempty"`
	Protocol    string   `json:"protocol"` // http, tcp or udp
	Router      string   `json:"router"`
	Middlewares []string `json:"middlewares"` // in the order in which the proxy applies them
	Container   string   `json:"container"`   // the container with the labels; empty for a router in the proxy's own configuration
	Node        string   `json:"node"`        // that container's node
	// Refused is true if the router leads to no app, and answers every request with an error.
	Refused bool `json:"refused,omitempty"`
}
