//go:build release

package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// byPlugins builds the realistic node on two hosts with CNI's bridge, portmap and firewall, which have
// no grants. Network k is 10.(100+k).0.0/16. Of the two that are measured, one has static routes and
// the other a VXLAN. One rule masquerades what leaves the cluster, as flannel's does: the bridge
// plugin's own, one per container, would also translate what goes to the other host.
func byPlugins(b *testing.B) (static, vxlan paths) {
	b.Helper()
	const staticNetwork, vxlanNetwork = 0, 1
	if _, err := os.Stat("/proc/sys/net/bridge"); err != nil {
		b.Fatal("the plugins filter traffic on a bridge only with br_netfilter: run `modprobe br_netfilter`")
	}
	var guests [2][2][2]guest // by network and host
	for i, host := range testx.NewLAN(b, 2).Hosts {
		addVXLAN(b, host, i, fmt.Sprint("10.", 100+vxlanNetwork))
		host.Run(b, "sh", "-ec", fmt.Sprintf(`ip route add 10.%[1]d.%[2]d.0/24 via 192.0.2.%[2]d
			iptables -t nat -A POSTROUTING -s 10.0.0.0/8 ! -d 10.0.0.0/8 -j MASQUERADE`, 100+staticNetwork, 2-i))
		h := pluginHost{b, host, i, scratch(b)}
		realistic.populate(fmt.Sprint("containers by CNI's plugins on host ", i+1), func(network int, ports []int) {
			mtu := 1500
			if network == vxlanNetwork {
				mtu = vxlanMTU
			}
			h.add(network, mtu, ports)
		}, func() {
			for k := range 2 {
				guests[staticNetwork][i][k], guests[vxlanNetwork][i][k] = h.add(staticNetwork, 1500, nil), h.add(vxlanNetwork, vxlanMTU, nil)
			}
		})
	}
	return pathsOf(guests[staticNetwork]), pathsOf(guests[vxlanNetwork])
}

// pluginHost is the index-th host of a LAN.
type pluginHost struct {
	b       *testing.B
	ns      *testx.NetNS
	index   int
	dataDir string
}

// add runs the chain of plugins for a new namespace.
func (h pluginHost) add(network, mtu int, ports []int) guest {
	h.b.Helper()
	ns := testx.NewNetNS(h.b)
	result := h.call(ns, network, "bridge", fmt.Sprintf(`"bridge": "cni%d", "isGateway": true, "mtu": %d, "ipam": {"type": "host-local", "dataDir": %q,
		"ranges": [[{"subnet": "10.%d.%d.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}`, network, mtu, h.dataDir, 100+network, h.index+1))
	var mappings []string
	for _, p := range ports {
		mappings = append(mappings, fmt.Sprintf(`{"hostPort": %d, "containerPort": 80, "protocol": "tcp"}`, p))
	}
	result = h.call(ns, network, "portmap", fmt.Sprintf(`"runtimeConfig": {"portMappings": [%s]}, "prevResult": %s`, strings.Join(mappings, ","), result))
	result = h.call(ns, network, "firewall", fmt.Sprintf(`"backend": "iptables", "prevResult": %s`, result))
	var parsed struct {
		IPs []struct{ Address netip.Prefix }
	}
	if err := json.Unmarshal(result, &parsed); err != nil || len(parsed.IPs) != 1 {
		h.b.Fatalf("%v: %s", err, result)
	}
	return guest{ns, parsed.IPs[0].Address.Addr()}
}

func (h pluginHost) call(ns *testx.NetNS, network int, plugin, fields string) []byte {
	h.b.Helper()
	return runReferencePlugin(h.b, h.ns, plugin, "ADD", ns.Name, ns, fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "net%d", "type": %q, %s}`, network, plugin, fields))
}

// runReferencePlugin runs one of CNI's reference plugins on a host, and returns its result.
func runReferencePlugin(b *testing.B, host *testx.NetNS, plugin, command, id string, ns *testx.NetNS, config string) []byte {
	b.Helper()
	tools := testx.CNITools(b)
	cmd, start := host.Command(filepath.Join(tools, plugin))
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+command, "CNI_CONTAINERID="+id, "CNI_NETNS="+ns.Path, "CNI_IFNAME=eth0", "CNI_PATH="+tools)
	var out, log bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(config), &out, &log
	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		b.Fatalf("%s %s: %v\n%s%s", plugin, command, err, &out, &log)
	}
	return out.Bytes()
}

const vxlanMTU = 1450

// addVXLAN routes the other host's subnet of a /16 through a VXLAN, as flannel does. The i-th host
// has the subnet NETWORK.I+1.0/24.
func addVXLAN(b *testing.B, host *testx.NetNS, i int, network string) {
	b.Helper()
	host.Run(b, "sh", "-ec", fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1
		ip link add vx0 address 02:00:00:00:00:0%[2]d up type vxlan id 7 remote 192.0.2.%[3]d dstport 4789 dev eth0
		ip address add %[1]s.%[2]d.0/32 dev vx0
		ip route add %[1]s.%[3]d.0/24 via %[1]s.%[3]d.0 dev vx0 onlink
		ip neighbour add %[1]s.%[3]d.0 lladdr 02:00:00:00:00:0%[3]d dev vx0 nud permanent`, network, i+1, 2-i))
}
