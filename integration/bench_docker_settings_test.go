//go:build release

package integration

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// hostSetting is a configuration of the Docker hosts under which traffic is measured.
type hostSetting struct {
	name         string // selects the setting in BenchmarkDockerTraffic
	rowPrefix    string
	bridgeFilter int  // the value of br_netfilter's sysctls
	networks     int  // the minimum number of bridge networks on each host
	fastPath     bool // whether the fast path is measured too
}

var (
	withBridgeFilter    = hostSetting{name: "filtered", bridgeFilter: 1, fastPath: true}
	withoutBridgeFilter = hostSetting{name: "unfiltered", rowPrefix: "without br_netfilter, "}
	// withManyNetworks must be applied last, because its networks are never removed.
	withManyNetworks = hostSetting{name: "crowded", rowPrefix: "30 networks, ", bridgeFilter: 1, networks: 30}
)

// setBridgeFilter is a script that sets br_netfilter's sysctls to $0. They are per network namespace, and Swarm keeps an
// overlay's bridge in a separate namespace, so the script also visits all of Docker's namespaces.
// Docker 26 leaves an ordinary file behind for each deleted namespace.
const setBridgeFilter = `for ns in /proc/self/ns/net /run/docker/netns/*; do
	[ "$(stat -f -c %T "$ns")" = nsfs ] || continue
	nsenter --net="$ns" sysctl -qw net.bridge.bridge-nf-call-iptables="$0" net.bridge.bridge-nf-call-ip6tables="$0"
done
[ "$(sysctl -n net.bridge.bridge-nf-call-iptables)" = "$0" ]`

// apply configures all machines that are measured under the setting.
func (s hostSetting) apply(b *testing.B, m dockerMachines) {
	hosts := slices.Concat(m.stellar[:], m.swarm[:], []*node{m.plain, m.twin})
	if s.fastPath {
		hosts = slices.Concat(hosts, m.fast[:])
	}
	each(b, "configure hosts", len(hosts), func(i int) error {
		if err := hosts[i].daemon.fillNetworks(s.networks); err != nil {
			return err
		}
		args := append(hosts[i].enterContainerd(), "sh", "-ec", setBridgeFilter, fmt.Sprint(s.bridgeFilter))
		if out, err := exec.Command("nsenter", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("set the sysctls of br_netfilter: %w: %s", err, out)
		}
		return nil
	})
}

// fillNetworks creates bridge networks until Docker has the given number. It names their subnets, because Docker's
// default address pools are too small.
func (d *dockerd) fillNetworks(total int) error {
	existing, err := d.do("network", "ls", "-q", "--filter", "driver=bridge")
	for i := len(strings.Fields(existing)); err == nil && i < total; i++ {
		_, err = d.do("network", "create", "--subnet", fmt.Sprintf("198.18.%d.0/24", i), fmt.Sprint("filler", i))
	}
	return err
}
