package compose

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// TestFirstJoinLeavesData runs `up --join` for a project whose service db keeps data in a volume of its image.
func TestFirstJoinLeavesData(t *testing.T) {
	t.Parallel()
	const config = `name: blog
networks: {default: {name: blog_default}}
services: {app: {networks: {default: {}}, depends_on: {db: {required: true}}}, db: {networks: {default: {}}}, backup: {}}`
	words := strings.Fields
	recorded := api.Placement{Recorded: true, Services: words("app backup db"), Running: words("app db"), Volumes: words("db")}
	unrecorded := api.Placement{Services: words("app db"), Running: words("app db")}
	onlyAppRuns := api.Placement{Services: words("app"), Running: words("app")}
	reports := []api.ServiceInstance{{Node: "other", Service: "app", Stateless: true}, {Node: "other", Service: "db"}}
	wasAlone := api.Placement{Recorded: true, Services: words("app db")}
	runsAlone := api.Placement{Recorded: true, Services: words("app db"), Running: words("app db")}
	for _, tt := range []struct {
		name, line            string
		here, there           api.Placement
		reports               []api.ServiceInstance
		starts, says, removes string
	}{
		{name: "recorded there", there: recorded, starts: "app", says: "db stays on other"},
		{name: "reported there", there: unrecorded, reports: reports, starts: "app", says: "db stays on other"},
		{name: "no report", there: unrecorded, says: "app stays on other"},
		{name: "stopped there", there: onlyAppRuns, reports: reports, starts: "app", says: "Not started here: backup, db"},
		{name: "stopped there, as a dependency", line: "app", there: onlyAppRuns, reports: reports, starts: "app", says: "Not started here: db"},
		{name: "an old copy here", here: wasAlone, there: recorded, starts: "app", says: "On other machines", removes: "db"},
		{name: "both run", here: runsAlone, there: recorded, says: "db runs both here and on other"},
		{name: "both run, and another is named", line: "app", here: runsAlone, there: recorded, says: "db runs both here and on other"},
		{name: "both run, and it is named", line: "db", here: runsAlone, there: recorded, starts: "db", says: "db keeps its data on other"},
	} {
		tt.here.Project, tt.here.Local = "blog", true
		tt.there.Project, tt.there.Node, tt.there.Up = "blog", "other", true
		plan := mustPlan(t, config)
		plan.services["backup"].Owner = "db"
		plan.services["backup"].Config.DependsOn = map[string]Dependency{"db": {}}
		prepare := func() *LocalServices {
			s := newLocalServices(plan, mustLine(t, "up --join "+tt.line), []api.Placement{tt.here, tt.there})
			s.noteReports(tt.reports)
			return s
		}
		wantDecision(t, tt.name, prepare(), tt.starts, tt.says)
		if d, _ := prepare().decide(); !slices.Equal(d.change.Remove, words(tt.removes)) {
			t.Errorf("%s: the record loses %q, want %q", tt.name, d.change.Remove, tt.removes)
		}
	}
}
