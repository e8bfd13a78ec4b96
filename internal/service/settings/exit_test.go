package settings

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// localCluster applies each command to a state at once.
type localCluster struct{ state *ipam.State }

func (c localCluster) View(fn func(*ipam.State)) { fn(c.state) }

func (c localCluster) Propose(_ context.Context, first ipam.Command, more ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: append([]ipam.Command{first}, more...)}.Encode()
	if err != nil {
		return err
	}
	out, err := c.state.Apply(c.state.Index()+1, data)
	for _, r := range out.Results {
		if r.Err != nil {
			return r.Err
		}
	}
	return err
}

func TestPathChangeKeepsExit(t *testing.T) {
	t.Parallel()
	server, home := ipam.NodeID(strings.Repeat("1", 32)), ipam.NodeID(strings.Repeat("2", 32))
	encryptAlways, encryptOff := api.Setting{Key: ipam.SettingEncrypt, Value: ipam.EncryptAlways}, api.Setting{Key: ipam.SettingEncrypt, Value: ipam.EncryptAuto}
	routerOf := func(id ipam.NodeID) api.Setting {
		return api.Setting{Key: api.SettingRouter + string(id), Value: "192.168.2.2"}
	}
	for _, c := range []struct {
		name          string
		homeLAN       string
		first, second api.Setting
		refused       bool
	}{
		{"no encryption on one link", "", encryptAlways, encryptOff, true},
		{"no encryption between sites", string(home), encryptAlways, encryptOff, false},
		{"a router for both nodes", string(home), routerOf(server), routerOf(home), true},
		{"a router for one node", string(home), encryptOff, routerOf(home), false},
	} {
		cluster := localCluster{ipam.New()}
		err := cluster.Propose(t.Context(),
			ipam.InitCluster{ClusterID: string(server), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
			ipam.RegisterNode{Node: server, Name: "server", Mode: ipam.ModeBridge}, ipam.SetFacts{Facts: ipam.Facts{Node: server, Key: [32]byte{1}, Port: 1}},
			ipam.RegisterNode{Node: home, Name: "home", Mode: ipam.ModeBridge}, ipam.SetFacts{Facts: ipam.Facts{Node: home, LAN: c.homeLAN, Key: [32]byte{2}, Port: 1}},
			ipam.ClaimSubnet{Node: home, Network: ipam.DefaultNetwork}, ipam.SetNetwork{Name: ipam.DefaultNetwork, Exit: new("server")})
		if err != nil {
			t.Fatal(err)
		}
		b := Backend{Ready: func() (Cluster, error) { return cluster, nil }}
		if err := b.ChangeSetting(t.Context(), c.first); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		err = b.ChangeSetting(t.Context(), c.second)
		if c.refused && api.CodeOf(err) != api.CodeConflict || !c.refused && err != nil {
			t.Errorf("%s: got %v, want a refusal: %t", c.name, err, c.refused)
		}
	}
}
