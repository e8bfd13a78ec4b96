package networks

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
)

const testClusterID = "00112233445566778899aabbccddeeff"

// oldConnections maps the Stellar networks of a markerBed to the Docker networks that its first machine has connected or managed.
var oldConnections = map[string]dockernet.Listed{
	"staging": {Name: "staging"}, "shop-default": {Name: "shop_default"}, "odd": {Name: "Odd, näme"}, "shop-back": {Name: "shop_back", Managed: true},
}

// markerBed is a node whose first machine has published oldConnections, and is gone. dockerd is stopped.
type markerBed struct {
	*cluster
	oldDir string // holds the first machine's files of package dockernet
}

func newMarkerBed(t *testing.T) *markerBed {
	b := &markerBed{cluster: &cluster{t: t, state: state(t)}, oldDir: t.TempDir()}
	apply(t, b.state, staging)
	networks := []ipam.ProjectNetwork{{Name: "shop-default"}, {Name: "odd"}, {Name: "foreign"}, {Name: "shop-back"}, {Name: "shop-reverted"}}
	apply(t, b.state, ipam.UpProject{Node: node, Project: "shop", Namespace: defaultNamespace, Networks: networks})
	connected := map[string]map[string]string{"foreign": {"network": "foreign", "cluster": "a former cluster"}}
	managed := map[string]api.DockerNetworkSpec{
		"shop_reverted": {Name: "shop_reverted", Network: "shop-reverted", Obstacle: "it was returned to Docker"},
		"shop_gone":     {Name: "shop_gone", Network: "shop-gone"},
	}
	for network, l := range oldConnections {
		if l.Managed {
			managed[l.Name] = api.DockerNetworkSpec{Name: l.Name, Network: network}
		} else {
			connected[l.Name] = map[string]string{"network": network, "cluster": testClusterID}
		}
	}
	err := errors.Join(
		atomicfile.WriteJSON(filepath.Join(b.oldDir, dockernet.ConnectionFile), connected),
		atomicfile.WriteJSON(filepath.Join(b.oldDir, dockernet.RecordFile), managed),
	)
	if err != nil {
		t.Fatal(err)
	}
	b.loadKeeper(b.oldDir)
	_, stop := b.start(t.TempDir())
	defer stop()
	b.awaitPublished(oldConnections)
	return b
}

func (b *markerBed) loadKeeper(dir string) {
	b.docker = dockernet.New(dockernet.Config{
		DataDir: dir, Docker: dockerstate.NewAPI(filepath.Join(dir, "docker.sock")), Logger: slog.New(slog.DiscardHandler),
		Networks: func() (dockernet.Cluster, error) { return dockernet.Cluster{}, nil },
	})
}

func (b *markerBed) publishedConnections() map[string]dockernet.Listed {
	var own record.File
	b.View(func(s *ipam.State) {
		for p := range s.Placements() {
			own.Projects = append(own.Projects, project.Decode(p))
		}
	})
	return markedDockerNetworks(own)
}

func (b *markerBed) awaitPublished(want map[string]dockernet.Listed) {
	b.t.Helper()
	b.until("the cluster has the connections", func() bool { return maps.Equal(b.publishedConnections(), want) })
}

func (b *markerBed) wantConnections(want map[string]dockernet.Listed) {
	b.t.Helper()
	got := b.docker.ListedIn(testClusterID)
	delete(got, "shop-gone") // Only the first machine has this outdated record.
	if !maps.Equal(got, want) {
		b.t.Errorf("the connections are %v, want %v", got, want)
	}
}

func (b *markerBed) disconnect(name string) {
	b.t.Helper()
	if _, err := b.docker.Disconnect(b.t.Context(), api.DockerDisconnection{Networks: []api.DockerNetworkSpec{{Name: name}}}); err != nil {
		b.t.Fatal(err)
	}
}

func TestFreshMachineRestoresConnections(t *testing.T) {
	t.Parallel()
	b, dir := newMarkerBed(t), t.TempDir()
	b.loadKeeper(dir)
	m, stop := b.start(dir)
	defer stop()
	b.wantConnections(oldConnections)
	m.publishRecord(t.Context())
	b.awaitPublished(oldConnections)
	b.loadKeeper(dir)
	b.wantConnections(oldConnections)
}

func TestMarkersStayUntilRestored(t *testing.T) {
	t.Parallel()
	b, dir := newMarkerBed(t), filepath.Join(t.TempDir(), "missing")
	b.loadKeeper(dir) // The keeper cannot save its file.
	m, stop := b.start(t.TempDir())
	defer stop()
	m.publishRecord(t.Context())
	b.wantConnections(nil)
	if got := b.publishedConnections(); !maps.Equal(got, oldConnections) {
		t.Fatalf("the markers list only %v", got)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	m.publishRecord(t.Context())
	b.wantConnections(oldConnections)
}

// TestDisconnectOverrulesMarker disconnects a network while the cluster cannot learn of it. The node then starts with
// only the files that `stellar agent reset` keeps.
func TestDisconnectOverrulesMarker(t *testing.T) {
	t.Parallel()
	for _, machine := range []string{"reset", "fresh"} {
		b := newMarkerBed(t)
		dir := b.oldDir
		if machine == "fresh" {
			dir = t.TempDir()
		}
		b.loadKeeper(dir)
		b.disconnect("shop_default")
		b.loadKeeper(dir)
		_, stop := b.start(t.TempDir())
		want := maps.Clone(oldConnections)
		delete(want, "shop-default")
		b.awaitPublished(want)
		b.wantConnections(want)
		stop()
	}
}

// TestMarkerWithoutConnection starts from a marker that a managed Docker network has caused.
func TestMarkerWithoutConnection(t *testing.T) {
	t.Parallel()
	b := &markerBed{cluster: &cluster{t: t, state: state(t)}}
	apply(t, b.state, staging)
	apply(t, b.state, ipam.SetPlacement{Placement: ipam.Placement{Node: node, Project: markerPrefix + "staging", Uses: "_staging"}})
	b.loadKeeper(t.TempDir())
	_, stop := b.start(t.TempDir())
	defer stop()
	b.wantConnections(nil)
}
