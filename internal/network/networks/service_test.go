package networks

import (
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose/projectfile"
	"stellar.io/stellar/ipam"
)

func TestClassify(t *testing.T) {
	t.Parallel()
	const data, uploads = "/var/lib/docker/volumes/shop_data/_data", "/srv/shop/uploads"
	own := api.Placement{Recorded: true, Services: []string{"app"}, Source: &api.ProjectSource{Storage: map[string]string{"shop_data": "db", uploads: "app"}}}
	home := []api.Placement{{Node: "home", Services: []string{"app", "db"}}}
	twoOthers := append(slices.Clone(home), api.Placement{Node: "office"})
	for _, tt := range []struct {
		name, service string
		mounts        []string
		own           api.Placement
		peers         []api.Placement
		want          workload.Verdict
	}{
		{"recorded on both", "app", []string{uploads}, own, home, workload.Placed},
		{"new", "jobs", []string{"/srv/jobs"}, own, home, workload.Adopted},
		{"remote without data", "db", nil, own, home, workload.Replica},
		{"remote with data", "db", []string{"/srv/any"}, own, home, workload.Stray},
		{"remote and renamed", "database", []string{data}, own, home, workload.Stray},
		{"local and renamed", "web", []string{uploads}, own, home, workload.Adopted},
		{"a third machine without a record", "db", []string{data}, api.Placement{}, twoOthers, workload.Stray},
		{"the first machine, which never had a record", "db", []string{data}, api.Placement{}, home, workload.Adopted},
	} {
		if got := classify(workload.Container{Service: tt.service, WritableMounts: tt.mounts}, tt.own, tt.peers); got != tt.want {
			t.Errorf("%s: got verdict %d, want %d", tt.name, got, tt.want)
		}
	}
}

// TestStrayLastsUntilAccepted marks a container as stray (started on the wrong machine). The container must stay stray
// until the user assigns its service to this node.
func TestStrayLastsUntilAccepted(t *testing.T) {
	t.Parallel()
	c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
	m, stop := c.start(dir)
	add := func(service string) {
		if err := c.backend(m).ChangePlacement(t.Context(), api.PlacementChange{Project: "shop", Add: []string{service}}); err != nil {
			t.Fatal(err)
		}
	}
	add("app")
	db := workload.Container{ID: "copy", Project: "shop", Service: "db", Started: true, WritableMounts: []string{"/data"}}
	// No other machine claims "db" in this test. So every Stray verdict below must come from this saved entry.
	if err := m.projects.addStray(Plan{}, db); err != nil {
		t.Fatal(err)
	}
	m.PlaceService(workload.Container{ID: "new", Project: "shop", Service: "jobs", Started: true})
	m.PlaceService(workload.Container{ID: "idle", Project: "shop", Service: "created"})
	m.PlaceService(workload.Container{ID: "plain", Project: "other", Service: "web", Started: true})
	c.until("only the started service of the recorded project is published", func() bool { return c.published() == "app,jobs" })
	stop()

	c.alone = true
	m, stop = c.start(dir)
	defer stop()
	if got := m.PlaceService(db); got != workload.Stray {
		t.Errorf("after a restart the verdict is %d", got)
	}
	db.ID, db.WritableMounts = "recreated", []string{"/var/lib/docker/volumes/0123/_data"}
	if got := m.PlaceService(db); got != workload.Stray {
		t.Errorf("after a recreation the verdict is %d", got)
	}
	add("db")
	if got := m.PlaceService(db); got != workload.Placed {
		t.Errorf("after the acceptance the verdict is %d", got)
	}
	if got := m.Projects().Project("shop").Volumes; !slices.Equal(got, []string{"db"}) {
		t.Errorf("the services with a volume are %v", got)
	}
}

func TestStoppedNamesakeIsNotJoined(t *testing.T) {
	t.Parallel()
	stopped := api.Placement{Project: "shop", Local: true, Recorded: true, Services: []string{"db"}}
	running := stopped
	running.Up = true
	first := api.Placement{Project: "shop", Node: "first", Recorded: true, Up: true}
	joiner := api.Placement{Project: "shop", Node: "joiner", Recorded: true, Up: true, Joined: true}
	plan := Plan{Placements: []Placement{{Placement: ipam.Placement{Node: "joiner", Project: "shop", Joined: true}}}}
	for _, tt := range []struct {
		name   string
		states [][]api.Placement
		want   bool
	}{
		{"stopped, and the only project to join", [][]api.Placement{{stopped, joiner}}, true},
		{"running in the same networks", [][]api.Placement{{running, first, joiner}}, true},
		{"stopped beside two others", [][]api.Placement{{stopped, first, joiner}}, false},
		{"stopped, after one of the others has left", [][]api.Placement{{stopped, first, joiner}, {stopped, joiner}}, false},
	} {
		r := &projectRecord{node: node, dir: t.TempDir(), file: &projectfile.File{Projects: []api.Placement{stopped}}}
		for _, all := range tt.states {
			if err := r.markJoined(plan, func() []api.Placement { return all }); err != nil {
				t.Fatal(err)
			}
		}
		if got := r.file.Project("shop").Joined; got != tt.want {
			t.Errorf("%s: joined is %t", tt.name, got)
		}
	}
}
