package check

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestServiceCopies(t *testing.T) {
	t.Parallel()
	db := []string{"db"}
	for name, tt := range map[string]struct {
		change func(home, cloud *api.Placement)
		warns  bool
	}{
		"a copy that came as a dependency": {func(_, _ *api.Placement) {}, true},
		"named on both":                    {func(_, cloud *api.Placement) { cloud.Named = db }, false},
		"without a volume":                 {func(home, cloud *api.Placement) { home.Volumes, cloud.Volumes = nil, nil }, false},
		"the copy is stopped":              {func(_, cloud *api.Placement) { cloud.Running = nil }, false},
		"another project":                  {func(_, cloud *api.Placement) { cloud.Project = "blog" }, false},
		"a namesake in other networks":     {func(_, cloud *api.Placement) { cloud.Up = false }, false},
	} {
		home := api.Placement{Project: "shop", Node: "home", Local: true, Up: true, Running: db, Volumes: db, Named: db}
		cloud := api.Placement{Project: "shop", Node: "cloud", Up: true, Running: db, Volumes: db}
		tt.change(&home, &cloud)
		j := judgement{f: Facts{Placements: []api.Placement{cloud, home}}}
		j.serviceCopies()
		if len(j.found) > 0 != tt.warns || tt.warns && !strings.Contains(j.found[0].Mend, "stellar compose down db") {
			t.Errorf("%s: %+v", name, j.found)
		}
	}
}

// TestNamesakeIsNoCopy checks that the user is not told to remove the database of an unrelated project.
func TestNamesakeIsNoCopy(t *testing.T) {
	t.Parallel()
	db, proxy := []string{"db"}, []string{"proxy"}
	home := api.Placement{Project: "panel", Node: "home", Local: true, Running: db, Volumes: db, Networks: proxy}
	cloud := api.Placement{Project: "panel", Node: "cloud", Running: db, Volumes: db, Networks: proxy}
	j := judgement{f: Facts{Placements: []api.Placement{cloud, home}}}
	j.serviceCopies()
	if len(j.found) > 0 {
		t.Errorf("got %+v", j.found)
	}
}
