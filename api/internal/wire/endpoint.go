package wire

import (
	"google.golang.org/protobuf/types/known/durationpb"

	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromRef makes the message of a name.
func FromRef(r api.EndpointRef) *stellarv1.EndpointRef {
	return &stellarv1.EndpointRef{Namespace: r.Namespace, Container: r.Container, Ifname: r.Ifname, Network: r.Network}
}

// ToRef reads a name.
func ToRef(m *stellarv1.EndpointRef) api.EndpointRef {
	return api.EndpointRef{Namespace: m.GetNamespace(), Container: m.GetContainer(), Ifname: m.GetIfname(), Network: m.GetNetwork()}
}

// FromEndpoint makes the message of an endpoint.
func FromEndpoint(e api.Endpoint) *stellarv1.Endpoint {
	return &stellarv1.Endpoint{
		Namespace: text(e.Namespace), Container: text(e.Container), Network: text(e.Network),
		Address: addrText(e.Address), Mac: e.MAC, Node: e.Node,
		Ifname: text(e.Ifname), HostIfname: text(e.HostIfname),
		State: e.State, Ready: e.Ready, Source: e.Source, Reason: text(e.Reason), Since: stamp(e.Since),
		Name: text(e.Name), DnsName: text(e.DNSName), Ports: Each(e.Ports, fromPort),
		Ipv6Address: addrText(e.IPv6Address), Ipv6Reason: text(e.IPv6Reason), DockerAddress: addrText(e.DockerAddress),
	}
}

func fromPort(p api.PublishedPort) *stellarv1.PublishedPort {
	return &stellarv1.PublishedPort{
		Protocol: p.Protocol, HostAddress: addrText(p.HostAddress), HostPort: uint32(p.HostPort), ContainerPort: uint32(p.ContainerPort),
		Count: uint32(p.Count), Reach: p.Reach, Ipv6: p.IPv6,
	}
}

func toPort(m *stellarv1.PublishedPort) api.PublishedPort {
	return api.PublishedPort{
		Protocol: m.GetProtocol(), HostAddress: addr(m.GetHostAddress()), HostPort: int(m.GetHostPort()), ContainerPort: int(m.GetContainerPort()),
		Count: int(m.GetCount()), Reach: m.GetReach(), IPv6: m.GetIpv6(),
	}
}

// ToEndpoint reads an endpoint.
func ToEndpoint(m *stellarv1.Endpoint) api.Endpoint {
	return api.Endpoint{
		Namespace: m.GetNamespace(), Container: m.GetContainer(), Network: m.GetNetwork(),
		Address: addr(m.GetAddress()), MAC: m.GetMac(), Node: m.GetNode(),
		Ifname: m.GetIfname(), HostIfname: m.GetHostIfname(),
		State: m.GetState(), Ready: m.GetReady(), Source: m.GetSource(), Reason: m.GetReason(), Since: moment(m.GetSince()),
		Name: m.GetName(), DNSName: m.GetDnsName(), Ports: Each(m.GetPorts(), toPort),
		IPv6Address: addr(m.GetIpv6Address()), IPv6Reason: m.GetIpv6Reason(), DockerAddress: addr(m.GetDockerAddress()),
	}
}

// FromSilent makes the message of a node that did not answer.
func FromSilent(n api.SilentNode) *stellarv1.SilentNode {
	return &stellarv1.SilentNode{Node: text(n.Node), Error: text(n.Error)}
}

// ToSilent reads a node that did not answer.
func ToSilent(m *stellarv1.SilentNode) api.SilentNode {
	return api.SilentNode{Node: m.GetNode(), Error: m.GetError()}
}

// FromDetail makes the message of an inspected endpoint.
func FromDetail(d api.EndpointDetail) *stellarv1.EndpointDetail {
	return &stellarv1.EndpointDetail{
		Endpoint: FromEndpoint(d.Endpoint), Created: stamp(d.Created), Pid: uint32(d.PID), Netns: d.NetNS,
		Subnet: prefixText(d.Subnet), Gateway: addrText(d.Gateway), DefaultRoute: d.DefaultRoute, Mtu: int32(d.MTU),
		Hostname: text(d.Hostname), Static: d.Static, Strict: d.Strict, Provisional: d.Provisional,
		LeaseState: d.LeaseState, Warnings: Each(d.Warnings, text), ResolvConf: text(d.ResolvConf), ResolvConfReason: text(d.ResolvConfReason),
		Phases: Each(d.Phases, func(p api.Phase) *stellarv1.Phase {
			return &stellarv1.Phase{Name: p.Name, Duration: durationpb.New(p.Duration)}
		}),
	}
}

// ToDetail reads an inspected endpoint.
func ToDetail(m *stellarv1.EndpointDetail) api.EndpointDetail {
	return api.EndpointDetail{
		Endpoint: ToEndpoint(m.GetEndpoint()), Created: moment(m.GetCreated()), PID: int(m.GetPid()), NetNS: m.GetNetns(),
		Subnet: prefix(m.GetSubnet()), Gateway: addr(m.GetGateway()), DefaultRoute: m.GetDefaultRoute(), MTU: int(m.GetMtu()),
		Hostname: m.GetHostname(), Static: m.GetStatic(), Strict: m.GetStrict(), Provisional: m.GetProvisional(),
		LeaseState: m.GetLeaseState(), Warnings: m.GetWarnings(), ResolvConf: m.GetResolvConf(), ResolvConfReason: m.GetResolvConfReason(),
		Phases: Each(m.GetPhases(), func(p *stellarv1.Phase) api.Phase {
			return api.Phase{Name: p.GetName(), Duration: p.GetDuration().AsDuration()}
		}),
	}
}

// FromRepair makes the message of a repair.
func FromRepair(r api.Repair) *stellarv1.EndpointsRepairResponse {
	return &stellarv1.EndpointsRepairResponse{Endpoint: FromEndpoint(r.Endpoint), Repaired: Each(r.Repaired, text)}
}

// ToRepair reads a repair.
func ToRepair(m *stellarv1.EndpointsRepairResponse) api.Repair {
	return api.Repair{Endpoint: ToEndpoint(m.GetEndpoint()), Repaired: m.GetRepaired()}
}
