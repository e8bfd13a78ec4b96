package dockerstate

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWritesRules(t *testing.T) {
	t.Parallel()
	const off, usual = `{"iptables": false}`, "root" + defaultConfigFile
	for _, tt := range []struct {
		args, file, content string
		want, fails         bool
	}{
		{args: "-H fd://", want: true},
		{file: usual, content: "\n", want: true},
		{file: usual, content: `{"ip6tables": false, "firewall-backend": "nftables"}`, want: true},
		{file: usual, content: off},
		{file: usual, content: "\uFEFF" + off},
		{file: usual, content: "{", fails: true},
		{args: "--iptables=false"},
		{args: "--iptables --ip6tables=false", want: true},
		{args: "--config-file /srv/docker.json", file: "root/srv/docker.json", content: off},
		{args: "--config-file=docker.json", file: "cwd/docker.json", content: off},
		{args: "--config-file=/srv/docker.json", file: usual, content: off, want: true},
	} {
		process := t.TempDir()
		files := map[string]string{}
		if tt.file != "" {
			files[tt.file] = tt.content
		}
		for name, content := range files {
			path := filepath.Join(process, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := writesRules(process, strings.Fields("dockerd "+tt.args)); got != tt.want || (err != nil) != tt.fails {
			t.Errorf("%+v: got %t, %v", tt, got, err)
		}
	}
}

func TestBridgeOfNetwork(t *testing.T) {
	t.Parallel()
	const (
		head  = `{"Id": "0123456789abcdef", "Name": "shop", "Driver": "bridge", `
		pools = `"IPAM": {"Config": [{"Subnet": "fd00::/64"}, {"Subnet": "172.18.0.0/16"}]}`
	)
	routed := Bridge{Network: "shop", Name: "br-0123456789ab"}
	subnet := netip.MustParsePrefix("172.18.0.0/16")
	for fields, want := range map[string]Bridge{
		pools: {"shop", routed.Name, subnet},
		pools + `, "Options": {"com.docker.network.bridge.name": "docker0"}`:             {"shop", "docker0", subnet},
		pools + `, "Options": {"com.docker.network.bridge.enable_ip_masquerade": "0"}`:   routed,
		pools + `, "Options": {"com.docker.network.bridge.gateway_mode_ipv4": "routed"}`: routed,
		pools + `, "Internal": true`:                    routed,
		pools + `, "Driver": "macvlan"`:                 {},
		`"IPAM": {"Config": [{"Subnet": "fd00::/64"}]}`: {},
	} {
		var n listedNetwork
		if err := json.Unmarshal([]byte(head+fields+"}"), &n); err != nil {
			t.Fatal(err)
		}
		if got, ok := n.bridge(); got != want || ok != (want != Bridge{}) {
			t.Errorf("%s: got %+v, want %+v", fields, got, want)
		}
	}
}
