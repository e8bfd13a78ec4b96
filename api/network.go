package api

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"stellar.io/stellar/ipam"
)

// NetworkSpec asks for a network. Zero fields are left to the cluster.
type NetworkSpec struct {
	Name         string
	Subnet       netip.Prefix // of the whole network
	SubnetPrefix int          // prefix length of each node's subnet
	Internal     bool
	Namespaces   []string       // containerd namespaces that may use it, "*" being all
	AllowFrom    ipam.AllowFrom // empty: ipam.AllowNone
	Docker       bool           // as in Network
	Discovery    bool           // as in Network
	Exit         string         // as in Network; empty: unchanged
}

// NetworkChange changes a network; what is nil stays as it is.
type NetworkChange struct {
	Name       string
	Internal   *bool
	Namespaces []string
	AllowFrom  ipam.AllowFrom // empty: unchanged, or none if the network becomes internal
	AddSubnet  netip.Prefix   // one more prefix for the network
	// SubnetPrefix is a new prefix length for each node's subnet; 0: unchanged. Running containers are attached anew.
	SubnetPrefix int
	Discovery    *bool   // as in Network
	Exit         *string // as in Network
}

// Network is an address space whose containers others do not reach.
type Network struct {
	Name         string         `json:"name"`
	Subnet       netip.Prefix   `json:"subnet"`            // the first of Subnets
	Subnets      []netip.Prefix `json:"subnets"`           // all prefixes of the network
	Project      string         `json:"project,omitempty"` // the compose project that owns it
	SubnetPrefix int            `json:"subnetPrefix"`
	Internal     bool           `json:"internal"`
	Namespaces   []string       `json:"namespaces"`
	AllowFrom    ipam.AllowFrom `json:"allowFrom"` // sources outside the cluster that may connect
	Nodes        int            `json:"nodes"`     // with a subnet of it
	Used         int            `json:"used"`      // addresses
	// IPv6Subnets has the IPv6 prefix of each of Subnets; empty while IPv6 is off.
	IPv6Subnets []netip.Prefix `json:"ipv6Subnets,omitempty"`
	// Docker: each node with Docker keeps a network of Docker with this name, which is its part of this one.
	Docker bool `json:"docker,omitempty"`
	// Discovery: each node lists the network's containers and their labels at a socket, for proxies.
	Discovery bool `json:"discovery,omitempty"`
	// Exit is the name of the node through which the containers reach the internet; empty: their own node.
	Exit string `json:"exit,omitempty"`
}

// NetworkGrant lets containers of one network open connections to another's.
type NetworkGrant struct {
	From string `json:"from"`
	To   string `json:"to"`
	Port string `json:"port,omitempty"` // such as tcp/5432; "": all
}

// NetworkNode is one node's part of a network.
type NetworkNode struct {
	Node    string       `json:"node"`
	Subnet  netip.Prefix `json:"subnet,omitzero"` // zero: it has none
	Used    int          `json:"used"`
	Current bool         `json:"current"` // it follows the latest change
	Reason  string       `json:"reason,omitempty"`
	// IPv6Subnet is zero while IPv6 is off, in the cluster or on the node.
	IPv6Subnet netip.Prefix `json:"ipv6Subnet,omitzero"`
}

// NetworkDetail is all about one network.
type NetworkDetail struct {
	Network
	Grants  []NetworkGrant `json:"grants"`
	Members []NetworkNode  `json:"members"`
	// Notice tells the operator a consequence of a change that the request did not name.
	Notice string `json:"notice,omitempty"`
	// DiscoverySocket is nil while Discovery is off.
	DiscoverySocket *DiscoverySocket `json:"discoverySocket,omitempty"`
}

// Late names the nodes that do not follow the latest change yet.
func (d NetworkDetail) Late() (out []string) {
	for _, m := range d.Members {
		if !m.Current {
			out = append(out, m.Node)
		}
	}
	return out
}

var protocols = map[string]uint8{"tcp": ipam.ProtocolTCP, "udp": ipam.ProtocolUDP}

// Grant returns g as the state has it, or why it is malformed. The port may also be written as for a forwarded port:
// 5432, 5432/tcp or 53/udp.
func (g NetworkGrant) Grant() (ipam.Grant, error) {
	out := ipam.Grant{From: g.From, To: g.To}
	if g.Port == "" {
		return out, nil
	}
	number, name, hasProtocol := strings.Cut(strings.ToLower(g.Port), "/")
	if !hasProtocol {
		name = "tcp"
	}
	if _, protocolIsFirst := protocols[number]; protocolIsFirst {
		number, name = name, number
	}
	port, err := strconv.ParseUint(number, 10, 16)
	protocol, known := protocols[name]
	if !known || err != nil || port == 0 {
		return out, Errorf(CodeInvalid, "invalid port: use one port, such as 5432 or 53/udp, not %.48q", g.Port)
	}
	out.Protocol, out.Port = protocol, uint16(port)
	return out, nil
}

// GrantOf is the inverse of NetworkGrant.Grant.
func GrantOf(g ipam.Grant) NetworkGrant {
	out := NetworkGrant{From: g.From, To: g.To}
	for name, protocol := range protocols {
		if g.Protocol == protocol {
			out.Port = fmt.Sprintf("%s/%d", name, g.Port)
		}
	}
	return out
}
