package networks

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
)

// serverNode is the other machine of a connectBed.
const serverNode = ipam.NodeID("ffffffffffffffffffffffffffffffff")

// dockerContainer is a container of the project shop in the fake dockerd.
type dockerContainer struct {
	service  string
	stopped  bool
	mount    string   // the host path of a writable bind mount, if any
	networks []string // shop_default if empty
	aliases  []string
}

func (c dockerContainer) name() string { return "shop-" + c.service + "-1" }

// describe returns the fields of Docker's list and of `docker inspect` together.
func (c dockerContainer) describe() map[string]any {
	state, endpoints := "running", map[string]any{}
	if c.stopped {
		state = "exited"
	}
	for _, network := range c.dockerNetworks() {
		endpoints[network] = map[string]any{"Aliases": append([]string{c.service}, c.aliases...)}
	}
	mounts := []map[string]any{{"Type": "bind", "Source": "/srv/shop/config", "Destination": "/config"}, {"Type": "tmpfs", "Destination": "/tmp", "RW": true}}
	if c.mount != "" {
		mounts = append(mounts, map[string]any{"Type": "bind", "Source": c.mount, "Destination": "/data", "RW": true})
	}
	return map[string]any{
		"ID": c.name(), "Names": []string{"/" + c.name()}, "State": state, "Mounts": mounts, "NetworkSettings": map[string]any{"Networks": endpoints},
		"Labels": map[string]string{"com.docker.compose.project": "shop", "com.docker.compose.service": c.service, "com.docker.compose.oneoff": "False"},
	}
}

func (c dockerContainer) dockerNetworks() []string {
	if len(c.networks) == 0 {
		return []string{"shop_default"}
	}
	return c.networks
}

// connectBed is a node with a real Manager and a real dockernet.Keeper, in a cluster with a node "server". dockerd and
// the agent are fakes. Docker has the project's networks shop_default and shop_back, and the external network proxy.
type connectBed struct {
	*cluster
	dir        string
	manager    *Manager
	backend    *Backend
	containers []dockerContainer
	// whileAttaching runs when the fake agent has seen a connected network. Its result is the reason for rejecting the
	// containers, or "".
	whileAttaching func() string
	created        sync.Map // the networks that the agent has created in Docker, by name, which is also their ID
}

func newConnectBed(t *testing.T, containers ...dockerContainer) *connectBed {
	server := ipam.RegisterNode{Node: serverNode, Name: "server", Mode: ipam.ModeBridge}
	b := &connectBed{cluster: &cluster{t: t, state: state(t, server)}, dir: t.TempDir(), containers: containers, whileAttaching: func() string { return "" }}
	socketDir, err := os.MkdirTemp("", "docker") // The path of t.TempDir may be too long for a socket.
	b.must(err)
	t.Cleanup(func() { b.must(os.RemoveAll(socketDir)) })
	b.must(os.Mkdir(filepath.Join(b.dir, "containers"), 0o700))
	socket := filepath.Join(socketDir, "s")
	listener, err := net.Listen("unix", socket)
	b.must(err)
	dockerd := &httptest.Server{Listener: listener, Config: &http.Server{Handler: b}}
	dockerd.Start()
	t.Cleanup(dockerd.Close)

	manager, stop := b.start(b.dir)
	t.Cleanup(stop)
	view := func() (dockernet.Cluster, error) { return manager.DockerNetworks(), nil }
	keeper := dockernet.New(dockernet.Config{DataDir: b.dir, Docker: dockerstate.NewAPI(socket), Cluster: view, Networks: view, Logger: slog.New(slog.DiscardHandler)})
	var running sync.WaitGroup
	running.Go(func() {
		if err := keeper.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	parts := &Parts{Members: projectMembers{cluster: b.cluster, manager: manager}, Manager: manager, DockerEndpoints: b.attach}
	b.manager, b.backend = manager, &Backend{ID: node, Docker: keeper, Parts: func() (*Parts, error) { return parts, nil }}
	return b
}

func (b *connectBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *connectBed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if b.serveCreated(w, r) {
		return
	}
	ofShop := map[string]string{"com.docker.compose.project": "shop"}
	var all []map[string]any
	networks := []map[string]any{
		{"Name": "shop_default", "Id": "aaaa", "Labels": ofShop}, {"Name": "shop_back", "Id": "bbbb", "Labels": ofShop}, {"Name": "proxy", "Id": "cccc"},
	}
	answers := map[string]any{"/info": map[string]any{"DockerRootDir": b.dir}}
	for name, n := range b.created.Range {
		networks, answers["/networks/"+name.(string)] = append(networks, n.(map[string]any)), n
	}
	answers["/networks"] = networks
	for _, c := range b.containers {
		inspected := c.describe()
		inspected["State"] = map[string]any{"Running": inspected["State"] == "running"} // Only the listing has the state as a word.
		all, answers["/containers/"+c.name()+"/json"] = append(all, c.describe()), inspected
	}
	answers["/containers/json"] = all
	if err := json.NewEncoder(w).Encode(answers[r.URL.Path]); err != nil || r.Method != http.MethodGet {
		b.t.Errorf("dockerd got %s %s: %v", r.Method, r.URL, err)
	}
}

// serveCreated creates or removes a network, and reports whether the request has asked for that.
func (b *connectBed) serveCreated(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path == "/networks/create" {
		var n map[string]any
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return true
		}
		n["Id"] = n["Name"]
		b.created.Store(n["Name"], n)
		return true
	}
	if r.Method != http.MethodDelete {
		return false
	}
	_, existed := b.created.LoadAndDelete(strings.TrimPrefix(r.URL.Path, "/networks/"))
	return existed
}

// attach does what the agent does for the running containers of connected networks, and returns their endpoints.
func (b *connectBed) attach(ctx context.Context) (endpoints []DockerEndpoint, err error) {
	connections := b.backend.Docker.Connections()
	for _, c := range b.containers {
		for _, name := range c.dockerNetworks() {
			if c.stopped || connections[name] == "" {
				continue
			}
			b.verdictOf(c)
			b.manager.projects.Publish(context.WithoutCancel(ctx))
			reason := b.whileAttaching()
			endpoints = append(endpoints, DockerEndpoint{Container: c.name(), Network: connections[name], ByDocker: true, Rejected: reason != "", Reason: reason})
		}
	}
	return endpoints, nil
}

func (b *connectBed) verdictOf(c dockerContainer) workload.Verdict {
	return b.manager.PlaceService(workload.Container{ID: c.name(), Project: "shop", Service: c.service, Started: true, WritableMounts: strings.Fields(c.mount)})
}

// connect runs `stellar docker connect` with the words of line.
func (b *connectBed) connect(ctx context.Context, line string) (api.DockerConnectionResult, error) {
	words := strings.Fields(line)
	call := api.DockerConnection{Join: slices.Contains(words, "--join"), DryRun: slices.Contains(words, "--dry-run")}
	for _, name := range words {
		if !strings.HasPrefix(name, "--") {
			call.Networks = append(call.Networks, api.DockerNetworkSpec{Name: name, Network: strings.ReplaceAll(name, "_", "-")})
		}
	}
	return b.backend.ConnectDocker(ctx, call)
}

// onServer applies a command of the server, and waits until this node has followed.
func (b *connectBed) onServer(c ipam.Command) {
	b.t.Helper()
	b.must(b.Propose(b.t.Context(), c))
	b.manager.Changed()
	index := b.manager.latest().Index
	b.until("the node follows", func() bool { return b.manager.plan.Load().Index >= index })
}

// serverHasShop brings the project shop up on the server, with the given record.
func (b *connectBed) serverHasShop(record ipam.Placement) {
	b.t.Helper()
	record.Node, record.Project = serverNode, "shop"
	b.onServer(ipam.UpProject{Node: serverNode, Project: "shop", Namespace: defaultNamespace, Networks: []ipam.ProjectNetwork{{Name: "shop-default"}}, Closed: true})
	b.onServer(ipam.SetPlacement{Placement: record})
}

// serverRuns gives a container of the server an address and names in a network.
func (b *connectBed) serverRuns(network, name, service string, names ipam.LeaseNames) {
	b.t.Helper()
	var subnet ipam.Subnet
	var used int
	b.View(func(s *ipam.State) {
		subnet, _ = s.SubnetIn(network, serverNode)
		used = s.Usage(subnet.SubnetKey).Used
	})
	fence, addr := ipam.Fence{Subnet: subnet.SubnetKey, Node: serverNode, Epoch: subnet.Epoch}, subnet.Prefix.Addr()
	for range used + 2 {
		addr = addr.Next()
	}
	b.onServer(ipam.BindLease{Fence: fence, Addr: addr, Owner: web(name), Hostname: name})
	b.onServer(ipam.SetLeaseNames{Fence: fence, Addr: addr, Owner: web(name), Names: names})
	b.onServer(ipam.SetService{Fence: fence, Addr: addr, Owner: web(name), Service: ipam.Service{Name: service}})
}
