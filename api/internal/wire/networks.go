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
		AllowFrom: text(string(s.AllowFrom)),
	}
}

// ToNetworkSpec reads one.
func ToNetworkSpec(m *stellarv1.NetworksCreateRequest) api.NetworkSpec {
	return api.NetworkSpec{
		Name: m.GetName(), Subnet: prefix(m.GetSubnet()), SubnetPrefix: int(m.GetSubnetPrefix()), Internal: m.GetInternal(), Namespaces: m.GetNamespaces(),
		AllowFrom: ipam.AllowFrom(m.GetAllowFrom()),
	}
}

// FromNetwork makes the message of a network.
func FromNetwork(n api.Network) *stellarv1.Network {
	return &stellarv1.Network{
		Name: text(n.Name), Subnet: prefixText(n.Subnet), SubnetPrefix: int32(n.SubnetPrefix), Internal: n.Internal,
		Namespaces: Each(n.Namespaces, text), Nodes: int32(n.Nodes), Used: int32(n.Used), AllowFrom: text(string(n.AllowFrom)),
	}
}

// ToNetwork reads a network.
func ToNetwork(m *stellarv1.Network) api.Network {
	return api.Network{
		Name: m.GetName(), Subnet: prefix(m.GetSubnet()), SubnetPrefix: int(m.GetSubnetPrefix()), Internal: m.GetInternal(),
		Namespaces: Each(m.GetNamespaces(), text), Nodes: int(m.GetNodes()), Used: int(m.GetUsed()), AllowFrom: ipam.AllowFrom(m.GetAllowFrom()),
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
	}
}

// ToNetworkDetail reads it.
func ToNetworkDetail(m *stellarv1.NetworksInspectResponse) api.NetworkDetail {
	return api.NetworkDetail{
		Network: ToNetwork(m.GetNetwork()), Grants: Each(m.GetGrants(), ToNetworkGrant), Members: Each(m.GetMembers(), toNetworkNode), Notice: m.GetNotice(),
	}
}

func fromNetworkNode(n api.NetworkNode) *stellarv1.NetworkNode {
	return &stellarv1.NetworkNode{Node: text(n.Node), Subnet: prefixText(n.Subnet), Used: int32(n.Used), Current: n.Current, Reason: text(n.Reason)}
}

func toNetworkNode(m *stellarv1.NetworkNode) api.NetworkNode {
	return api.NetworkNode{Node: m.GetNode(), Subnet: prefix(m.GetSubnet()), Used: int(m.GetUsed()), Current: m.GetCurrent(), Reason: m.GetReason()}
}
