package directory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// node is a Directory with fakes of all its sources. Change its fields only between calls.
type node struct {
	*Directory
	socket        string
	settled       chan struct{}
	endpoints     []Endpoint
	records       map[events.Key]events.Container
	containerdErr error
	looks         int
	inDockerFiles []dockerstate.Names
	connections   map[string]string
	notReady      map[netip.Addr]string
}

func newNode(t *testing.T) *node {
	n := &node{
		socket: filepath.Join(t.TempDir(), "s"), settled: make(chan struct{}),
		records: map[events.Key]events.Container{}, notReady: map[netip.Addr]string{},
	}
	close(n.settled)
	sources := fakeSources{n}
	n.Directory = New(Config{
		Agent: sources, Containerd: sources, Networks: sources, Readiness: sources, DockerSocket: n.socket, HealthChanged: func() {},
		DockerBridges: func() map[string]string { return nil }, Connections: func() map[string]string { return n.connections },
	})
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(t.Context()) }) // Run returns no error.
	t.Cleanup(running.Wait)
	return n
}

// addCtr adds a container of ctr with an endpoint. service is its annotation stellar.io/service.
func (n *node) addCtr(id, service string, task events.TaskStatus) *Endpoint {
	key := events.Key{Namespace: "default", ID: id}
	n.records[key] = events.Container{Key: key, Task: &events.Task{Status: task}, Annotations: map[string]string{labels.Service: service}}
	e := n.addEndpoint(key, service)
	if task == events.TaskStopped {
		e.State = agent.StateBound
	}
	return e
}

func (n *node) addEndpoint(key events.Key, service string) *Endpoint {
	n.endpoints = append(n.endpoints, Endpoint{
		Key: key, Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: key.Namespace, ID: key.ID}, State: agent.StateAttached,
		Network: ipam.DefaultNetwork, Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(len(n.endpoints) + 2)}),
		NamesKnown: true, Service: service, ServiceByLabel: service != "",
	})
	return &n.endpoints[len(n.endpoints)-1]
}

// serveDocker serves dockerd's socket, and returns the number of connections to it. An empty pid means that dockerd
// is stopped, and that systemd listens in its place.
func (n *node) serveDocker(t *testing.T, pid string, handler http.HandlerFunc) *atomic.Int32 {
	t.Helper()
	l, err := net.Listen("unix", n.socket)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(n.socket), "docker.pid"), []byte(pid), 0o600); err != nil {
		t.Fatal(err)
	}
	connections := new(atomic.Int32)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}}}
	server.Start()
	t.Cleanup(server.Close)
	return connections
}

// listing answers as a dockerd whose containers are the JSON objects that list returns.
func listing(list func() []json.RawMessage) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/info" {
			fmt.Fprint(w, `{"DockerRootDir": "/nonexistent"}`)
			return
		}
		_ = json.NewEncoder(w).Encode(list()) // The client reports a broken answer.
	}
}

type fakeSources struct{ n *node }

func (f fakeSources) Settled() <-chan struct{}                      { return f.n.settled }
func (f fakeSources) Paused() map[events.Key]bool                   { return nil }
func (f fakeSources) DetachedSidecars() []agent.DetachedSidecar     { return nil }
func (f fakeSources) Ignored(string) bool                           { return false }
func (f fakeSources) DockerNames() ([]dockerstate.Names, bool)      { return f.n.inDockerFiles, true }
func (f fakeSources) Names() []string                               { return []string{ipam.DefaultNetwork} }
func (f fakeSources) Projects() record.File                         { return record.File{} }
func (f fakeSources) Notice(ipam.Owner, netip.Addr) string          { return "" }
func (f fakeSources) NotReady(_ ipam.Owner, addr netip.Addr) string { return f.n.notReady[addr] }

func (f fakeSources) Containers() map[events.Key]string {
	names := map[events.Key]string{}
	for key := range f.n.records {
		names[key] = ""
	}
	return names
}

func (f fakeSources) EndpointsWith(wanted func(*Endpoint) bool) []Endpoint {
	return slices.DeleteFunc(slices.Clone(f.n.endpoints), func(e Endpoint) bool { return !wanted(&e) })
}

func (f fakeSources) All() (leases []holder.Lease) {
	for _, e := range f.n.endpoints {
		leases = append(leases, holder.Lease{Owner: e.Owner, Addr: e.Address, Network: e.Network, Attached: e.State == agent.StateAttached})
	}
	return leases
}

func (f fakeSources) Look(_ context.Context, key events.Key) (events.Container, error) {
	f.n.looks++
	return f.n.records[key], f.n.containerdErr
}

func (f fakeSources) DockerContainers(context.Context) ([]events.Container, error) {
	return nil, f.n.containerdErr
}

func (f fakeSources) AllLabels(_ context.Context, key events.Key) (map[string]string, error) {
	return f.n.records[key].Labels, f.n.containerdErr
}

// readiness returns "SERVICE: REASON" for each of the Containers, by ID.
func readiness(s *Snapshot) map[string]string {
	got := map[string]string{}
	for _, c := range s.Containers {
		got[c.ID] = c.ServiceLabel + ": " + c.NotReady
	}
	return got
}

func TestServiceLabelAndReadiness(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.addCtr("ready", "DB", events.TaskRunning)
	n.addCtr("finished", "db", events.TaskStopped)
	n.addCtr("paused", "db", events.TaskPaused)
	n.notReady[n.addCtr("standby", "db", events.TaskRunning).Address] = "port 5432 refuses connections"
	rejected := n.addCtr("rejected", "db", events.TaskRunning)
	*rejected = Endpoint{Key: rejected.Key, Owner: rejected.Owner, State: agent.StateRejected, RejectCode: "subnet-full", Reason: "the subnet is full"}
	n.addEndpoint(events.Key{Namespace: "moby-1000.1000", ID: "remapped"}, "web")
	n.inDockerFiles = []dockerstate.Names{{ID: "inherited"}, {ID: "exited", Labels: map[string]string{labels.Service: "web"}}}
	const settings = `{"stellar.io/network": "true", "stellar.io/service": "web"}`
	const exited = `"State": "exited", "Status": "Exited (1) 2 seconds ago"`
	n.serveDocker(t, "1", listing(func() []json.RawMessage {
		return []json.RawMessage{
			[]byte(`{"Id": "remapped", "State": "running"}`),
			[]byte(`{"Id": "exited", ` + exited + `, "Labels": ` + settings + `}`),
			[]byte(`{"Id": "inherited", ` + exited + `, "Labels": ` + settings + `}`),
			[]byte(`{"Id": "annotated", "State": "created", "HostConfig": {"Annotations": ` + settings + `}}`),
			[]byte(`{"Id": "outsider", "State": "running", "Labels": {"stellar.io/service": "web"}}`),
		}
	}))

	now := n.Read(t.Context(), nil)
	want := map[string]string{
		"ready": "db: ", "finished": "db: completed", "paused": "db: paused", "standby": "db: port 5432 refuses connections",
		"rejected": "db: the subnet is full", "remapped": "web: ", "exited": "web: crashed", "inherited": ": crashed", "annotated": "web: created",
	}
	if diff := cmp.Diff(want, readiness(now)); diff != "" || now.Err() != nil {
		t.Errorf("error %v, (-want +got):\n%s", now.Err(), diff)
	}
	if len(now.Outsiders) != 1 || now.Outsiders[0].ID != "outsider" {
		t.Errorf("got the outsiders %+v", now.Outsiders)
	}
}

func TestFilterSavesLookups(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.addCtr("pg1", "db", events.TaskRunning)
	n.addCtr("plain", "", events.TaskRunning)
	now := n.Read(t.Context(), func(_, service string) bool { return service != "" })
	if diff := cmp.Diff(map[string]string{"pg1": "db: "}, readiness(now)); diff != "" || n.looks != 1 {
		t.Errorf("%d lookups, (-want +got):\n%s", n.looks, diff)
	}
}

// TestReadIsNeverStale changes both engines without telling the directory.
func TestReadIsNeverStale(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	var created atomic.Int32
	n.serveDocker(t, "1", listing(func() []json.RawMessage {
		return slices.Repeat([]json.RawMessage{[]byte(`{"State": "running"}`)}, int(created.Load()))
	}))
	for want := range 3 {
		if now := n.Read(t.Context(), nil); len(now.Containers) != want || len(now.Outsiders) != want {
			t.Fatalf("got %+v, want %d containers of each engine", now, want)
		}
		created.Add(1)
		n.addCtr(fmt.Sprint("c", want), "", events.TaskRunning)
	}
}

func TestSilentEngineIsAnError(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.addCtr("pg1", "db", events.TaskRunning)
	n.containerdErr = events.ErrNotConnected
	n.serveDocker(t, "1", listing(func() []json.RawMessage {
		return []json.RawMessage{[]byte(`{"Id": "web", "State": "created", "Labels": {"stellar.io/network": "true"}}`)}
	}))
	now := n.Read(t.Context(), nil)
	if !errors.Is(now.Err(), events.ErrNotConnected) || len(now.Containers) != 1 || !now.Containers[0].IsDocker() || len(now.Leases) != 1 {
		t.Errorf("got %+v, want containerd's error, Docker's container and the lease", now)
	}

	n.settled = make(chan struct{})
	if now := n.Read(t.Context(), nil); now.DockerErr == nil || now.Err().Error() != errStarting.Error() {
		t.Errorf("got %+v from an agent that is starting", now)
	}
}

func TestStoppedDockerdIsNotStarted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	connections := n.serveDocker(t, "", listing(func() []json.RawMessage { return nil }))
	_, listErr := n.DockerContainers(t.Context())
	_, inspectErr := n.Inspect(t.Context(), "web")
	errs := map[string]error{"Read": n.Read(t.Context(), nil).DockerErr, "DockerContainers": listErr, "Inspect": inspectErr}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n.Follow(ctx, nil, func(now *Snapshot) {
		errs["Follow"] = now.DockerErr
		cancel()
	})
	for call, err := range errs {
		if !errors.Is(err, dockerstate.ErrStopped) {
			t.Errorf("%s: got %v, want ErrStopped", call, err)
		}
	}
	if connections.Load() > 0 {
		t.Error("the directory has connected to the socket of a stopped dockerd")
	}
}

// TestHangingDockerdDelaysNoLease reads the leases while a Read waits for dockerd.
func TestHangingDockerdDelaysNoLease(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.addCtr("pg1", "db", events.TaskRunning)
	n.addEndpoint(events.Key{Namespace: dockerstate.Namespace, ID: "web"}, "web").HealthCheck = true
	asked := make(chan struct{}, 1)
	n.serveDocker(t, "1", func(_ http.ResponseWriter, r *http.Request) {
		chans.Notify(asked)
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	read := make(chan *Snapshot)
	go func() { read <- n.Read(ctx, nil) }()
	<-asked

	leases := n.Leases(netip.Addr{})
	if len(leases) != 2 || leases[0].Service != "db" || leases[0].Health != dockerstate.Healthy || leases[1].Health != dockerstate.HealthUnknown {
		t.Errorf("got the leases %+v", leases)
	}
	cancel()
	if now := <-read; now.DockerErr == nil || len(now.Containers) != 1 {
		t.Errorf("got %+v, want Docker's error and the container of ctr", now)
	}
}

func TestChangeWakesEachFollower(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		var published [2]atomic.Int32
		for i := range published {
			go n.Follow(t.Context(), nil, func(*Snapshot) { published[i].Add(1) })
		}
		synctest.Wait()
		n.Changed()
		time.Sleep(time.Second)
		if first, second := published[0].Load(), published[1].Load(); first != 2 || second != 2 {
			t.Errorf("the followers got %d and %d snapshots, want 2 each", first, second)
		}
	})
}
