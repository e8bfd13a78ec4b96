package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromExternalService converts an external service to its protobuf message.
func FromExternalService(s api.ExternalService) *stellarv1.ExternalService {
	return &stellarv1.ExternalService{
		Name: text(s.Name), Node: text(s.Node), Local: s.Local, Network: text(s.Network), Target: text(s.Target), Ports: Each(s.Ports, text),
		Address: addrText(s.Address), State: string(s.State), Reason: text(s.Reason), ForwardedPorts: Each(s.ForwardedPorts, FromPortForward),
	}
}

// ToExternalService converts a protobuf message to an external service.
func ToExternalService(m *stellarv1.ExternalService) api.ExternalService {
	return api.ExternalService{
		Name: m.GetName(), Node: m.GetNode(), Local: m.GetLocal(), Network: m.GetNetwork(), Target: m.GetTarget(), Ports: Each(m.GetPorts(), text),
		Address: addr(m.GetAddress()), State: api.ExternalState(m.GetState()), Reason: m.GetReason(), ForwardedPorts: Each(m.GetForwardedPorts(), ToPortForward),
	}
}

// FromExternalServiceSpec converts a request for an external service to its protobuf message.
func FromExternalServiceSpec(s api.ExternalServiceSpec) *stellarv1.ServicesAddExternalRequest {
	return &stellarv1.ServicesAddExternalRequest{
		Name: text(s.Name), Target: text(s.Target), Network: text(s.Network), Ports: Each(s.Ports, text), DryRun: s.DryRun,
	}
}

// ToExternalServiceSpec converts a protobuf message to a request for an external service.
func ToExternalServiceSpec(m *stellarv1.ServicesAddExternalRequest) api.ExternalServiceSpec {
	return api.ExternalServiceSpec{Name: m.GetName(), Target: m.GetTarget(), Network: m.GetNetwork(), Ports: m.GetPorts(), DryRun: m.GetDryRun()}
}

// FromExternalServiceChange converts the result of adding an external service to its protobuf message.
func FromExternalServiceChange(c api.ExternalServiceChange) *stellarv1.ServicesAddExternalResponse {
	m := &stellarv1.ServicesAddExternalResponse{Service: FromExternalService(c.ExternalService), Warnings: Each(c.Warnings, text)}
	if c.Replaced != nil {
		m.Replaced = FromExternalService(*c.Replaced)
	}
	return m
}

// ToExternalServiceChange converts a protobuf message to the result of adding an external service.
func ToExternalServiceChange(m *stellarv1.ServicesAddExternalResponse) api.ExternalServiceChange {
	c := api.ExternalServiceChange{ExternalService: ToExternalService(m.GetService()), Warnings: m.GetWarnings()}
	if m.GetReplaced() != nil {
		c.Replaced = new(ToExternalService(m.GetReplaced()))
	}
	return c
}
