package networks

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const node = ipam.NodeID("0123456789abcdef0123456789abcdef")

// state has a node with a subnet of each network.
func state(t *testing.T, more ...ipam.Command) *ipam.State {
	t.Helper()
	s := ipam.New()
	apply(t, s, append([]ipam.Command{
		ipam.InitCluster{ClusterID: "00112233445566778899aabbccddeeff", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: node, Name: "a", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: node, Network: ipam.DefaultNetwork},
	}, more...)...)
	return s
}

func apply(t *testing.T, s *ipam.State, cmds ...ipam.Command) {
	t.Helper()
	data, err := ipam.Envelope{Commands: cmds}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.Apply(s.Index()+1, data)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range out.Results {
		if r.Err != nil {
			t.Fatalf("%+v: %v", cmds[i], r.Err)
		}
	}
}

var staging = ipam.CreateNetwork{Name: "staging", Prefix: netip.MustParsePrefix("172.31.0.0/20"), SubnetBits: 26, Internal: true, Namespaces: "default"}

// TestPlan: the kernel is told of all networks but the first, and of grants by prefixes.
func TestPlan(t *testing.T) {
	t.Parallel()
	s := state(t, staging, ipam.AllowNetwork{Grant: ipam.Grant{From: "staging", To: ipam.DefaultNetwork, Protocol: ipam.ProtocolTCP, Port: 5432}})
	specs, grants := PlanOf(s, node).specs()
	same := cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })
	if diff := cmp.Diff([]netsetup.NetworkSpec{{Name: "staging", Prefix: staging.Prefix, Subnet: netip.MustParsePrefix("172.31.0.0/26"), Internal: true, NoDocker: true}}, specs, same); diff != "" {
		t.Error(diff)
	}
	want := []netsetup.Grant{{From: staging.Prefix, To: netip.MustParsePrefix("172.16.0.0/12"), Protocol: 6, Port: 5432}}
	if diff := cmp.Diff(want, grants, same); diff != "" {
		t.Error(diff)
	}
	if specs, _ := PlanOf(s, "ffffffffffffffffffffffffffffffff").specs(); len(specs) != 1 || specs[0].Subnet.IsValid() {
		t.Errorf("a node without subnets: %+v", specs)
	}
}

// TestFingerprints: a new network changes no other's fingerprint, and a grant those of its two ends.
func TestFingerprints(t *testing.T) {
	t.Parallel()
	s := state(t, staging)
	for _, step := range []struct {
		command ipam.Command
		changed []string
	}{
		{ipam.CreateNetwork{Name: "vault", Prefix: netip.MustParsePrefix("172.30.0.0/20"), SubnetBits: 26, Namespaces: "default"}, []string{"vault"}},
		{ipam.AllowNetwork{Grant: ipam.Grant{From: "staging", To: "vault"}}, []string{"staging", "vault"}},
	} {
		before := PlanOf(s, node).fingerprints()
		apply(t, s, step.command)
		var changed []string
		p := PlanOf(s, node)
		for _, n := range p.Networks {
			if p.fingerprints()[n.Name] != before[n.Name] {
				changed = append(changed, n.Name)
			}
		}
		if diff := cmp.Diff(step.changed, changed); diff != "" {
			t.Errorf("%T: %s", step.command, diff)
		}
	}
}
