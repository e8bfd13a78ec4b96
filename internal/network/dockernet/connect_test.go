package dockernet

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestCandidatesOf(t *testing.T) {
	t.Parallel()
	type input struct {
		*situation
		call api.DockerConnection
		all  connections
	}
	const declaredInternal = `{"Internal": true, "Labels": {"com.docker.compose.project": "shop"}}`
	for _, tt := range []struct {
		name    string
		change  func(*input)
		refusal string
	}{
		{"plain", func(*input) {}, ""},
		{"macvlan with IPv6", func(in *input) { in.current.Driver, in.current.EnableIPv6 = "macvlan", new(true) }, ""},
		{"both internal", func(in *input) { in.current.Internal, in.stellar.Internal = true, true }, ""},
		{"internal and new", func(in *input) { in.current.Internal, in.stellar = true, StellarNetwork{} }, ""},
		{"only Docker's is internal", func(in *input) { in.current.Internal = true }, "it is internal"},
		{"only Stellar's is internal", func(in *input) { in.stellar.Internal = true }, "shop-front is internal"},
		{"icc off", func(in *input) { in.current.Options = map[string]string{iccOption: "0"} }, "enable_icc=false"},
		{"icc on", func(in *input) { in.current.Options = map[string]string{iccOption: "true"} }, ""},
		{"unknown option", func(in *input) { in.current.Options = map[string]string{"com.docker.network.bridge.sealed": "1"} }, "unknown option"},
		{"built in", func(in *input) { in.call.Networks[0].Name, in.call.ForCompose = "host", true }, "built-in"},
		{"missing before compose", func(in *input) { in.current, in.stellar.Internal, in.call.ForCompose = network{}, true, true }, ""},
		{"declared internal", func(in *input) { in.call.Declared["shop_front"] = declaredInternal }, "it is internal"},
		{"about to become internal", func(in *input) {
			in.current, in.call.Declared["shop_front"] = network{}, declaredInternal
			in.call.DryRun, in.call.ForCompose = true, true
		}, ""},
		{"internal, but not in the file", func(in *input) { in.current.Internal, in.call.Declared["shop_front"] = true, "{}" }, "it is internal"},
		{"internal, but not in the file, and new", func(in *input) {
			in.current.Internal, in.call.Declared["shop_front"] = true, "{}"
			in.stellar, in.call.DryRun = StellarNetwork{}, true
		}, "it is internal"},
		{"managed", func(in *input) { in.converted() }, "is managed"},
		{"rival in the call", func(in *input) {
			in.call.Networks = append(in.call.Networks, api.DockerNetworkSpec{Name: "shop-front", Network: "shop-front"})
		}, "would both belong"},
		{"connected rival", func(in *input) { in.all["shop-front"] = connection{Network: "shop-front"} }, "would both belong"},
		{"managed rival", func(in *input) { in.networks["shop-front"] = defaultNetwork("shop-front").managedFor(in.stellar) }, "would both belong"},
	} {
		in := &input{situation: newSituation(t), all: connections{}}
		in.call = api.DockerConnection{Networks: []api.DockerNetworkSpec{in.spec}, Declared: map[string]string{}}
		tt.change(in)
		in.networks[in.spec.Name] = in.current
		_, err := candidatesOf(in.call, in.all, Cluster{Networks: map[string]StellarNetwork{"shop-front": in.stellar}}, in.host)
		if (err == nil) != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.refusal)
		}
	}
}

// connectionBed has a fake dockerd with one network, which is connected to a Stellar network with --docker.
type connectionBed struct {
	t       *testing.T
	dir     string
	cluster Cluster
	network atomic.Pointer[networkFields]
	calls   atomic.Int64
}

func newConnectionBed(t *testing.T) *connectionBed {
	subnet := netip.MustParsePrefix("10.64.1.0/24")
	stellar := StellarNetwork{Name: "proxy", Subnet: subnet, Prefix: subnet, Everywhere: true}
	b := &connectionBed{t: t, dir: t.TempDir(), cluster: Cluster{ID: "one", Networks: map[string]StellarNetwork{"proxy": stellar}}}
	b.network.Store(&networkFields{Name: "proxy", ID: "aaaa"})
	listener, err := net.Listen("unix", filepath.Join(b.dir, "s"))
	b.must(err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: b}}
	server.Start()
	t.Cleanup(server.Close)
	b.setPID("1")
	b.must(b.newKeeper().connections.update(func(all connections) { all["proxy"] = connection{Network: "proxy", Cluster: "one"} }))
	return b
}

func (b *connectionBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// setPID writes dockerd's pid file. An empty file means that dockerd is stopped, although its socket accepts calls.
func (b *connectionBed) setPID(pid string) {
	b.must(os.WriteFile(filepath.Join(b.dir, "docker.pid"), []byte(pid), 0o600))
}

func (b *connectionBed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.calls.Add(1)
	var answer []*networkFields
	if n := b.network.Load(); n != nil && r.URL.Path == "/networks" {
		answer = append(answer, n)
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil || r.Method != http.MethodGet {
		b.t.Errorf("dockerd got %s %s: %v", r.Method, r.URL, err)
	}
}

func (b *connectionBed) newKeeper() *Keeper {
	cluster := func() (Cluster, error) { return b.cluster, nil }
	return New(Config{DataDir: b.dir, Docker: dockerstate.NewAPI(filepath.Join(b.dir, "s")), Cluster: cluster, Networks: cluster, Logger: slog.New(slog.DiscardHandler)})
}

func (b *connectionBed) wantNetwork(k *Keeper, ref, id, want string) {
	b.t.Helper()
	if got, err := k.ConnectedNetwork(b.t.Context(), ref, id); got != want || err != nil {
		b.t.Errorf("ConnectedNetwork(%q, %q) = %q, %v; want %q", ref, id, got, err, want)
	}
}

// wantProblem runs a maintenance round, and checks its findings. want is "" for none.
func (b *connectionBed) wantProblem(k *Keeper, want string) {
	b.t.Helper()
	k.round(b.t.Context())
	var reasons []string
	for _, c := range k.Problems() {
		reasons = append(reasons, c.Reason)
	}
	if got := strings.Join(reasons, "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
		b.t.Errorf("the problems are %q, want %q", got, want)
	}
}

func TestConnectionAtBoot(t *testing.T) {
	t.Parallel()
	b := newConnectionBed(t)
	b.wantProblem(b.newKeeper(), "")
	b.setPID("")
	b.calls.Store(0)
	k := b.newKeeper()
	b.wantNetwork(k, "proxy", "aaaa", "proxy")
	b.wantNetwork(k, "other", "", "")
	b.wantNetwork(k, "db", "cccc", "")
	b.wantProblem(k, "")
	if got, err := k.ConnectedNetwork(t.Context(), "proxy", "bbbb"); err == nil {
		t.Errorf("an unverified network gives %q, want an error", got)
	}
	_, err := k.Disconnect(t.Context(), api.DockerDisconnection{})
	b.must(err)
	b.wantNetwork(b.newKeeper(), "proxy", "aaaa", "")
	if calls := b.calls.Load(); calls > 0 {
		t.Errorf("%d calls would have started dockerd", calls)
	}
}

func TestSuspension(t *testing.T) {
	t.Parallel()
	b := newConnectionBed(t)
	k, notifications := b.newKeeper(), 0
	b.wantProblem(k, "")
	k.OnConnectionsChange(func() { notifications++ })

	b.network.Store(&networkFields{Name: "proxy", ID: "bbbb", Internal: true})
	b.wantNetwork(k, "proxy", "", "")
	b.wantNetwork(k, "bb", "", "")
	b.wantProblem(k, "it is internal")
	b.wantNetwork(k, "proxy", "bbbb", "")

	b.network.Store(&networkFields{Name: "proxy", ID: "cccc"})
	b.wantNetwork(k, "cc", "", "proxy")
	b.wantProblem(k, "")
	if notifications != 2 {
		t.Errorf("the agent was notified %d times, want 2", notifications)
	}

	b.cluster.ID = "another"
	b.wantNetwork(k, "proxy", "cccc", "")
	b.wantProblem(k, "former cluster; type `stellar docker connect proxy`")

	b.cluster.ID = "one"
	b.network.Store(nil)
	b.wantProblem(k, "")
	clear(b.cluster.Networks)
	b.wantProblem(k, "no longer exists; type `stellar docker disconnect proxy`")
}
