package portadmin

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// TestTargetOutsideTheNetworks checks that a port cannot be forwarded to a host or a LAN device, no matter how the user
// specifies that target. The error must suggest an external service.
func TestTargetOutsideTheNetworks(t *testing.T) {
	t.Parallel()
	const id = ipam.NodeID("00112233445566778899aabbccddeeff")
	s := ipam.New()
	data, err := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: "c0ffee00c0ffee00c0ffee00c0ffee00", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: id, Name: "home", MachineID: "m", Address: "192.0.2.9:9640", Version: "v9.9.9", Mode: ipam.ModeBridge, Role: ipam.RoleServer},
		ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork},
		ipam.Set{Key: ipam.SettingName + "printer", Value: "192.168.1.7"},
	}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.Apply(1, data)
	for _, r := range out.Results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]string{
		"192.168.1.50:80":      "is an address",
		"home:8123":            "is a node",
		"printer:631":          "is a record",
		"host.docker.internal": "no running container",
	} {
		f, err := parseForward("home", "8123", target)
		if err == nil {
			_, _, err = accept(replica.View{State: s}, f, "", "")
		}
		if refusal, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(err.Error(), want) || refusal.Hint != hintExternal {
			t.Errorf("%s: got %#v, want %q and the hint of an external service", target, err, want)
		}
	}
}

func TestExternalTargetGetsAWarning(t *testing.T) {
	t.Parallel()
	hosts := []zone.Host{
		{Name: "nas", Network: "proxy", Owner: external.Namespace + "/nas"},
		{Name: "nas", Network: "backup", Owner: "moby/1234"},
	}
	const notice = "takes every visitor for a neighbour"
	port := api.PortForward{Node: "server", Target: "nas", Network: "proxy"}
	if w := withExternalWarning(port, hosts).Warning; w == nil || w.Severity != api.SeverityWarning || !strings.Contains(w.Message, notice) {
		t.Errorf("the warning for an external service is %+v", w)
	}
	port.Warning = &api.CheckFinding{Message: "namesakes"}
	if w := withExternalWarning(port, hosts).Warning; !strings.HasPrefix(w.Message, "namesakes; ") || !strings.Contains(w.Message, notice) {
		t.Errorf("together with another warning, the message is %q", w.Message)
	}
	port.Network, port.Warning = "backup", nil
	if w := withExternalWarning(port, hosts).Warning; w != nil {
		t.Errorf("a container of the same name gets the warning %+v", w)
	}
}

func TestUnknownTargetGetsOneHint(t *testing.T) {
	t.Parallel()
	hosts := []zone.Host{{Name: "media-photos-1", Network: "proxy", Services: []string{"photos"}}}
	for typed, want := range map[string]string{
		"photo":        "did you mean photos?",
		"photos.porxy": "did you mean photos.proxy?",
		"wiki":         hintConnect,
		"printer.lan":  hintExternal,
	} {
		_, _, err := findNetwork(ipam.New(), hosts, typed, "")
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Hint != want {
			t.Errorf("%s: got %#v, want the hint %q", typed, err, want)
		}
	}
}
