package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// listedServices returns the items of `stellar service ls`.
func (n *node) listedServices(project string) []api.ServiceInstance {
	n.t.Helper()
	var list api.ServiceList
	if err := json.Unmarshal([]byte(n.cli("service", "ls", project, "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	return list.Items
}

// seesServices waits until `stellar service ls PROJECT` shows the wanted rows. The command runs on n. The second
// argument selects the node whose rows are compared. Each row has the form "SERVICE STATE [HEALTH] [replica|stray]".
func (n *node) seesServices(project string, on *node, want ...string) {
	n.t.Helper()
	n.eventually("the services on "+on.name, func() error {
		var got []string
		for _, s := range n.listedServices(project) {
			if s.Node == on.name {
				got = append(got, strings.Join(strings.Fields(fmt.Sprintln(s.Service, s.State, s.Health, s.Copy)), " "))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// seesReplicas waits until `stellar service ls` on n has exactly the wanted replicas of a labelled service. Each has the
// form "NODE STATE READINESS [ADDRESS]".
func (n *node) seesReplicas(service string, want ...string) {
	n.t.Helper()
	n.eventually("the replicas of "+service, func() error {
		var got []string
		for _, s := range n.listedServices("") {
			if s.ServiceLabel == service {
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", s.Node, s.State, s.Readiness, s.Address.AppendTo(nil))))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// useLabelledService starts a replica on each node. The check needs the first node to be upgraded, and the others may
// run an earlier release, which does not report labelled containers.
func useLabelledService(nodes []*node) (check func()) {
	var want []string
	for _, n := range nodes {
		want = append(want, n.name+" running ready "+n.start(unique("replica"), "service", "replicated").Address)
	}
	return func() {
		nodes[0].cli("wait", "service", "replicated", "--replicas", fmt.Sprint(len(nodes)))
		nodes[0].seesReplicas("replicated", want...)
	}
}

// findsExactly waits until `stellar check`, run with the given flags, reports exactly the wanted findings. Each element
// of want has the form "CODE SUBJECT".
func (n *node) findsExactly(flags string, want ...string) (report api.CheckReport) {
	n.t.Helper()
	n.eventually("the findings of check", func() error {
		out, failure := n.run(strings.Fields("check -o json " + flags)...)
		report = api.CheckReport{}
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return err
		}
		var got []string
		for _, f := range report.Items {
			got = append(got, f.Code+" "+f.Subject)
		}
		if !slices.Equal(got, want) || (failure == nil) != (len(want) == 0) {
			return fmt.Errorf("want %q, got %s", want, out)
		}
		return nil
	})
	return report
}
