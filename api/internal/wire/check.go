package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromCheck makes the message of a report.
func FromCheck(r api.CheckReport) *stellarv1.CheckResponse {
	return &stellarv1.CheckResponse{
		Node: r.Node, Time: stamp(r.Time),
		Findings: Each(r.Items, fromFinding),
		Nodes: Each(r.Nodes, func(n api.CheckedNode) *stellarv1.CheckedNode {
			return &stellarv1.CheckedNode{Node: n.Node, Error: text(n.Error)}
		}),
		Notes: Each(r.Notes, text), Advice: Each(r.Advice, text),
	}
}

// ToCheck reads a report.
func ToCheck(m *stellarv1.CheckResponse) api.CheckReport {
	return api.CheckReport{
		Node: m.GetNode(), Time: moment(m.GetTime()),
		Items: Each(m.GetFindings(), toFinding),
		Nodes: Each(m.GetNodes(), func(n *stellarv1.CheckedNode) api.CheckedNode {
			return api.CheckedNode{Node: n.GetNode(), Error: n.GetError()}
		}),
		Notes: m.GetNotes(), Advice: m.GetAdvice(),
	}
}

func fromFinding(f api.CheckFinding) *stellarv1.CheckFinding {
	return &stellarv1.CheckFinding{
		Node: f.Node, Code: f.Code, Severity: f.Severity, Subject: text(f.Subject), Message: text(f.Message), Mend: text(f.Mend),
		Caveat: fromCaveat(f.Caveat), Origin: text(f.Origin), Affected: text(f.Affected),
	}
}

func toFinding(m *stellarv1.CheckFinding) api.CheckFinding {
	return api.CheckFinding{
		Node: m.GetNode(), Code: m.GetCode(), Severity: m.GetSeverity(), Subject: m.GetSubject(), Message: m.GetMessage(), Mend: m.GetMend(),
		Caveat: toCaveat(m.GetCaveat()), Origin: m.GetOrigin(), Affected: m.GetAffected(),
	}
}

func fromCaveat(c api.Caveat) *stellarv1.Caveat {
	if c == (api.Caveat{}) {
		return nil
	}
	return &stellarv1.Caveat{Until: text(c.Until), Keep: text(c.Keep), Effect: text(c.Effect)}
}

func toCaveat(m *stellarv1.Caveat) api.Caveat {
	return api.Caveat{Until: m.GetUntil(), Keep: m.GetKeep(), Effect: m.GetEffect()}
}
