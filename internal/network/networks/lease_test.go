package networks

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

func TestReusable(t *testing.T) {
	t.Parallel()
	managed := ipam.CreateNetwork{Name: "mesh", Prefix: netip.MustParsePrefix("172.31.0.0/20"), SubnetBits: 24, Namespaces: dockerstate.Namespace, Docker: true}
	c, dir := &cluster{t: t, state: state(t, managed)}, t.TempDir()
	c.docker = dockernet.New(dockernet.Config{DataDir: dir, Docker: dockerstate.NewAPI(filepath.Join(dir, "docker.sock")), Logger: slog.New(slog.DiscardHandler)})
	subnet, _ := c.state.SubnetIn(managed.Name, node)
	ofLeases, ofDocker := dockerstate.Halves(subnet.Prefix)
	c.endpoints = []netsetup.Endpoint{
		{Owner: web("default"), Addr: netip.MustParseAddr("172.16.0.9")},
		{Owner: web("lower half"), Addr: ofLeases.Addr().Next().Next()},
		{Owner: web("upper half"), Addr: ofDocker.Addr().Next()},
	}
	m, stop := c.start(dir)
	defer stop()
	for id, want := range map[string]bool{"default": true, "lower half": true, "upper half": false, "no lease": false} {
		if got := m.Reusable(web(id)); got != want {
			t.Errorf("%s: reusable is %t, want %t", id, got, want)
		}
	}

	m.byNetwork(managed.Name).Retire(errNotOurs)
	if m.Reusable(web("lower half")) {
		t.Error("an address of a lost subnet is reusable")
	}
}
