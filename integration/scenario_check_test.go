package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx/scenario"
)

// diagnoses compares `check` on each node with the model.
func (c *scenarioCluster) diagnoses() (out []expectation) {
	for _, d := range c.world.Diagnoses() {
		m := c.nodes[d.Node]
		out = append(out, expectation{text: "check on " + m.name, probe: func() error {
			return m.ask(func(ctx context.Context, cl *client.Client) error {
				report, err := cl.CheckHost(ctx, false)
				if len(report.Unprobed) > 0 && c.world.Fault.Kind == "" {
					err = fmt.Errorf("not checked: %q", report.Notes)
				}
				// During a fault, a node may be unable to lend an endpoint.
				report.Items = slices.DeleteFunc(report.Items, func(f api.CheckFinding) bool { return f.Code == "not-probed" && c.world.Fault.Kind != "" })
				return errors.Join(err, compareFindings(report.Items, d))
			})
		}})
	}
	return out
}

func compareFindings(got []api.CheckFinding, want scenario.Diagnosis) error {
	named, wrong, text := want.Must.Code == "", false, ""
	for _, f := range got {
		is := func(w scenario.Finding) bool { return w.Code == f.Code && (w.Subject == "" || w.Subject == f.Subject) }
		named = named || is(want.Must)
		wrong = wrong || !is(want.Must) && !slices.ContainsFunc(want.May, is)
		text += fmt.Sprintf("\n\t%s %s: %s", f.Code, f.Subject, f.Message)
	}
	if !named || wrong {
		return fmt.Errorf("want %v and at most %v, got:%s", want.Must, want.May, text)
	}
	return nil
}

// clusterDiagnosis types `check --all-nodes` on a random node, unless the cluster has a fault. The result must agree with
// the model of each node's own check.
func (c *scenarioCluster) clusterDiagnosis(step int) []expectation {
	diagnoses := c.world.Diagnoses()
	if c.world.Fault.Kind != "" || len(diagnoses) == 0 {
		return nil
	}
	asker := c.nodes[diagnoses[rand.New(rand.NewPCG(c.seed, uint64(step))).IntN(len(diagnoses))].Node]
	return []expectation{{text: "check --all-nodes on " + asker.name, probe: func() error {
		out, failure := asker.run("check", "--all-nodes", "-o", "json") // The command fails if it has findings.
		var report api.CheckReport
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return errors.Join(err, failure)
		}
		return c.compareClusterReport(report, diagnoses)
	}}}
}

// compareClusterReport compares the report of `check --all-nodes` with the diagnosis of each node.
func (c *scenarioCluster) compareClusterReport(report api.CheckReport, diagnoses []scenario.Diagnosis) error {
	var differences []error
	if len(report.Unprobed) > 0 {
		differences = append(differences, fmt.Errorf("not checked: %q", report.Notes))
	}
	for _, d := range diagnoses {
		name := c.nodes[d.Node].name
		if !slices.Contains(report.Nodes, api.CheckedNode{Node: name}) {
			differences = append(differences, fmt.Errorf("node %s was not checked: %+v", name, report.Nodes))
		}
		findings := slices.DeleteFunc(slices.Clone(report.Items), func(f api.CheckFinding) bool { return f.Node != name })
		if err := compareFindings(findings, d); err != nil {
			differences = append(differences, fmt.Errorf("node %s: %w", name, err))
		}
	}
	return errors.Join(differences...)
}
