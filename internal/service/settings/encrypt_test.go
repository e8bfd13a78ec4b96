package settings

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// pairOnLink returns a cluster with encrypt=always, whose nodes a and b share the /24 that begins with link.
func pairOnLink(t *testing.T, link string) localCluster {
	t.Helper()
	return pairWith(t, link, ipam.Set{Key: ipam.SettingEncrypt, Value: ipam.EncryptAlways})
}

// pairWith is like pairOnLink, but takes the cluster's settings from the commands.
func pairWith(t *testing.T, link string, commands ...ipam.Command) localCluster {
	t.Helper()
	for name, host := range map[string]string{"a": "1", "b": "2"} {
		id := ipam.NodeID(strings.Repeat(name, 32))
		commands = append(commands,
			ipam.RegisterNode{Node: id, Name: name, Mode: ipam.ModeBridge},
			ipam.SetFacts{Facts: ipam.Facts{Node: id, Key: [32]byte{name[0]}, Port: 1, Link: netip.MustParseAddr(link + host)}},
			ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	}
	cluster := localCluster{ipam.New()}
	create := ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22}
	if err := cluster.Propose(t.Context(), create, commands...); err != nil {
		t.Fatal(err)
	}
	return cluster
}

func TestExitKeepsTunnelOnPublicLink(t *testing.T) {
	t.Parallel()
	cluster := pairOnLink(t, "192.0.2.")
	if err := cluster.Propose(t.Context(), ipam.SetNetwork{Name: ipam.DefaultNetwork, Exit: new("a")}); err != nil {
		t.Fatal(err)
	}
	if err := setEncrypt(t.Context(), cluster, ipam.EncryptAuto); err != nil {
		t.Errorf("encrypt=auto keeps the tunnel, but got %v", err)
	}
	if err := setEncrypt(t.Context(), cluster, ipam.EncryptRemote); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("encrypt=remote ends the tunnel, but got %v", err)
	}
}

func TestStoreWithoutEncryptShowsWhatIsInForce(t *testing.T) {
	t.Parallel()
	for link, want := range map[string]string{"192.0.2.": ipam.EncryptRemote, "192.168.1.": ipam.EncryptAuto} {
		pairWith(t, link).View(func(s *ipam.State) {
			if got := encryptInForce(s); got != want {
				t.Errorf("on the link %s0/24: got encrypt=%s, want %s", link, got, want)
			}
		})
	}
}
