package docker

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/compose"
)

func TestAdviseProfiles(t *testing.T) {
	t.Parallel()
	const agentsFix = "the agent's fix"
	byProfiles := map[string]compose.ServiceConfig{"app": {Profiles: []string{"cloud"}}, "db": {Profiles: []string{"lan"}}, "search": {}}
	for name, tt := range map[string]struct {
		code     string
		services map[string]compose.ServiceConfig
		atHome   []string // the services that run there
		want     string
	}{
		"a stray copy":  {cause.ServiceStray, byProfiles, []string{"db", "search"}, "`profiles: [lan]` to keep it on home; then on node server,"},
		"two records":   {cause.ServiceCopies, byProfiles, []string{"db", "search"}, "to keep it on home, or `profiles: [cloud]` to keep it on server; then on the other machine,"},
		"a move":        {cause.ServiceStray, byProfiles, []string{"db"}, agentsFix},
		"another cause": {cause.ServiceCrashed, byProfiles, []string{"db", "search"}, agentsFix},
		"no profiles":   {cause.ServiceStray, map[string]compose.ServiceConfig{"app": {}, "db": {}, "search": {}}, []string{"db", "search"}, agentsFix},
		"no files":      {cause.ServiceStray, nil, []string{"db", "search"}, agentsFix},
	} {
		p := splitProject{services: func() map[string]compose.ServiceConfig { return tt.services }, machines: []api.Placement{
			{Project: "diary", Node: "server", Services: []string{"app"}, Running: []string{"app", "search"}},
			{Project: "diary", Node: "home", Services: []string{"db", "search"}, Running: tt.atHome},
		}}
		report := api.CheckReport{
			Items:  []api.CheckFinding{{Code: tt.code, Node: "server", Subject: "diary/search", Mend: agentsFix}},
			Advice: []string{cause.ReplicaAdvice("diary", "search", "server")},
		}
		p.adviseProfiles(&report)
		if got := report.Items[0].Mend; !strings.Contains(got, tt.want) {
			t.Errorf("%s: the fix is %q", name, got)
		}
		runsTwiceBesideProfiles := len(tt.atHome) == 2 && len(tt.services["db"].Profiles) > 0
		if got := report.Advice[0]; strings.Contains(got, "`profiles: [lan]`") != runsTwiceBesideProfiles {
			t.Errorf("%s: the advice is %q", name, got)
		}
	}
}
