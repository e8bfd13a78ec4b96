package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromDockerConversion encodes the request of Docker.Convert.
func FromDockerConversion(c api.DockerConversion) *stellarv1.DockerConvertRequest {
	return &stellarv1.DockerConvertRequest{
		Action: text(string(c.Action)), Networks: Each(c.Networks, FromDockerNetworkSpec), Declared: c.Declared,
		HostNetworkId: text(c.HostNetworkID), DryRun: c.DryRun, ReplaceableMacs: Each(c.ReplaceableMACs, text),
	}
}

// ToDockerConversion decodes the request of Docker.Convert.
func ToDockerConversion(m *stellarv1.DockerConvertRequest) api.DockerConversion {
	return api.DockerConversion{
		Action: api.DockerAction(m.GetAction()), Networks: Each(m.GetNetworks(), ToDockerNetworkSpec), Declared: m.GetDeclared(),
		HostNetworkID: m.GetHostNetworkId(), DryRun: m.GetDryRun(), ReplaceableMACs: m.GetReplaceableMacs(),
	}
}

// FromDockerConversionResult encodes the last response of Docker.Convert.
func FromDockerConversionResult(r api.DockerConversionResult) *stellarv1.DockerConvertResponse {
	return &stellarv1.DockerConvertResponse{
		Networks: Each(r.Networks, fromDockerOutcome), Failures: Each(r.Failures, text), Placeholders: Each(r.Placeholders, text),
	}
}

// ToDockerConversionResult decodes the last response of Docker.Convert.
func ToDockerConversionResult(m *stellarv1.DockerConvertResponse) api.DockerConversionResult {
	return api.DockerConversionResult{Networks: Each(m.GetNetworks(), toDockerOutcome), Failures: m.GetFailures(), Placeholders: m.GetPlaceholders()}
}

func fromDockerOutcome(o api.DockerNetworkOutcome) *stellarv1.DockerNetworkOutcome {
	return &stellarv1.DockerNetworkOutcome{
		Name: text(o.Name), Managed: o.Managed, Changed: o.Changed, Obstacle: text(o.Obstacle), Blocked: text(o.Blocked),
		Subnet: prefixText(o.Subnet), FormerSubnet: prefixText(o.FormerSubnet), OriginalSubnet: prefixText(o.OriginalSubnet),
		OldRange: prefixText(o.OldRange), NewRange: prefixText(o.NewRange),
		UncertainMacs: o.UncertainMACs, BlockedHint: text(o.BlockedHint),
		Restarts: Each(o.Restarts, func(c api.DockerContainer) *stellarv1.DockerContainer {
			return &stellarv1.DockerContainer{Name: text(c.Name), Project: text(c.Project)}
		}),
	}
}

func toDockerOutcome(m *stellarv1.DockerNetworkOutcome) api.DockerNetworkOutcome {
	return api.DockerNetworkOutcome{
		Name: m.GetName(), Managed: m.GetManaged(), Changed: m.GetChanged(), Obstacle: m.GetObstacle(), Blocked: m.GetBlocked(),
		Subnet: prefix(m.GetSubnet()), FormerSubnet: prefix(m.GetFormerSubnet()), OriginalSubnet: prefix(m.GetOriginalSubnet()),
		OldRange: prefix(m.GetOldRange()), NewRange: prefix(m.GetNewRange()),
		UncertainMACs: m.GetUncertainMacs(), BlockedHint: m.GetBlockedHint(),
		Restarts: Each(m.GetRestarts(), func(c *stellarv1.DockerContainer) api.DockerContainer {
			return api.DockerContainer{Name: c.GetName(), Project: c.GetProject()}
		}),
	}
}
