package settings

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const testNode ipam.NodeID = "0000000000000000000000000000000a"

// testCluster applies commands to a state.
type testCluster struct {
	t     *testing.T
	state *ipam.State
	peers monitor.Snapshot
}

func (c *testCluster) monitor() monitor.Snapshot { return c.peers }

func (c *testCluster) View(fn func(*ipam.State)) { fn(c.state) }

func (c *testCluster) Propose(_ context.Context, first ipam.Command, more ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: append([]ipam.Command{first}, more...)}.Encode()
	if err != nil {
		return err
	}
	out, err := c.state.Apply(c.state.Index()+1, data)
	for _, r := range out.Results {
		err = errors.Join(err, r.Err)
	}
	return err
}

func (c *testCluster) must(first ipam.Command, more ...ipam.Command) {
	c.t.Helper()
	if err := c.Propose(c.t.Context(), first, more...); err != nil {
		c.t.Fatal(err)
	}
}

// newTestCluster has the networks proxy, which the default network reaches, and back. The container traefik is in both,
// and db only in back.
func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, state: ipam.New()}
	c.must(ipam.InitCluster{ClusterID: string(testNode), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("10.64.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: testNode, Name: "home", MachineID: "a", Address: "192.0.2.1:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: testNode, Network: ipam.DefaultNetwork})
	for i, network := range []string{"proxy", "back"} {
		c.must(ipam.CreateNetwork{Name: network, Prefix: netip.MustParsePrefix(fmt.Sprintf("172.%d.0.0/20", 20+i)), SubnetBits: 24, Namespaces: "*"})
		c.must(ipam.ClaimSubnet{Node: testNode, Network: network})
		c.start(network, "traefik", 5)
	}
	c.start("back", "db", 6)
	c.must(ipam.AllowNetwork{Grant: ipam.Grant{From: ipam.DefaultNetwork, To: "proxy"}})
	return c
}

func (c *testCluster) start(network, name string, host byte) {
	subnet, _ := c.state.SubnetIn(network, testNode)
	addr := subnet.Prefix.Addr().As4()
	addr[3] = host
	owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: name, Created: 1, Interface: network}
	bind := ipam.BindLease{Fence: subnet.Fence(), Addr: netip.AddrFrom4(addr), Owner: owner, Hostname: name}
	c.must(bind, ipam.MarkLease{Fence: bind.Fence, Addr: bind.Addr, Owner: owner, State: ipam.Attached})
}

func (c *testCluster) backend() Backend {
	return Backend{Ready: func() (Cluster, error) { return c, nil }, CatchUp: func(context.Context) error { return nil }, Peers: c.monitor}
}

func (c *testCluster) set(name, value string) error { return c.setPinned(name, value, "") }

func (c *testCluster) setPinned(name, value, selector string) error {
	return c.backend().ChangeSetting(c.t.Context(), api.Setting{Key: api.SettingName + name, Value: value, Pin: selector})
}

func TestSetRecord(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, value string
		want        api.Setting
	}{
		{"Photos.Example.com.", "192.0.2.7", api.Setting{Key: "photos.example.com", Value: "192.0.2.7", Override: true}},
		{"*.Home.example.com.", "traefik", api.Setting{Key: "*.home.example.com", Value: "traefik.proxy.stellar.internal", Override: true}},
		{"a.lan", "DB", api.Setting{Key: "a.lan", Value: "db.back.stellar.internal", Override: true}},
		{"a.lan", "stopped.proxy", api.Setting{Key: "a.lan", Value: "stopped.proxy.stellar.internal", Override: true}},
		{"a.lan", "stopped", api.Setting{Key: "a.lan", Value: "stopped", Override: true}},
		{"a.lan", "example.org", api.Setting{Key: "a.lan", Value: "example.org", Override: true}},
		{"printer", "db", api.Setting{Key: "printer", Value: "db"}},
		{"a.b.proxy", "db", api.Setting{Key: "a.b.proxy", Value: "db"}},
		{"a.node", "192.0.2.7", api.Setting{Key: "a.node", Value: "192.0.2.7"}},
		{"example.com.stellar.internal", "192.0.2.7", api.Setting{Key: "example.com", Value: "192.0.2.7"}},
	} {
		c := newTestCluster(t)
		tt.want.Key = api.SettingName + tt.want.Key
		if err := c.set(tt.name, tt.value); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
		if diff := cmp.Diff([]api.Setting{tt.want}, recordSettings(c.state), cmpopts.IgnoreFields(api.Setting{}, "Owner")); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", tt.name, tt.value, diff)
		}
		if err := c.set(tt.name, ""); err != nil || len(recordSettings(c.state)) > 0 {
			t.Errorf("%s is not removed: %v", tt.name, err)
		}
	}
}

func TestRefusedWildcards(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	for name, want := range map[string]string{
		"*.com": "top-level domain", "*.COM.": "top-level domain", "*": "first label", "*.": "first label", "a.*.example.com": "first label",
		"*a.example.com": "first label", "*.*.example.com": "first label", "*.stellar.internal": "cluster's names",
		"*.proxy.stellar.internal": "cluster's names", "*.a.proxy": "cluster's names", "*.home.node": "cluster's names",
	} {
		if err := c.set(name, "192.0.2.7"); api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %q", name, err, want)
		}
	}
}

func TestRefusalBeginsWithReasonAndLimit(t *testing.T) {
	t.Parallel()
	c, long := newTestCluster(t), strings.Repeat("a", 200)
	for _, tt := range []struct{ name, value, want string }{
		{long, "192.0.2.7", "the DNS name is too long: 200 characters (maximum 173)"},
		{"*." + long[:64] + ".com", "192.0.2.7", "a label of the DNS name is too long: 64 characters (maximum 63)"},
		{long[:60] + "!", "192.0.2.7", "invalid DNS name: use labels of"},
		{long[:60] + ".*.com", "192.0.2.7", "invalid wildcard: write * as the first label"},
		{"printer", long, "the DNS name is too long: 200 characters (maximum 173)"},
		{"printer", strings.Repeat("192.0.2.7,", 30), "invalid value: type IP addresses separated by spaces, or one target name"},
	} {
		err := c.set(tt.name, tt.value)
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) || len(err.Error()) > 140 {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}

// TestOverrideDiagnosis checks what `stellar check` and `stellar trace` learn about the records that were set.
func TestOverrideDiagnosis(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	for name, value := range map[string]string{
		"*.example.com": "traefik", "a.example.com": "192.0.2.7 192.0.2.8", "b.example.com": "stopped.proxy", "c.example.com": "a.example.com",
		"d.example.com": "home.node", "a.example.dev": "db", "db.dev": "192.0.2.7", "e.example.com": "10-64-0-9.default",
	} {
		if err := c.set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	c.must(ipam.CreateNetwork{Name: "dev", Prefix: netip.MustParsePrefix("172.30.0.0/20"), SubnetBits: 24, Namespaces: "*"})
	report := EvaluateRecords(c.state, nil, "")
	if w := report.Warnings; len(w) != 1 || w[0].Code != cause.NameShadowed || w[0].Subject != "a.example.dev" {
		t.Errorf("got the warnings %v, want one for the suspended override", w)
	}
	if notes := report.Notes; len(notes) != 1 || !strings.HasPrefix(notes[0], "b.example.com has no address") {
		t.Errorf("got the notes %q, want one for the missing target", notes)
	}
	for typed, want := range map[string]string{
		"X.example.com.": "traefik.proxy.stellar.internal", "c.example.com": "192.0.2.7", "a.example.dev": "a.example.dev", "db": "db", "": "",
	} {
		if got := zone.OverrideTarget(c.state, typed); got != want {
			t.Errorf("%q leads to %q, want %q", typed, got, want)
		}
	}
}

// A record of an earlier release overrides nothing, so its name as a target would resolve to the public address.
func TestOverrideToPlainRecord(t *testing.T) {
	t.Parallel()
	const nas = "nas.example.com"
	for name, want := range map[string]string{"photos.example.com": nas + ".stellar.internal", nas: nas} {
		c := newTestCluster(t)
		c.must(ipam.Set{Key: ipam.SettingName + nas, Value: "192.168.1.50"})
		if err := c.set(name, nas); err != nil {
			t.Fatal(err)
		}
		if got := c.state.Setting(ipam.SettingName + name); got != want {
			t.Errorf("%s leads to %s, want %s", name, got, want)
		}
	}
}
