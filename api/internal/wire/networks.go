package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// FromNetworkSpec makes the request for a network.
func FromNetworkSpec(s api.NetworkSpec) *stellarv1.NetworksCreateRequest {
	return &stellarv1.NetworksCreateRequest{
		Name: text(s.Name), Subnet: prefixText(s.Subnet), SubnetPrefix: int32(s.SubnetPrefix), Internal: s.Internal, Namespaces: Each(s.Namespaces, text),
		AllowFrom: text(string(s.AllowFrom)), Docker: s.Docker, Discovery: s.Discovery, Exit: text(s.Exit),
	}
}

// ToNetworkSpec reads one.
func ToNetworkSpec(m *stellarv1.NetworksCreateRequest) api.NetworkSpec {
	return api.NetworkSpec{
		Name: m.GetName(), Subnet: prefix(m.GetSubnet()), SubnetPrefix: int(m.GetSubnetPrefix()), Internal: m.GetInternal(), Namespaces: m.GetNamespaces(),
		AllowFrom: ipam.AllowFrom(m.GetAllowFrom()), Docker: m.GetDocker(), Discovery: m.GetDiscovery(), Exit: m.GetExit(),
	}
}

// FromNetwork makes the message of a network.
func FromNetwork(n api.Network) *stellarv1.Network {
	return &stellarv1.Network{
		Name: text(n.Name), Subnet: prefixText(n.Subnet), SubnetPrefix: int32(n.SubnetPrefix), Internal: n.Internal,
		Namespaces: Each(n.Namespaces, text), Nodes: int32(n.Nodes), Used: int32(n.Used), AllowFrom: text(string(n.AllowFrom)),
		Subnets: Each(n.Subnets, prefixText), Project: text(n.Project), Ipv6Subnets: Each(n.IPv6Subnets, prefixText), Docker: n.Docker,
		Discovery: n.Discovery, Exit: text(n.Exit),
	}
}

// ToNetwork reads a network.
func ToNetwork(m *stellarv1.Network) api.Network {
	return api.Network{
		Name: m.GetName(), Subnet: prefix(m.GetSubnet()), SubnetPrefix: int(m.GetSubnetPrefix()), Internal: m.GetInternal(),
		Namespaces: Each(m.GetNamespaces(), text), Nodes: int(m.GetNodes()), Used: int(m.GetUsed()), AllowFrom: ipam.AllowFrom(m.GetAllowFrom()),
		Subnets: Each(m.GetSubnets(), prefix), Project: m.GetProject(), IPv6Subnets: Each(m.GetIpv6Subnets(), prefix), Docker: m.GetDocker(),
		Discovery: m.GetDiscovery(), Exit: m.GetExit(),
	}
}

// FromNetworkGrant makes the message of a grant.
func FromNetworkGrant(g api.NetworkGrant) *stellarv1.NetworkGrant {
	return &stellarv1.NetworkGrant{From: text(g.From), To: text(g.To), Port: text(g.Port)}
}

// ToNetworkGrant reads a grant.
func ToNetworkGrant(m *stellarv1.NetworkGrant) api.NetworkGrant {
	return api.NetworkGrant{From: m.GetFrom(), To: m.GetTo(), Port: m.GetPort()}
}

// FromNetworkDetail makes the message of all about a network.
func FromNetworkDetail(d api.NetworkDetail) *stellarv1.NetworksInspectResponse {
	return &stellarv1.NetworksInspectResponse{
		Network: FromNetwork(d.Network), Grants: Each(d.Grants, FromNetworkGrant), Members: Each(d.Members, fromNetworkNode), Notice: text(d.Notice),
		DiscoverySocket: fromDiscoverySocket(d.DiscoverySocket),
	}
}

// ToNetworkDetail reads it.
func ToNetworkDetail(m *stellarv1.NetworksInspectResponse) api.NetworkDetail {
	return api.NetworkDetail{
		Network: ToNetwork(m.GetNetwork()), Grants: Each(m.GetGrants(), ToNetworkGrant), Members: Each(m.GetMembers(), toNetworkNode), Notice: m.GetNotice(),
		DiscoverySocket: toDiscoverySocket(m.GetDiscoverySocket()),
	}
}

func fromNetworkNode(n api.NetworkNode) *stellarv1.NetworkNode {
	return &stellarv1.NetworkNode{Node: text(n.Node), Subnet: prefixText(n.Subnet), Used: int32(n.Used), Current: n.Current, Reason: text(n.Reason), Ipv6Subnet: prefixText(n.IPv6Subnet)}
}

func toNetworkNode(m *stellarv1.NetworkNode) api.NetworkNode {
	return api.NetworkNode{Node: m.GetNode(), Subnet: prefix(m.GetSubnet()), Used: int(m.GetUsed()), Current: m.GetCurrent(), Reason: m.GetReason(), IPv6Subnet: prefix(m.GetIpv6Subnet())}
}

// FromNetworkChange makes the request for a change of a network.
func FromNetworkChange(c api.NetworkChange) *stellarv1.NetworksSetRequest {
	return &stellarv1.NetworksSetRequest{
		Name: c.Name, Internal: c.Internal, Namespaces: c.Namespaces, AllowFrom: string(c.AllowFrom), AddSubnet: prefixText(c.AddSubnet),
		SubnetPrefix: int32(c.SubnetPrefix), Discovery: c.Discovery, Exit: c.Exit,
	}
}

// FromProjectSpec makes the request for the networks of a project.
func FromProjectSpec(s api.ProjectSpec) *stellarv1.NetworksUpProjectRequest {
	return &stellarv1.NetworksUpProjectRequest{Name: text(s.Name), Namespace: text(s.Namespace), Join: s.Join, Networks: Each(s.Networks, fromProjectNetwork), Docker: s.Docker}
}

// ToProjectSpec reads one.
func ToProjectSpec(m *stellarv1.NetworksUpProjectRequest) api.ProjectSpec {
	return api.ProjectSpec{Name: m.GetName(), Namespace: m.GetNamespace(), Join: m.GetJoin(), Networks: Each(m.GetNetworks(), toProjectNetwork), Docker: m.GetDocker()}
}

func fromProjectNetwork(n api.ProjectNetwork) *stellarv1.ProjectNetwork {
	return &stellarv1.ProjectNetwork{Name: text(n.Name), Internal: n.Internal, Subnet: prefixText(n.Subnet), Gateway: addrText(n.Gateway), IpRange: prefixText(n.IPRange)}
}

func toProjectNetwork(m *stellarv1.ProjectNetwork) api.ProjectNetwork {
	return api.ProjectNetwork{Name: m.GetName(), Internal: m.GetInternal(), Subnet: prefix(m.GetSubnet()), Gateway: addr(m.GetGateway()), IPRange: prefix(m.GetIpRange())}
}

// FromPlacement makes the message.
func FromPlacement(p api.Placement) *stellarv1.Placement {
	return &stellarv1.Placement{
		Project: p.Project, Node: p.Node, Local: p.Local, Recorded: p.Recorded, Joined: p.Joined, Up: p.Up,
		Services: p.Services, Named: p.Named, Volumes: p.Volumes, Running: p.Running, Networks: p.Networks, Uses: p.Uses, Removed: p.Removed,
		Source: fromProjectSource(p.Source), NodeId: p.NodeID, JoinedWith: p.JoinedWith,
	}
}

// ToPlacement reads one.
func ToPlacement(m *stellarv1.Placement) api.Placement {
	return api.Placement{
		Project: m.GetProject(), Node: m.GetNode(), Local: m.GetLocal(), Recorded: m.GetRecorded(), Joined: m.GetJoined(), Up: m.GetUp(),
		Services: m.GetServices(), Named: m.GetNamed(), Volumes: m.GetVolumes(), Running: m.GetRunning(), Networks: m.GetNetworks(), Uses: m.GetUses(), Removed: m.GetRemoved(),
		Source: toProjectSource(m.GetSource()), NodeID: m.GetNodeId(), JoinedWith: m.GetJoinedWith(),
	}
}

// FromPlacementChange makes the request.
func FromPlacementChange(c api.PlacementChange) *stellarv1.NetworksChangePlacementRequest {
	return &stellarv1.NetworksChangePlacementRequest{
		Project: c.Project, Replace: c.Replace, Joined: c.Joined, Add: c.Add, Named: c.Named, Volumes: c.Volumes, Remove: c.Remove, Uses: c.Uses,
		Source: fromProjectSource(c.Source), Forget: c.Forget, JoinedWith: c.JoinedWith,
	}
}

// ToPlacementChange reads one.
func ToPlacementChange(m *stellarv1.NetworksChangePlacementRequest) api.PlacementChange {
	return api.PlacementChange{
		Project: m.GetProject(), Replace: m.GetReplace(), Joined: m.GetJoined(), Add: m.GetAdd(), Named: m.GetNamed(), Volumes: m.GetVolumes(), Remove: m.GetRemove(), Uses: m.GetUses(),
		Source: toProjectSource(m.GetSource()), Forget: m.GetForget(), JoinedWith: m.GetJoinedWith(),
	}
}

// FromDockerNetworkSpec makes the request for a network of Docker.
func FromDockerNetworkSpec(s api.DockerNetworkSpec) *stellarv1.NetworksSetDockerNetworkRequest {
	return &stellarv1.NetworksSetDockerNetworkRequest{
		Name: text(s.Name), Network: text(s.Network), Labels: s.Labels, Options: s.Options, Obstacle: text(s.Obstacle), External: s.External,
	}
}

// ToDockerNetworkSpec reads one.
func ToDockerNetworkSpec(m *stellarv1.NetworksSetDockerNetworkRequest) api.DockerNetworkSpec {
	return api.DockerNetworkSpec{
		Name: m.GetName(), Network: m.GetNetwork(), Labels: m.GetLabels(), Options: m.GetOptions(), Obstacle: m.GetObstacle(), External: m.GetExternal(),
	}
}
