package dockernet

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
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/testx/wait"
)

// keeperBed has a fake dockerd with the plain networks shop and wiki, and the container db in shop.
type keeperBed struct {
	connectionBed

	mu       sync.Mutex // guards the fields below
	networks map[string]network
	state    string // of db
	refused  string // the network that dockerd cannot create
	failing  bool   // dockerd fails every request
	firewall string // the firewall backend
	// defaultOptions are added to each new network, like default-network-opts in daemon.json.
	defaultOptions map[string]string
}

func newKeeperBed(t *testing.T) *keeperBed {
	b := &keeperBed{networks: map[string]network{}, state: "running"}
	b.t, b.dir, b.cluster = t, t.TempDir(), Cluster{Networks: map[string]StellarNetwork{}}
	for i, name := range []string{"shop", "wiki", "blog"} {
		subnet := netip.MustParsePrefix(fmt.Sprintf("10.64.%d.0/24", i))
		b.cluster.Networks[name] = StellarNetwork{Name: name, Subnet: subnet, Prefix: subnet}
		if name != "blog" {
			n := defaultNetwork(name)
			n.ID, n.IPAM.Driver = fmt.Sprint("old", i), "default"
			n.IPAM.Config = []pool{{Subnet: fmt.Sprintf("172.2%d.0.0/16", i), Gateway: fmt.Sprintf("172.2%d.0.1", i)}}
			b.networks[name] = n
		}
	}
	listener, err := net.Listen("unix", filepath.Join(b.dir, "s"))
	folder := filepath.Join(b.dir, "containers", "db")
	b.must(errors.Join(err, os.MkdirAll(folder, 0o700), os.WriteFile(filepath.Join(folder, "config.v2.json"), []byte("{}"), 0o600)))
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: b}}
	server.Start()
	t.Cleanup(server.Close)
	b.setPID("1")
	return b
}

func (b *keeperBed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	db := fmt.Sprintf(`{"Id":"db","State":%q,"NetworkSettings":{"Networks":{"shop":{}}}}`, b.state)
	switch path := r.URL.Path; {
	case b.failing:
		http.Error(w, `{"message":"broken"}`, http.StatusInternalServerError)
	case path == "/info":
		fmt.Fprintf(w, `{"ServerVersion":"28.0.0","DockerRootDir":%q,"FirewallBackend":{"Driver":%q}}`, b.dir, b.firewall)
	case path == "/containers/json":
		fmt.Fprint(w, "["+db+"]")
	case path == "/containers/db/json":
		fmt.Fprint(w, db)
	case path == "/containers/db/stop":
		b.state = "exited"
	case path == "/containers/db/start":
		b.state = "running"
	case path == "/networks/create":
		var n network
		if json.NewDecoder(r.Body).Decode(&n) != nil || n.Name == b.refused {
			http.Error(w, `{"message":"no chain"}`, http.StatusInternalServerError)
			return
		}
		n.ID = fmt.Sprint("new", b.calls.Add(1))
		n.Options = merged(b.defaultOptions, n.Options)
		b.networks[n.Name] = n
	case r.Method == http.MethodGet && strings.HasPrefix(path, "/networks/"):
		_ = json.NewEncoder(w).Encode(b.networks[strings.TrimPrefix(path, "/networks/")]) // A failed write shows up as an error in the keeper.
	default:
		var list []network
		for name, n := range b.networks {
			list = append(list, n)
			if r.Method == http.MethodDelete && path == "/networks/"+n.ID {
				delete(b.networks, name)
			}
		}
		_ = json.NewEncoder(w).Encode(list) // A failed write shows up as an error in the keeper.
	}
}

func (b *keeperBed) locked(use func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	use()
}

// run starts a keeper, as a new agent would.
func (b *keeperBed) run() (k *Keeper, stop func()) {
	k = b.newKeeper()
	k.cfg.Firewall = func(context.Context) (none firewall.Ruleset, _ error) { return none, nil }
	k.cfg.Routes = func() ([]netip.Prefix, error) { return nil, nil }
	ctx, cancel := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = k.Run(ctx) }) // Run never fails.
	b.t.Cleanup(running.Wait)
	return k, func() { cancel(); running.Wait() }
}

func (b *keeperBed) manage(k *Keeper, name string, dryRun bool, progress func(api.DockerProgress)) (api.DockerConversionResult, error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*wait.Timeout)
	defer cancel()
	return k.Convert(ctx, api.DockerConversion{Action: api.DockerManage, DryRun: dryRun, Networks: []api.DockerNetworkSpec{{Name: name, Network: name}}}, progress)
}

func (b *keeperBed) revert(k *Keeper, name string, progress func(api.DockerProgress)) (api.DockerConversionResult, error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*wait.Timeout)
	defer cancel()
	return k.Convert(ctx, api.DockerConversion{Action: api.DockerRevert, Networks: []api.DockerNetworkSpec{{Name: name}}}, progress)
}

// startManaged turns the fake dockerd's networks into managed networks. Call it before run.
func (b *keeperBed) startManaged() {
	b.cluster.Bridges = map[string]string{}
	for name, n := range b.networks {
		b.networks[name] = n.managedFor(b.cluster.Networks[name])
		b.cluster.Bridges[dockerstate.BridgeName(name)] = name
	}
}

// stall reverts shop, and returns once Docker has refused to restore it. The channel gets the call's result.
func (b *keeperBed) stall(k *Keeper) <-chan string {
	b.locked(func() { b.refused = "shop" })
	hinted, result := make(chan struct{}, 1), make(chan string, 1)
	go func() {
		result <- fmt.Sprint(b.revert(k, "shop", func(p api.DockerProgress) {
			if p.IsWarning && strings.Contains(p.Message, restartHint()) {
				hinted <- struct{}{}
			}
		}))
	}()
	select {
	case <-hinted:
	case got := <-result:
		b.t.Fatalf("the conversion has not stalled: %s", got)
	}
	return result
}

func TestStalledConversion(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			t.Parallel()
			b := newKeeperBed(t)
			b.startManaged()
			k, stop := b.run()
			result := b.stall(k)
			if _, err := b.manage(k, "blog", true, func(api.DockerProgress) {}); err != nil {
				t.Fatalf("another project's dry run: %v", err)
			}
			if got, err := b.manage(k, "blog", false, func(api.DockerProgress) {}); err != nil || !got.Networks[0].Managed {
				t.Fatalf("another project: %+v: %v", got, err)
			}
			if restart {
				stop()
				k, _ = b.run()
			}
			// A revert of wiki would remove that network, although Docker may be unable to create any network.
			for _, name := range []string{"shop", "wiki"} {
				if _, err := b.revert(k, name, func(api.DockerProgress) {}); api.CodeOf(err) != api.CodeConflict {
					t.Errorf("a revert of %s: got %v, want a conflict", name, err)
				}
			}
			k.Await(t.Context(), "")
			if len(k.Problems()) != 1 || !strings.Contains(k.Problems()[0].Problem, "no chain") {
				t.Errorf("the problems are %+v", k.Problems())
			}

			b.locked(func() { b.refused = "" })
			wait.Until(t, "the conversion ends", func() error {
				if _, err := os.Stat(filepath.Join(b.dir, ConversionFile)); err == nil || len(k.Problems()) > 0 {
					return fmt.Errorf("it is still saved or reported: %+v", k.Problems())
				}
				return nil
			})
			b.locked(func() {
				if b.state != "running" || !b.networks["shop"].exists() {
					t.Errorf("db is %s, and the networks are %v", b.state, b.networks)
				}
			})
			if !restart {
				if got := <-result; !strings.Contains(got, "no chain") || !strings.HasSuffix(got, "<nil>") {
					t.Errorf("the waiting call got %s, want a result with Docker's reason", got)
				}
			}
		})
	}
}

// TestMaintenanceRestartsNothing starts a container just after a round has found its network empty.
func TestMaintenanceRestartsNothing(t *testing.T) {
	t.Parallel()
	s := newSituation(t)
	s.converted()
	late := s.containers
	s.containers, s.stellar.Internal = nil, true
	d := s.decide()
	d.replacement.Automatic = true
	c := conversionOf([]decision{d}, s.host)
	s.containers = late
	c.addMembers(s.host)
	if steps := c.next(s.host); len(steps) > 0 {
		t.Errorf("the next steps are %v", steps)
	}
}

func TestProblemsWhileDockerdFails(t *testing.T) {
	t.Parallel()
	b := newKeeperBed(t)
	k := b.newKeeper()
	setEverywhere := func(name string, on bool) {
		n := b.cluster.Networks[name]
		n.Everywhere = on
		b.cluster.Networks[name] = n
	}
	setEverywhere("shop", true)
	b.wantProblem(k, "stellar docker connect shop")
	b.locked(func() { b.failing = true })
	b.wantProblem(k, "stellar docker connect shop")
	setEverywhere("shop", false)
	setEverywhere("blog", true)
	b.wantProblem(k, "broken")
	b.setPID("")
	b.wantProblem(k, "systemctl start docker")
	b.must(os.Remove(filepath.Join(b.dir, "s")))
	b.wantProblem(k, "") // A machine without Docker needs no Docker network.
}
