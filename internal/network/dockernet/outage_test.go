package dockernet

import (
	"errors"
	"fmt"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestNetworksWithoutDaemon(t *testing.T) {
	t.Parallel()
	b := newKeeperBed(t)
	k := b.newKeeper()
	want := func(when, names string) {
		t.Helper()
		if got := fmt.Sprint(k.NetworksWithoutDaemon()); got != names {
			t.Errorf("%s: got %s, want %s", when, got, names)
		}
	}
	blog := b.cluster.Networks["blog"]
	blog.Everywhere = true
	b.cluster.Networks["blog"] = blog
	b.setPID("")
	want("Docker has no network of the cluster", "[]")

	b.cluster.Bridges = map[string]string{dockerstate.BridgeName("blog"): "blog"}
	b.must(errors.Join(
		k.connections.update(func(all connections) { all["shop"] = connection{Network: "shop"} }),
		k.store.update(func(all records) {
			all["wiki"] = record{DockerNetworkSpec: api.DockerNetworkSpec{Name: "wiki", Network: "wiki"}}
		}),
	))
	want("dockerd is stopped", "[blog shop wiki]")
	b.setPID("99999999")
	want("a killed dockerd has left its pid file", "[blog shop wiki]")
	b.setPID("1")
	want("dockerd runs", "[]")
}
