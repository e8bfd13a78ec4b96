package networks

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

func (b *connectBed) wantCreated(name string, want bool) {
	b.t.Helper()
	if _, exists := b.created.Load(name); exists != want {
		b.t.Errorf("Docker has the network %s: %t, want %t", name, exists, want)
	}
}

// TestConnectOnSecondMachine connects a network that only the server's Docker has.
func TestConnectOnSecondMachine(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t)
	b.onServer(ipam.UpProject{Node: serverNode, Project: "_edge", Namespace: defaultNamespace, Networks: []ipam.ProjectNetwork{{Name: "edge", Internal: true}}, Closed: true})
	for _, line := range []string{"edge --dry-run", "edge"} {
		result, err := b.connect(t.Context(), line)
		b.must(err)
		isDryRun := line != "edge"
		if n := result.Networks[0]; !n.Created || n.Missing != isDryRun || len(result.Notices) > 0 {
			t.Errorf("%s: got %+v", line, result)
		}
		b.wantCreated("edge", !isDryRun)
	}
	if got := b.backend.Docker.Connections()["edge"]; got != "edge" {
		t.Errorf("the network is connected to %q", got)
	}

	b.created.Delete("edge") // as by `docker network prune`
	result, err := b.connect(t.Context(), "edge")
	b.must(err)
	if n := result.Networks[0]; !n.Created || n.Changed {
		t.Errorf("after a prune: got %+v", n)
	}
	b.wantCreated("edge", true)
}

func TestConnectCreatesProjectNetwork(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "web", networks: []string{"proxy"}})
	b.onServer(ipam.UpProject{Node: serverNode, Project: "wiki", Namespace: defaultNamespace, Networks: []ipam.ProjectNetwork{{Name: "wiki-default"}}, Closed: true})
	b.onServer(ipam.SetPlacement{Placement: ipam.Placement{Node: serverNode, Project: "wiki", Services: "db"}})
	before := b.snapshot()
	_, err := b.connect(t.Context(), "wiki_default")
	wantRefusal(t, err, "also on server", "to share the network", "--join")
	b.wantCreated("wiki_default", false)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	b.whileAttaching = func() string {
		interrupt()
		return ""
	}
	if _, err := b.connect(ctx, "wiki_default proxy --join"); err == nil || strings.Contains(err.Error(), "undone") {
		t.Fatalf("got %v", err)
	}
	b.wantCreated("wiki_default", false)
	b.manager.projects.Publish(t.Context())
	if diff := cmp.Diff(before, b.snapshot()); diff != "" {
		t.Errorf("the failure has left a trace:\n%s", diff)
	}

	result, err := b.connect(t.Context(), "wiki_default --join")
	b.must(err)
	b.wantCreated("wiki_default", true)
	if said := fmt.Sprint(result.Notices); !strings.Contains(said, "`docker network rm wiki_default`") {
		t.Errorf("the notices are %s", said)
	}
	if record := b.manager.Projects().Project("wiki"); !record.Joined {
		t.Errorf("the project's record is %+v", record)
	}
}
