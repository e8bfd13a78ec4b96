package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// FromPublicView converts the list of public ports to its protobuf message.
func FromPublicView(v api.PublicView) *stellarv1.PublicView {
	fromNode := func(n api.PublicNode) *stellarv1.PublicNode {
		return &stellarv1.PublicNode{Name: text(n.Name), Addresses: Each(n.Addresses, addrText)}
	}
	return &stellarv1.PublicView{Ports: Each(v.Items, fromPublicPort), Nodes: Each(v.Nodes, fromNode), Gaps: Each(v.Gaps, fromFinding)}
}

// ToPublicView converts a protobuf message to the list of public ports.
func ToPublicView(m *stellarv1.PublicView) api.PublicView {
	toNode := func(n *stellarv1.PublicNode) api.PublicNode {
		return api.PublicNode{Name: n.GetName(), Addresses: Each(n.GetAddresses(), addr)}
	}
	return api.PublicView{Items: Each(m.GetPorts(), toPublicPort), Nodes: Each(m.GetNodes(), toNode), Gaps: Each(m.GetGaps(), toFinding)}
}

func fromPublicPort(p api.PublicPort) *stellarv1.PublicPort {
	m := &stellarv1.PublicPort{
		Node: text(p.Node), Kind: string(p.Kind), Port: fromPort(p.PublishedPort), Addresses: Each(p.Addresses, addrText), AllowFrom: text(string(p.AllowFrom)),
		Target: text(p.Target), Network: text(p.Network), TargetNode: text(p.TargetNode), External: text(p.External), Inactive: text(p.Inactive),
		HidesClients: p.HidesClients,
	}
	if p.Proxy != nil {
		m.Proxy = &stellarv1.Proxy{Program: text(p.Proxy.Program), Discovery: text(p.Proxy.Discovery), Routes: Each(p.Proxy.Routes, fromProxyRoute)}
	}
	return m
}

func toPublicPort(m *stellarv1.PublicPort) api.PublicPort {
	p := api.PublicPort{
		Node: m.GetNode(), Kind: api.PublicKind(m.GetKind()), PublishedPort: toPort(m.GetPort()), Addresses: Each(m.GetAddresses(), addr),
		AllowFrom: ipam.AllowFrom(m.GetAllowFrom()), Target: m.GetTarget(), Network: m.GetNetwork(), TargetNode: m.GetTargetNode(),
		External: m.GetExternal(), Inactive: m.GetInactive(), HidesClients: m.GetHidesClients(),
	}
	if proxy := m.GetProxy(); proxy != nil {
		p.Proxy = &api.Proxy{Program: proxy.GetProgram(), Discovery: proxy.GetDiscovery(), Routes: Each(proxy.GetRoutes(), toProxyRoute)}
	}
	return p
}

func fromProxyRoute(r api.ProxyRoute) *stellarv1.ProxyRoute {
	return &stellarv1.ProxyRoute{
		Host: text(r.Host), Conditional: r.Conditional, Protocol: text(r.Protocol), Router: text(r.Router), Middlewares: Each(r.Middlewares, text),
		Container: text(r.Container), Node: text(r.Node), Refused: r.Refused,
	}
}

func toProxyRoute(m *stellarv1.ProxyRoute) api.ProxyRoute {
	return api.ProxyRoute{
		Host: m.GetHost(), Conditional: m.GetConditional(), Protocol: m.GetProtocol(), Router: m.GetRouter(),
		Middlewares: append([]string{}, m.GetMiddlewares()...), Container: m.GetContainer(), Node: m.GetNode(), Refused: m.GetRefused(),
	}
}
