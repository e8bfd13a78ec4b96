package portadmin

import (
	"errors"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// TestTargetOutsideTheNetworks checks that a port cannot be forwarded to a host or a LAN device, no matter how the user
// specifies that target. The error must suggest a relay container, which proxies connections to the target.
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
			_, _, err = accept(replica.View{State: s}, f, "")
		}
		if refusal, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(err.Error(), want) || refusal.Hint != hintRelay {
			t.Errorf("%s: got %#v, want %q and the hint of the relay container", target, err, want)
		}
	}
}

func TestRelayHintNamesASection(t *testing.T) {
	t.Parallel()
	m := regexp.MustCompile(`"(.+)" in /usr/share/doc/stellar/(\S+)$`).FindStringSubmatch(hintRelay)
	if m == nil {
		t.Fatalf("the hint names no page: %s", hintRelay)
	}
	if page, err := os.ReadFile("../../../docs/" + m[2]); !strings.Contains(string(page), "\n## "+m[1]+"\n") {
		t.Errorf("docs/%s has no section %q: %v", m[2], m[1], err)
	}
}

func TestUnknownTargetGetsOneHint(t *testing.T) {
	t.Parallel()
	hosts := []zone.Host{{Name: "media-photos-1", Network: "proxy", Services: []string{"photos"}}}
	for typed, want := range map[string]string{
		"photo":        "did you mean photos?",
		"photos.porxy": "did you mean photos.proxy?",
		"wiki":         hintConnect,
		"printer.lan":  hintRelay,
	} {
		_, _, err := findNetwork(ipam.New(), hosts, typed, "")
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Hint != want {
			t.Errorf("%s: got %#v, want the hint %q", typed, err, want)
		}
	}
}
