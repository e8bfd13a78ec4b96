package dockernet

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/api"
)

func connectionOf(names ...string) (call api.DockerConnection) {
	for _, name := range names {
		call.Networks = append(call.Networks, api.DockerNetworkSpec{Name: name, Network: strings.ReplaceAll(name, "_", "-")})
	}
	return call
}

// addStellarNetwork adds a network to the cluster, with the addresses of the network blog.
func (b *keeperBed) addStellarNetwork(s StellarNetwork) {
	s.Subnet, s.Prefix = b.cluster.Networks["blog"].Subnet, b.cluster.Networks["blog"].Prefix
	b.cluster.Networks[s.Name] = s
}

func (b *keeperBed) inDocker(name string) (n network) {
	b.locked(func() { n = b.networks[name] })
	return n
}

func (b *keeperBed) wantUntouched(k *Keeper) {
	b.t.Helper()
	b.locked(func() {
		if names := slices.Sorted(maps.Keys(b.networks)); !slices.Equal(names, []string{"shop", "wiki"}) {
			b.t.Errorf("Docker has the networks %q", names)
		}
	})
	if all := k.connections.all(); len(all) > 0 {
		b.t.Errorf("the connections are %v", all)
	}
}

func TestConnectCreatesMissingNetwork(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		stellar StellarNetwork
		labels  map[string]string
	}{
		{"edge", StellarNetwork{Name: "edge", Project: "_edge"}, nil},
		{"vault", StellarNetwork{Name: "vault", Internal: true}, nil},
		{"notes_default", StellarNetwork{Name: "notes-default", Project: "notes"}, map[string]string{composeProjectLabel: "notes", composeNetworkLabel: "default"}},
		{"traefik-public", StellarNetwork{Name: "traefik-public", Project: "traefik"}, map[string]string{composeNetworkLabel: "traefik-public"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newKeeperBed(t)
			b.addStellarNetwork(tt.stellar)
			k, _ := b.run()
			candidates, err := k.PlanConnections(t.Context(), connectionOf(tt.name, "wiki"))
			b.must(err)
			if !candidates[0].Create || candidates[0].Internal != tt.stellar.Internal || candidates[1].Create {
				t.Errorf("the plan is %+v", candidates)
			}
			b.wantUntouched(k)

			undo, err := k.Connect(t.Context(), connectionOf(tt.name, "wiki"))
			b.must(err)
			n := b.inDocker(tt.name)
			if !n.exists() || n.Internal != tt.stellar.Internal {
				t.Errorf("Docker has %+v", n.networkFields)
			}
			if diff := cmp.Diff(tt.labels, n.Labels, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("the labels (-want +got):\n%s", diff)
			}
			b.wantNetwork(k, tt.name, n.ID, tt.stellar.Name)
			b.must(undo(t.Context()))
			b.wantUntouched(k)
		})
	}
}

func TestRefusedConnectCreatesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, typed string
		change      func(*keeperBed)
		want        string // in the message or the hint
	}{
		{"misspelled", "blog blgo", func(*keeperBed) {}, "did you mean blog?"},
		{"misspelled project", "notes_defalt", func(*keeperBed) {}, "did you mean notes_default?"},
		{"Stellar's spelling", "notes-default", func(*keeperBed) {}, "did you mean notes_default?"},
		{"with --docker", "mesh", func(b *keeperBed) {
			b.addStellarNetwork(StellarNetwork{Name: "mesh", Everywhere: true})
			b.refused = "mesh"
		}, "the agent creates Docker's network mesh by itself"},
		{"Docker refuses the second", "blog notes_default", func(b *keeperBed) { b.refused = "notes_default" }, "no chain"},
		{"daemon.json restricts it", "blog", func(b *keeperBed) { b.defaultOptions = map[string]string{iccOption: "false"} }, "enable_icc=false"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newKeeperBed(t)
			b.addStellarNetwork(StellarNetwork{Name: "notes-default", Project: "notes"})
			b.locked(func() { tt.change(b) })
			k, _ := b.run()
			_, err := k.Connect(t.Context(), connectionOf(strings.Fields(tt.typed)...))
			if refusal, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(refusal.Error()+refusal.Hint, tt.want) {
				t.Errorf("got %#v, want %q", err, tt.want)
			}
			b.wantUntouched(k)
		})
	}
}

func TestConnectCreatesNoBridgeOnSwarmWorker(t *testing.T) {
	t.Parallel()
	h := host{info: daemonInfo{Swarm: swarmInfo{LocalNodeState: "active"}}}
	cluster := Cluster{Networks: map[string]StellarNetwork{"edge": {Name: "edge"}}}
	if missing, err := missingNetworks(connectionOf("edge"), nil, cluster, h); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("got %v, %v", missing, err)
	}
}
