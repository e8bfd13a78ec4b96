package inventory

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

func TestJoinReports(t *testing.T) {
	t.Parallel()
	placed := func(node, service string) api.Placement {
		return api.Placement{Project: "shop", Node: node, Recorded: true, Services: []string{service}}
	}
	crashed := api.ServiceInstance{
		Project: "shop", Service: "db", Node: "another", Namespace: "moby", Name: "a b", State: api.ServiceCrashed, ExitCode: 3,
		Problem: &api.CheckFinding{Mend: "the peer's own text"},
	}
	list := joinReports(report{},
		map[string]report{"home": {items: []api.ServiceInstance{crashed}}, "off": {err: errNoAnswer}},
		clusterView{placements: []api.Placement{placed("home", "db"), placed("off", "jobs"), placed("unlisted", "web")}})
	var got []string
	for _, s := range list.Items {
		got = append(got, fmt.Sprint(s.Service, " ", s.Node, " ", s.State))
		if s.Problem != nil {
			got = append(got, s.Problem.Message, s.Problem.Mend)
		}
	}
	want := []string{
		"db home crashed", "the service db of project shop has crashed on home (exit code 3)", "on node home: docker logs --tail 50 'a b'",
		"jobs off unknown", "web unlisted unknown",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]api.SilentNode{{Node: "off", Error: errNoAnswer.Error()}}, list.Silent); diff != "" {
		t.Error(diff)
	}
}
