package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// FromPortForward converts a forwarded port to its protobuf message.
func FromPortForward(f api.PortForward) *stellarv1.PortForward {
	m := &stellarv1.PortForward{
		Node: text(f.Node), Port: fromPort(f.PublishedPort), Network: text(f.Network), Target: text(f.Target),
		TargetNode: text(f.TargetNode), Container: text(f.Container), Address: addrText(f.Address), Path: f.Path, AllowFrom: text(string(f.AllowFrom)),
		PinnedTo: text(f.PinnedTo), Pin: fromPortTarget(f.Pin), Masquerade: f.Masquerade, HidesClients: f.HidesClients,
	}
	if f.Problem != nil {
		m.Problem = fromFinding(*f.Problem)
	}
	if f.Warning != nil {
		m.Warning = fromFinding(*f.Warning)
	}
	return m
}

// ToPortForward converts a protobuf message to a forwarded port.
func ToPortForward(m *stellarv1.PortForward) api.PortForward {
	f := api.PortForward{
		Node: m.GetNode(), PublishedPort: toPort(m.GetPort()), Network: m.GetNetwork(), Target: m.GetTarget(),
		TargetNode: m.GetTargetNode(), Container: m.GetContainer(), Address: addr(m.GetAddress()), Path: m.GetPath(), AllowFrom: ipam.AllowFrom(m.GetAllowFrom()),
		PinnedTo: m.GetPinnedTo(), Pin: toPortTarget(m.GetPin()), Masquerade: m.GetMasquerade(), HidesClients: m.GetHidesClients(),
	}
	if m.GetProblem() != nil {
		f.Problem = new(toFinding(m.GetProblem()))
	}
	if m.GetWarning() != nil {
		f.Warning = new(toFinding(m.GetWarning()))
	}
	return f
}

func fromPortTarget(t ipam.PortTarget) *stellarv1.PortTarget {
	if t == (ipam.PortTarget{}) {
		return nil
	}
	return &stellarv1.PortTarget{
		Node: text(t.Node), Project: text(t.Project), Service: text(t.Service), Name: text(t.Name),
		External: t.External, ByLabel: t.ByLabel, Connected: t.Connected, Namespace: text(t.Namespace),
	}
}

func toPortTarget(m *stellarv1.PortTarget) ipam.PortTarget {
	return ipam.PortTarget{
		Node: m.GetNode(), Project: m.GetProject(), Service: m.GetService(), Name: m.GetName(),
		External: m.GetExternal(), ByLabel: m.GetByLabel(), Connected: m.GetConnected(), Namespace: m.GetNamespace(),
	}
}

// FromPortForwardSpec encodes the request of Ports.Add.
func FromPortForwardSpec(s api.PortForwardSpec) *stellarv1.PortsAddRequest {
	return &stellarv1.PortsAddRequest{
		Node: text(s.Node), Port: text(s.Port), Target: text(s.Target), Network: text(s.Network), DryRun: s.DryRun, AllowFrom: text(string(s.AllowFrom)),
		Pin: text(s.Pin), Masquerade: s.Masquerade,
	}
}

// ToPortForwardSpec decodes the request of Ports.Add.
func ToPortForwardSpec(m *stellarv1.PortsAddRequest) api.PortForwardSpec {
	return api.PortForwardSpec{
		Node: m.GetNode(), Port: m.GetPort(), Target: m.GetTarget(), Network: m.GetNetwork(), DryRun: m.GetDryRun(), AllowFrom: ipam.AllowFrom(m.GetAllowFrom()),
		Pin: m.GetPin(), Masquerade: m.Masquerade,
	}
}

// FromPortForwardQuery encodes the request of Ports.List.
func FromPortForwardQuery(q api.PortForwardQuery) *stellarv1.PortsListRequest {
	return &stellarv1.PortsListRequest{Probe: q.Probe, Client: addrText(q.Client), Index: q.Index}
}

// ToPortForwardQuery decodes the request of Ports.List.
func ToPortForwardQuery(m *stellarv1.PortsListRequest) api.PortForwardQuery {
	return api.PortForwardQuery{Probe: m.GetProbe(), Client: addr(m.GetClient()), Index: m.GetIndex()}
}
