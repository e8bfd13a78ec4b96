package agent

import (
	"context"
	"reflect"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// namedNetworks maps the IDs of Docker's networks to their names.
type namedNetworks struct {
	*someNetworks
	names map[string]string
}

func (n namedNetworks) HasDockerNetworks() bool { return len(n.names) > 0 }

func (n namedNetworks) DockerNetworkName(_ context.Context, ref string) (string, error) {
	return n.names[ref], nil
}

func TestNetworkIDsBecomeNames(t *testing.T) {
	t.Parallel()
	const id = "82e3b3c49449"
	a := &Agent{cfg: Config{Networks: namedNetworks{names: map[string]string{id: "shop_default"}}}}
	c := &events.Container{Docker: &dockerstate.Container{
		Networks:  []string{id, "db", "proxy"},
		Aliases:   map[string][]string{id: {"app"}},
		Endpoints: map[string]dockerstate.Endpoint{"db": {NetworkID: "0123"}},
	}}
	ids := a.networkIDs(c)
	if want := []string{id}; !reflect.DeepEqual(ids, want) {
		t.Fatalf("the IDs are %q, want %q", ids, want)
	}
	if err := a.resolveNetworkIDs(t.Context(), c, ids); err != nil {
		t.Fatal(err)
	}
	if want := []string{"db", "proxy", "shop_default"}; !reflect.DeepEqual(c.Docker.Networks, want) {
		t.Errorf("the networks are %q, want %q", c.Docker.Networks, want)
	}
	if want := map[string][]string{"shop_default": {"app"}}; !reflect.DeepEqual(c.Docker.Aliases, want) {
		t.Errorf("the aliases are %q, want %q", c.Docker.Aliases, want)
	}
}
