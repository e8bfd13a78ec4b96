package node

import (
	"slices"
	"testing"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// TestNamesThatDockerResolves checks which names the DNS server may leave to Docker.
func TestNamesThatDockerResolves(t *testing.T) {
	t.Parallel()
	c := localDockerContainer(dockerstate.Names{
		ID: "0123456789abcdef", Name: "shop-db-1", Own: []string{"shop-db-1", "Postgres", "Postgres.lan"},
		Aliases: map[string][]string{"shop": {"db"}}, Labels: map[string]string{labels.Aliases: "store"},
	}, map[string]string{"shop": "shop"})
	want := []string{"0123456789ab", "db", "postgres", "shop-db-1"}
	if got := c.Networks[0].DockerNames; !slices.Equal(got, want) {
		t.Errorf("Docker resolves %q, want %q", got, want)
	}
}
