package networks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

var (
	runningWeb = dockerContainer{service: "web"}
	runningDB  = dockerContainer{service: "db", mount: "/srv/shop/pgdata"}
	stoppedDB  = dockerContainer{service: "db", mount: "/srv/shop/pgdata", stopped: true}
)

// wantRefusal checks that err is a conflict whose message and hint contain the texts, in this order.
func wantRefusal(t *testing.T, err error, texts ...string) {
	t.Helper()
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Code != api.CodeConflict {
		t.Fatalf("got %v, want a conflict", err)
	}
	rest := refusal.Error() + "\n" + refusal.Hint
	for _, text := range texts {
		_, rest, ok = strings.Cut(rest, text)
		if !ok {
			t.Fatalf("%q is missing or misplaced in: %v\n%s", text, err, refusal.Hint)
		}
	}
}

func (b *connectBed) wantRecord(want api.Placement) {
	b.t.Helper()
	want.Project, want.Recorded = "shop", true
	if diff := cmp.Diff(want, b.manager.Projects().Project("shop"), cmpopts.EquateEmpty(), cmpopts.IgnoreFields(want, "JoinedWith")); diff != "" {
		b.t.Errorf("the record (-want +got):\n%s", diff)
	}
}

// snapshot describes everything that a connection changes, on this node and in the cluster.
func (b *connectBed) snapshot() (lines []string) {
	for _, n := range b.manager.latest().Networks {
		lines = append(lines, fmt.Sprint("network ", n.Name, " with the subnet ", n.Subnet.Prefix))
	}
	b.View(func(s *ipam.State) {
		for p := range s.Placements() {
			lines = append(lines, fmt.Sprintf("published %+v", p))
		}
	})
	record := b.manager.Projects()
	return append(lines, fmt.Sprintf("recorded %+v %+v %+v %+v", record.Projects, record.Adopted, record.Strays, record.Former),
		fmt.Sprint("connected ", b.backend.Docker.Connections()))
}

// TestStoppedDatabaseClaimsNoName connects a project whose database has moved away and has left its stopped container.
func TestStoppedDatabaseClaimsNoName(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningWeb, stoppedDB, dockerContainer{service: "job", stopped: true})
	result, err := b.connect(t.Context(), "shop_default")
	b.must(err)
	b.wantRecord(api.Placement{Services: []string{"job", "web"}, Volumes: []string{"db"}})
	if said := fmt.Sprint(result.Notices); !strings.Contains(said, "db of project shop is stopped") {
		t.Errorf("the notices are %s", said)
	}
	b.verdictOf(runningDB)
	b.wantRecord(api.Placement{Services: []string{"db", "job", "web"}, Volumes: []string{"db"}})
}

// TestRunningDatabaseKeepsItsName is the other side of TestStoppedDatabaseClaimsNoName.
func TestRunningDatabaseKeepsItsName(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningDB)
	b.serverHasShop(ipam.Placement{Services: "web", Volumes: "db"})
	_, err := b.connect(t.Context(), "shop_default --join")
	b.must(err)
	b.wantRecord(api.Placement{Joined: true, Services: []string{"db"}, Volumes: []string{"db"}})
	if got := b.manager.Projects().Project("shop").JoinedWith; !slices.Equal(got, []string{string(serverNode)}) {
		t.Errorf("the project is joined with %q", got)
	}
	if got := b.verdictOf(runningDB); got != workload.Placed {
		t.Errorf("the database's verdict is %d", got)
	}
}

func TestConnectRefusesToMakeAStrayCopy(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningWeb, runningDB)
	b.serverHasShop(ipam.Placement{Services: "db,web", Volumes: "db"})
	before := b.snapshot()
	_, err := b.connect(t.Context(), "shop_default")
	wantRefusal(t, err, "also on server", "apart", "`docker network create shop-a && stellar docker connect shop-a`", "--join")
	_, err = b.connect(t.Context(), "shop_default --join")
	wantRefusal(t, err, "belongs to server", "shop-db-1", "apart", "`docker stop shop-db-1`", "`stellar compose down db`")
	if diff := cmp.Diff(before, b.snapshot()); diff != "" {
		t.Errorf("the refusals have left a trace:\n%s", diff)
	}

	b.containers[1] = stoppedDB
	result, err := b.connect(t.Context(), "shop_default --join")
	b.must(err)
	for _, want := range []string{"web of project shop is on server too; its name will lead to the containers of all", "db of project shop belongs to server, where this machine's clients"} {
		if said := fmt.Sprint(result.Notices); !strings.Contains(said, want) {
			t.Errorf("the notices %s lack %q", said, want)
		}
	}
}

func TestFailedConnectLeavesNoTrace(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		server      ipam.Placement
		recorded    []string // this node's services before the command
		interrupted bool
	}{
		{name: "a first join", server: ipam.Placement{Services: "app"}},
		{name: "an interrupted join", server: ipam.Placement{Services: "app"}, interrupted: true},
		{name: "with a record", server: ipam.Placement{Services: "app"}, recorded: []string{"web"}},
		{name: "with a record, into a split project", server: ipam.Placement{Services: "app", Joined: true}, recorded: []string{"web"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newConnectBed(t, runningWeb, dockerContainer{service: "db", mount: "/srv/shop/pgdata", networks: []string{"shop_back", "proxy"}})
			b.serverHasShop(tt.server)
			if tt.server.Joined { // A third machine of the same name keeps this node from accepting the join.
				const third = ipam.NodeID("eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee")
				b.onServer(ipam.RegisterNode{Node: third, Name: "third", Mode: ipam.ModeBridge})
				b.onServer(ipam.SetPlacement{Placement: ipam.Placement{Node: third, Project: "shop", Joined: true, Services: "cache"}})
			}
			if tt.recorded != nil {
				b.must(b.backend.ChangePlacement(t.Context(), api.PlacementChange{Project: "shop", Add: tt.recorded}))
			}
			before := b.snapshot()
			isRecord := func(line string) bool {
				return strings.HasPrefix(line, "published") || strings.HasPrefix(line, "recorded")
			}
			records := func(lines []string) []string {
				return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !isRecord(line) })
			}
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			b.whileAttaching = func() string {
				// The server would copy the mark of a join for good, even if this node withdrew it.
				if diff := cmp.Diff(records(before), records(b.snapshot())); diff != "" {
					t.Errorf("a record has changed before the containers were attached:\n%s", diff)
				}
				if tt.interrupted {
					interrupt()
					return ""
				}
				return "invalid label"
			}
			if _, err := b.connect(ctx, "shop_default shop_back proxy --join"); err == nil || strings.Contains(err.Error(), "undone") {
				t.Fatalf("got %v", err)
			}
			b.manager.projects.Publish(t.Context())
			if diff := cmp.Diff(before, b.snapshot()); diff != "" {
				t.Errorf("the failure has left a trace:\n%s", diff)
			}

			b.whileAttaching = func() string { return "" }
			_, err := b.connect(t.Context(), "shop_default shop_back proxy --join")
			b.must(err)
			b.wantRecord(api.Placement{Joined: true, Services: []string{"db", "web"}, Volumes: []string{"db"}})
		})
	}
}

func TestFailedUndoIsReported(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningWeb)
	b.whileAttaching = func() string {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.alone = true
		return "invalid label"
	}
	_, err := b.connect(t.Context(), "shop_default")
	wantRefusal(t, err, "invalid label", "leave the Stellar network shop-default", "`stellar docker disconnect shop_default`")
}

// TestRepeatedConnectRecordsProject repeats a command during which the agent died, just before it saved the record.
func TestRepeatedConnectRecordsProject(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningWeb)
	b.serverHasShop(ipam.Placement{Services: "db"})
	for range 2 {
		b.must(b.backend.ChangePlacement(t.Context(), api.PlacementChange{Project: "shop", Forget: true}))
		_, err := b.connect(t.Context(), "shop_default --join")
		b.must(err)
		b.wantRecord(api.Placement{Joined: true, Services: []string{"web"}})
	}
}

// TestAgentRecordsBindMount adds a bind mount to a connected service, as plain `docker compose up` does.
func TestAgentRecordsBindMount(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "db"})
	_, err := b.connect(t.Context(), "shop_default")
	b.must(err)
	b.wantRecord(api.Placement{Services: []string{"db"}})
	b.verdictOf(runningDB)
	b.wantRecord(api.Placement{Services: []string{"db"}, Volumes: []string{"db"}})
}

func TestConnectListsNamesakes(t *testing.T) {
	t.Parallel()
	both := []string{"shop_default", "proxy"}
	b := newConnectBed(t, dockerContainer{service: "web", networks: both}, dockerContainer{service: "admin", networks: both, aliases: []string{"Panel"}, stopped: true})
	b.serverHasShop(ipam.Placement{Services: "web"})
	b.onServer(ipam.UpProject{Node: serverNode, Project: "_proxy", Namespace: defaultNamespace, Networks: []ipam.ProjectNetwork{{Name: "proxy"}}, Closed: true})
	b.serverRuns("proxy", "shop-web-1", "web", ipam.LeaseNames{Project: "shop"})
	b.serverRuns("proxy", "tools-ui-1", "ui", ipam.LeaseNames{Project: "tools", Aliases: "panel,other"})
	for line, want := range map[string]string{
		"proxy --dry-run":                     "in the network proxy: panel, shop-web-1, web; on each machine that has connected the network, these names still resolve to that machine's containers",
		"proxy shop_default --join --dry-run": "in the network proxy: panel; on each", // The two containers of web become replicas.
	} {
		result, err := b.connect(t.Context(), line)
		if said := fmt.Sprint(result.Notices); err != nil || !strings.Contains(said, "server has other containers with these names "+want) {
			t.Errorf("%s: got %s, %v", line, said, err)
		}
	}
}

func TestConnectedNetworkCannotBecomeInternal(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, runningWeb)
	b.serverHasShop(ipam.Placement{Services: "db"})
	b.onServer(ipam.SetPlacement{Placement: ipam.Placement{Node: serverNode, Project: markerPrefix + "shop-default", Uses: connectionPrefix + "shop_default"}})
	_, err := b.backend.SetNetwork(t.Context(), api.NetworkChange{Name: "shop-default", Internal: new(true)})
	wantRefusal(t, err, "node server", "`stellar docker disconnect shop_default`")

	up := api.ProjectSpec{Name: "shop", Join: true, Networks: []api.ProjectNetwork{{Name: "shop-default"}}}
	_, err = b.backend.UpProject(t.Context(), up)
	b.must(err)
	up.Networks[0].Internal = true
	b.must(b.backend.CheckProjects(t.Context(), []api.ProjectSpec{up})) // The project is down on the server.
	b.serverRuns("shop-default", "shop-db-1", "db", ipam.LeaseNames{})
	_, err = b.backend.UpProject(t.Context(), up)
	wantRefusal(t, err, "node server", "stellar compose down")
}
