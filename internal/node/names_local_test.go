package node

import (
	"slices"
	"testing"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// TestNamesThatDockerResolves checks which names the DNS server may leave to Docker.
func TestNamesThatDockerResolves(t *testing.T) {
	t.Parallel()
	c := localDockerContainer(dockerstate.Names{
		ID: "0123456789abcdef", Name: "shop-db-1", Own: []string{"shop-db-1", "Postgres", "Postgres.lan"},
		Aliases: map[string][]string{"shop": {"db"}}, Labels: map[string]string{labels.Aliases: "store"},
	}, func(name string) (string, bool) { return name, true })
	want := []string{"0123456789ab", "db", "postgres", "shop-db-1"}
	if got := c.Networks[0].DockerNames; !slices.Equal(got, want) {
		t.Errorf("Docker resolves %q, want %q", got, want)
	}
}

// TestNamesOfNerdctlProject checks that a project has the name of a recorded service before its container exists.
func TestNamesOfNerdctlProject(t *testing.T) {
	t.Parallel()
	app := agent.Endpoint{Network: "mesh", Hostname: "shop-app-1", Service: "app", Names: ipam.LeaseNames{Project: "shop"}}
	app.Key.Namespace = "default"
	var got []string
	for _, c := range projectMembers([]agent.Endpoint{app}, func(string) []string { return []string{"db"} }) {
		if c.Project != "shop" || len(c.Networks) != 1 || c.Networks[0].Network != "" {
			t.Fatalf("got %+v, want only names within the project shop", c)
		}
		got = append(got, c.Networks[0].Names...)
	}
	if want := []string{"app", "shop-app-1", "db"}; !slices.Equal(got, want) {
		t.Errorf("the project has the names %q, want %q", got, want)
	}
}
