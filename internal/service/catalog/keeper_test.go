package catalog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

type noStore struct{}

func (noStore) Inherited() map[string]*net.UnixListener { return nil }
func (noStore) Store(string, *net.UnixListener) error   { return nil }
func (noStore) Remove(string) error                     { return nil }

// testNode is a node of a two-node test cluster, with its own replica of the state.
type testNode struct {
	t       *testing.T
	cfg     Config
	keeper  atomic.Pointer[Keeper]
	peer    *testNode
	follows atomic.Bool
	stop    func()

	dockerErr error // for the snapshots after the next connect

	mu    sync.Mutex // guards state
	state *ipam.State
}

func nodeID(name string) ipam.NodeID { return ipam.NodeID(strings.Repeat(name, 32)) }

func newTestNodes(t *testing.T) (a, b *testNode) {
	create := func(name string) *testNode {
		n := &testNode{t: t, state: ipam.New(), cfg: Config{
			Node: nodeID(name), Name: name, RunDir: t.TempDir(), DataDir: t.TempDir(), Listeners: noStore{}, Logger: slog.New(slog.DiscardHandler),
			IsConnected: func(string) bool { return false },
		}}
		n.keeper.Store(New(n.cfg))
		n.apply(ipam.InitCluster{ClusterID: strings.Repeat("c", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("10.1.0.0/16"), SubnetBits: 24})
		for _, member := range []string{"a", "b"} {
			n.apply(ipam.RegisterNode{Node: nodeID(member), Name: member, Mode: ipam.ModeBridge, Role: ipam.RoleServer})
			n.apply(ipam.ClaimSubnet{Node: nodeID(member), Network: ipam.DefaultNetwork})
		}
		return n
	}
	a, b = create("a"), create("b")
	a.peer, b.peer = b, a
	return a, b
}

func (n *testNode) Read(fn func(replica.View)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	fn(replica.View{State: n.state, CaughtUp: true})
}

func (n *testNode) apply(c ipam.Command) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	data, encodeErr := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
	out, err := n.state.Apply(n.state.Index()+1, data)
	if err := errors.Join(encodeErr, err); err != nil || out.Results[0].Err != nil {
		n.t.Fatal(out, err)
	}
	n.keeper.Load().Changed()
}

func (n *testNode) switchOn() {
	n.apply(ipam.SetNetwork{Name: ipam.DefaultNetwork, Discovery: new(true)})
}

// start runs a new keeper, which has no sources yet.
func (n *testNode) start() {
	k := New(n.cfg)
	n.keeper.Store(k)
	n.stop = spawn(n.t.Context(), func(ctx context.Context) { _ = k.Run(ctx, true) }) // Run never fails.
	n.t.Cleanup(n.stop)
}

func (n *testNode) connect(containers ...directory.Container) {
	n.keeper.Load().Connect(n.t.Context(), Sources{
		Cluster: n, Unreachable: func(ipam.NodeID) bool { return false }, Removed: func() bool { return false },
		Follow: func(_ context.Context, publish func(*directory.Snapshot)) {
			n.follows.Store(true)
			publish(&directory.Snapshot{Containers: containers, DockerErr: n.dockerErr})
		},
		Watch: func(ctx context.Context, _ ipam.NodeID, _, network string, each func([]byte) error) error {
			return errors.Join(net.ErrClosed, n.peer.keeper.Load().ServeReports(ctx, network, each))
		},
	})
}

// count waits until the node's discovery socket answers, and returns the number of listed containers.
func (n *testNode) count() int {
	var list []dockerstate.Listed
	wait.Until(n.t, "the socket answers", func() (err error) {
		list, err = dockerstate.NewAPI(socketPath(n.cfg.RunDir, ipam.DefaultNetwork)).List(n.t.Context())
		return err
	})
	return len(list)
}

func (n *testNode) warns(text string) {
	wait.Until(n.t, "the node warns", func() error {
		if got := fmt.Sprint(n.keeper.Load().Checks()); !strings.Contains(got, text) {
			return errors.New(got)
		}
		return nil
	})
}

func TestNoPartialList(t *testing.T) {
	t.Parallel()
	a, b := newTestNodes(t)
	for _, n := range []*testNode{a, b} {
		n.switchOn()
		n.start()
	}
	a.connect(running("proxy", "10.1.0.2"))
	b.connect(running("web", "10.1.1.2"))
	if got := a.count(); got != 2 {
		t.Fatalf("the first list has %d containers", got)
	}
	b.stop()
	a.warns("the containers of node b may be missing or out of date")
	a.stop()
	a.start()
	if got := a.count(); got != 2 {
		t.Fatalf("the saved list has %d containers", got)
	}
	a.apply(ipam.RemoveNode{Node: nodeID("b"), Force: true})
	a.connect(running("proxy", "10.1.0.2"))
	wait.Until(t, "the removed node's container goes", func() error {
		if got := a.count(); got != 1 {
			return fmt.Errorf("%d containers", got)
		}
		return nil
	})
}

func TestSenderDecides(t *testing.T) {
	t.Parallel()
	a, b := newTestNodes(t)
	b.start()
	b.connect(running("web", "10.1.1.2"))
	a.switchOn()
	a.start()
	a.connect()
	a.warns("node b has not reported")
	files, err := os.ReadDir(b.cfg.DataDir)
	takesPartInDiscovery := a.count() != 0 || b.follows.Load() || len(files) > 0
	if takesPartInDiscovery || err != nil {
		t.Errorf("a node without discovery reads, saves or sends its containers: %v, %v", files, err)
	}
}

func TestSavedTopologyOutlastsAnEmptyReplica(t *testing.T) {
	t.Parallel()
	a, _ := newTestNodes(t)
	a.switchOn()
	saved := topology{}.advance(replica.View{State: a.state}, a.cfg.Node)
	if got := saved.advance(replica.View{State: ipam.New()}, a.cfg.Node); len(got.Networks[ipam.DefaultNetwork].Members) != 2 {
		t.Errorf("got %+v", got)
	}
}

func TestListenAfterDocker(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := socketPath(dir, strings.Repeat("n", 63))
	if err := os.MkdirAll(path, 0o750); err != nil {
		t.Fatal(err)
	}
	l, err := listen(path)
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]fs.FileMode{path: fs.ModeSocket | 0o666, filepath.Dir(path): fs.ModeDir | 0o755, filepath.Join(dir, socketsDir): fs.ModeDir | 0o700} {
		if info, err := os.Stat(file); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v, want %v: %v", file, info, want, err)
		}
	}
	cleanErr := errors.Join(l.Close(), Clean(dir, dir))
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || cleanErr != nil || len(left) > 0 {
		t.Errorf("Clean does not leave an empty directory: %v, %v, %v", left, err, cleanErr)
	}
}

func TestNoPartialListAfterLostReports(t *testing.T) {
	t.Parallel()
	if r := localReport(nodeID("a"), "public", &directory.Snapshot{DockerErr: errors.New("stopped")}, nil); r != nil {
		t.Errorf("a first report without Docker's containers: %+v", r)
	}
	a, b := newTestNodes(t)
	if err := os.WriteFile(filepath.Join(a.cfg.DataDir, fileName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*testNode{a, b} {
		n.switchOn()
		n.start()
	}
	a.connect(running("proxy", "10.1.0.2"))
	a.warns("node b has not reported")
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if list, err := dockerstate.NewAPI(socketPath(a.cfg.RunDir, ipam.DefaultNetwork)).List(ctx); err == nil {
		t.Errorf("the socket answers with %d containers", len(list))
	}
	b.connect(running("web", "10.1.1.2"))
	if got := a.count(); got != 2 {
		t.Errorf("the first list has %d containers", got)
	}
}
