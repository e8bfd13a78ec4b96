//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// exportRouter is a router without an agent, on the first switch and on a link to another router.
type exportRouter struct {
	format string
	host   *testx.NetNS
	load   func(text string)
}

func newExportRouter(t *testing.T, n *node, format string) exportRouter {
	t.Helper()
	host, dir := testx.NewNetNS(t), speakerDir(t)
	host.Run(t, "sh", "-ec", `ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up
		ip address add 192.168.1.2/24 dev eth0; ip address add 10.0.0.1/24 dev eth1`)
	r := exportRouter{format: format, host: host}
	switch format {
	case "iproute2":
		r.load = func(text string) { host.Run(t, "ip", "-batch", fileIn(t, dir, "routes", text)) }
	case "frr":
		startFRR(t, n, host, dir, fileIn(t, dir, "frr.conf", ""), "zebra", "staticd")
		fileIn(t, dir, "vtysh.conf", "")
		vtysh := []string{"--vty_socket", dir, "--config_dir", dir}
		n.eventually("staticd listens", func() error {
			_, err := host.Output("vtysh", append(vtysh, "-d", "staticd", "-c", "show version")...)
			return err
		})
		r.load = func(text string) { host.Run(t, "vtysh", append(vtysh, "-f", fileIn(t, dir, "routes", text))...) }
	case "bird":
		const base = "router id 192.168.1.2;\nprotocol device { }\nprotocol kernel { ipv4 { import none; export all; }; }\n"
		startBird(t, n, host, dir, fileIn(t, dir, "bird.conf", base))
		control := filepath.Join(dir, "bird.ctl")
		n.eventually("BIRD listens", func() error {
			_, err := host.Output("birdc", "-s", control, "show", "status")
			return err
		})
		r.load = func(text string) {
			fileIn(t, dir, "bird.conf", base+text)
			if out := host.Run(t, "birdc", "-s", control, "configure"); !strings.Contains(out, "Reconfigur") {
				t.Fatalf("birdc configure: %s", out)
			}
		}
	}
	return r
}

// routes returns "PREFIX GATEWAY" or "PREFIX blackhole" for each route in the kernel, sorted. A
// route with several next hops has a line for each.
func (r exportRouter) routes(t *testing.T) (out []string) {
	t.Helper()
	for line := range strings.Lines(r.host.Run(t, "ip", "-4", "route", "show")) {
		f := strings.Fields(line)
		if i := slices.Index(f, "via"); i >= 0 {
			out = append(out, f[0]+" "+f[i+1])
		} else if f[0] == "blackhole" {
			out = append(out, f[1]+" blackhole")
		}
	}
	slices.Sort(out)
	return out
}

// TestRouteExportTwice: ip, FRR and BIRD load one export after another, and their kernels have
// exactly the cluster's routes after a node has moved and a node and a network were removed.
func TestRouteExportTwice(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bird", "birdc", "vtysh", "/usr/lib/frr/staticd")
	s := testx.NewSwitches(t, 4)
	nodes := startSwitches(t, s)
	a, c, d := nodes[0], nodes[2], nodes[3]
	a.takes("router", nodes[1:]...)
	a.cli("network", "create", "big", "--subnet", "10.99.0.0/16")
	a.cli("network", "create", "staging")
	var routers []exportRouter
	for _, format := range []string{"iproute2", "frr", "bird"} {
		routers = append(routers, newExportRouter(t, a, format))
	}
	gateways := map[string]string{"a": s.At(0), "b": "10.0.0.2", "c": s.At(2), "d": "10.0.0.2"}
	load := func(subnets int, want ...string) {
		t.Helper()
		for line := range strings.Lines(a.cli("ipam", "ls")) {
			if f := strings.Fields(line); slices.Contains(f, "held") {
				want, subnets = append(want, f[0]+" "+gateways[f[1]]), subnets-1
			}
		}
		if slices.Sort(want); subnets != 0 {
			t.Fatalf("%d subnets are missing in %q", subnets, want)
		}
		export := func(format string) string {
			return a.cli("route", "export", "--format", format, "--via", s.RouterOf(1)+"=10.0.0.2")
		}
		a.eventually("the node has followed the changes", func() error {
			if out := export("bird"); strings.Count(out, "route ") != len(want) || !strings.Contains(out, gateways["c"]) {
				return errorText(out)
			}
			return nil
		})
		for _, r := range routers {
			for range 2 {
				r.load(export(r.format))
				a.eventually(r.format+" has installed the routes", func() error {
					if got := r.routes(t); !slices.Equal(got, want) {
						return fmt.Errorf("got %q, want %q", got, want)
					}
					return nil
				})
			}
		}
	}
	load(12, "10.99.0.0/16 blackhole", "172.16.0.0/12 blackhole")

	_ = d.stopAgent(syscall.SIGKILL)
	a.cli("node", "rm", "--force", "--yes", d.name)
	a.cli("network", "rm", "big")
	_ = c.stopAgent(syscall.SIGTERM)
	gateways["c"] = "192.168.1.33"
	c.host.Run(t, "sh", "-ec", "ip address flush dev eth0; ip address add 192.168.1.33/24 dev eth0; ip route add default via "+s.RouterOf(2))
	c.startAgent("--listen", "192.168.1.33:9640")
	load(6, "172.16.0.0/12 blackhole")
}
