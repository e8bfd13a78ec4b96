package integration

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"stellar.io/stellar/internal/testx/scenario"
)

// linkLocalGateway is the containers' gateway on each node (docs/internals/external-services.md).
const linkLocalGateway = "169.254.1.1"

// observation is where the parts of a world are at one moment. It does not change, so probes can
// use it while an event happens.
type observation struct {
	world       *scenario.World
	sources     map[scenario.Source]netnsRef
	addresses   map[scenario.Endpoint]netip.Addr
	onInterface map[scenario.Endpoint]netip.Addr // see scenarioContainer
	nodes       []nodeAddresses
	laptop      map[scenario.Address]netip.Addr
	laptopDNS   netip.Addr
}

// nodeAddresses has the addresses of a node, and that of its guest.
type nodeAddresses struct {
	ipv4, ipv6 map[scenario.Address]string
	cluster    netip.Addr
	bridges    []netip.Prefix // the node's addresses on Docker's bridges
	guest      netip.Addr
}

// observe also gives the stranger its routes, by the links that it has to nodes.
func (c *scenarioCluster) observe() *observation {
	w, router := c.world, c.internet.lan.Outside
	o := &observation{world: w, addresses: map[scenario.Endpoint]netip.Addr{scenario.Outside: netip.MustParseAddr(outsideAddress)}}
	o.sources = map[scenario.Source]netnsRef{{Kind: scenario.FromInternet}: c.netnsAt(router.Path)}
	o.onInterface = map[scenario.Endpoint]netip.Addr{}
	var routes []string
	for i, container := range w.Containers {
		found, node := c.containers[i], container.Node
		o.sources[scenario.Source{Kind: scenario.FromContainer, Index: i}] = found.netns
		for network, address := range found.addresses {
			e := scenario.Endpoint{Container: i, Network: network}
			o.addresses[e] = address
			if own, bridged := found.onInterface[network]; bridged {
				o.onInterface[e] = own
			}
			if w.On(node) && w.Kind(node) == scenario.Public {
				if w.Networks[network].Docker == scenario.Managed && container.Client == scenario.DockerBridge {
					routes = append(routes, c.strangerRoute(o.onInterface[e].String(), node))
				}
				routes = append(routes, c.strangerRoute(address.String(), node))
				if w.Sites[w.Nodes[node].Site].IPv6 {
					routes = append(routes, c.strangerRoute(ipv6Of(address).String(), node))
				}
			}
		}
	}
	router.Run(c.t, "ip", "-batch", writeConfig(c.t, strings.Join(routes, "\n")))
	for i, m := range c.nodes {
		o.sources[scenario.Source{Kind: scenario.FromHost, Index: i}] = c.netnsAt(m.host.Path)
		o.sources[scenario.Source{Kind: scenario.FromGuest, Index: i}] = m.guest
		if m.neighbor != nil {
			o.sources[scenario.Source{Kind: scenario.FromNeighbor, Index: i}] = c.netnsAt(m.neighbor.Path)
		}
		o.nodes = append(o.nodes, c.observeNode(i))
	}
	if c.laptop != nil {
		o.sources[scenario.Source{Kind: scenario.FromLaptop, Index: w.Laptop.ID}] = c.netnsAt(c.laptop.host.Path)
		o.laptopDNS = netip.MustParseAddr(c.laptop.dns)
		o.laptop = map[scenario.Address]netip.Addr{scenario.AtCluster: netip.MustParseAddr(c.laptop.addr), scenario.AtPublic: c.laptopPublic}
	}
	return o
}

// strangerRoute returns the line for `ip -batch` that leads the stranger to a destination by way of a public node.
func (c *scenarioCluster) strangerRoute(destination string, node int) string {
	if strings.Contains(destination, ":") {
		return fmt.Sprintf("route replace %s via fe80::2 dev %s table 7", destination, c.nodes[node].port)
	}
	return fmt.Sprintf("route replace %s via %s dev %s onlink table 7", destination, c.publicAddress(c.world, node), c.nodes[node].port)
}

// observeNode reads the addresses that Stellar and Docker have chosen from the kernel.
func (c *scenarioCluster) observeNode(node int) nodeAddresses {
	w, m := c.world, c.nodes[node]
	found := nodeAddresses{guest: m.guestAddress}
	found.ipv4 = map[scenario.Address]string{
		scenario.AtLAN: c.lanAddress(w, node), scenario.AtPublic: c.publicAddress(w, node), scenario.AtSecondLink: secondAddress(node),
		scenario.AtLoopback: "127.0.0.1", scenario.AtLinkLocal: linkLocalGateway, scenario.AtInternet: routerAddress,
	}
	found.ipv6 = map[scenario.Address]string{
		scenario.AtLAN: c.globalAddress(w, node), scenario.AtPublic: c.globalAddress(w, node), scenario.AtSecondLink: secondAddressIPv6(node),
		scenario.AtLoopback: "::1", scenario.AtInternet: routerAddressIPv6,
	}
	m.eventually("the host's addresses are read", func() error { // A change can interrupt the listing.
		return m.host.Do(func() error {
			addresses, err := netlink.AddrList(nil, netlink.FAMILY_V4)
			found.bridges = nil
			for _, a := range addresses {
				prefix := netip.MustParsePrefix(a.IPNet.String())
				switch {
				case a.Label == "docker0", strings.HasPrefix(a.Label, "br-"):
					found.bridges = append(found.bridges, prefix)
				case !strings.HasPrefix(a.Label, "eth") && prefix.Addr().IsPrivate():
					found.cluster = prefix.Addr()
				}
			}
			return err
		})
	})
	return found
}

// address returns the address by which a source knows an endpoint.
func (o *observation) address(from scenario.Source, e scenario.Endpoint, ipv6 bool) netip.Addr {
	switch {
	case ipv6:
		return ipv6Of(o.addresses[e])
	case o.world.OnOneBridge(from, e):
		return o.onInterface[e]
	}
	return o.addresses[e]
}

// hostAddress returns an address of a node. For scenario.AtBridge, use bridgeAddress.
func (o *observation) hostAddress(node int, at scenario.Address, ipv6 bool) netip.Addr {
	n := o.nodes[node]
	switch {
	case at == scenario.AtCluster && ipv6:
		return ipv6Of(n.cluster)
	case at == scenario.AtCluster:
		return n.cluster
	case at == scenario.AtTransit:
		return netip.MustParseAddr(transitOf(n.cluster.String()))
	case ipv6:
		return netip.MustParseAddr(n.ipv6[at])
	}
	return netip.MustParseAddr(n.ipv4[at])
}

// bridgeAddress returns a node's address on the bridge of a Docker network in which the node has a container.
func (o *observation) bridgeAddress(node, network int) netip.Addr {
	member, bridges := o.nodes[node].guest, o.nodes[node].bridges
	for e, address := range o.onInterface {
		if e.Network == network && o.world.Containers[e.Container].Node == node {
			member = address
		}
	}
	return bridges[slices.IndexFunc(bridges, func(bridge netip.Prefix) bool { return bridge.Contains(member) })].Addr()
}

// addressOf returns the one address that an origin or a destination stands for.
func (o *observation) addressOf(of scenario.Source, at scenario.Address, network int, ipv6 bool) netip.Addr {
	e := scenario.Endpoint{Container: of.Index, Network: network}
	switch {
	case of.Kind == scenario.FromInternet:
		return o.hostAddress(0, scenario.AtInternet, ipv6)
	case of.Kind == scenario.FromLaptop:
		return o.laptop[at]
	case of.Kind == scenario.FromNeighbor: // Its address follows that of its node.
		return o.hostAddress(of.Index, scenario.AtSecondLink, ipv6).Next()
	case of.Kind == scenario.FromGuest && at == scenario.AtDocker:
		return o.nodes[of.Index].guest
	case at == scenario.AtDocker:
		return o.onInterface[e]
	case at == scenario.AtContainer && ipv6:
		return ipv6Of(o.addresses[e])
	case at == scenario.AtContainer:
		return o.addresses[e]
	case at == scenario.AtBridge:
		return o.bridgeAddress(of.Index, network)
	}
	return o.hostAddress(of.Index, at, ipv6)
}

// originAddresses returns the addresses that agree with an origin.
func (o *observation) originAddresses(origin scenario.Origin, ipv6 bool) []netip.Addr {
	node := origin.Of.Index
	switch origin.At {
	case scenario.AtGateway:
		return o.gateways(node, ipv6)
	case scenario.AtAny:
		return append(o.gateways(node, ipv6), o.hostAddress(node, scenario.AtLAN, ipv6), o.hostAddress(node, scenario.AtSecondLink, ipv6))
	default:
		return []netip.Addr{o.addressOf(origin.Of, origin.At, origin.Network, ipv6)}
	}
}

// gateways returns the addresses that a node has as the next hop of containers.
func (o *observation) gateways(node int, ipv6 bool) []netip.Addr {
	gateways := []netip.Addr{o.hostAddress(node, scenario.AtCluster, ipv6)}
	if ipv6 {
		return gateways
	}
	for _, bridge := range o.nodes[node].bridges {
		gateways = append(gateways, bridge.Addr())
	}
	return append(gateways, netip.MustParseAddr(linkLocalGateway))
}

// target returns the socket to which a path's packets are sent.
func (o *observation) target(p scenario.Path) netip.AddrPort {
	w, port := o.world, uint16(p.Port)
	switch {
	case p.Program.Kind != "":
		return netip.AddrPortFrom(o.addressOf(p.Program, p.At, p.Network, p.IPv6), port)
	case p.At != scenario.AtContainer:
		return netip.AddrPortFrom(o.addressOf(scenario.Source{Kind: scenario.FromHost, Index: w.Host(p)}, p.At, p.Network, p.IPv6), port)
	}
	e := scenario.Endpoint{Container: p.To, Network: p.Network}
	own, bridged := o.onInterface[e]
	if bridged && w.Networks[p.Network].Docker == scenario.Managed && p.Port == scenario.SecondPort { // as if it had announced that address
		return netip.AddrPortFrom(own, port)
	}
	return netip.AddrPortFrom(o.address(p.From, e, p.IPv6), port)
}
