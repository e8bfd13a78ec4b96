package forwards

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// movingServer returns the Planner of node self in a three-node cluster. The nodes "old" and "new" are public. The node
// "home" is behind a NAT, and runs the services "git" and "game". Pass ports from oldest to newest.
func movingServer(self ipam.NodeID, ports ...ipam.PortForward) Planner {
	p := Planner{Self: self}
	for i, name := range []string{"old", "new", "home"} {
		p.Machines = append(p.Machines, Machine{
			ID: ipam.NodeID(name), Name: name, Transit: netip.AddrFrom4([4]byte{172, 16, byte(i), 255}),
			Side: routes.Side{LAN: name, Tunnels: true, Hidden: name == "home"},
		})
	}
	for i, name := range []string{"git", "game"} {
		p.Hosts = append(p.Hosts, zone.Host{Addr: netip.AddrFrom4([4]byte{172, 16, 2, byte(2 + i)}), Owner: name, Node: "home", Network: "default", Services: []string{name}})
	}
	for i, f := range ports {
		f.TransitPort, f.Pin = uint16(1000+i), ipam.NameOwner{Node: "home", Name: f.Target, Service: f.Target, ByLabel: true}
		p.Ports = append(p.Ports, f)
	}
	return p
}

func tcpPort(node string, port uint16, target string) ipam.PortForward {
	return ipam.PortForward{ListenPort: ipam.ListenPort{Node: node, Protocol: ipam.ProtocolTCP, Port: port, Count: 1}, Network: "default", Target: target, TargetPort: port}
}

// TestStandbyPort adds a port on node "new" while node "old" already forwards through the tunnel. The added port
// becomes a standby only if both ports lead to the same container, container port and protocol.
func TestStandbyPort(t *testing.T) {
	t.Parallel()
	udp := tcpPort("new", 2222, "git")
	udp.Protocol = ipam.ProtocolUDP
	for _, tt := range []struct {
		name    string
		port    ipam.PortForward
		standby bool
	}{
		{"the same port", tcpPort("new", 2222, "git"), true},
		{"another container", tcpPort("new", 2222, "game"), false},
		{"another port", tcpPort("new", 3000, "git"), false},
		{"another protocol", udp, false},
	} {
		spec, all := movingServer("new", tcpPort("old", 2222, "git"), tt.port).Plan()
		if r := all[0]; r.Standby != tt.standby || r.Problem.Code == "" || spec.Listeners[0].Addr.IsValid() {
			t.Errorf("%s: standby is %t, and the port leads to %s with the problem %q", tt.name, r.Standby, spec.Listeners[0].Addr, r.Problem.Message)
		}
	}
}

// TestStandbyPortsTakeOver moves forwarded ports from node "old" to node "new". Only one of the two nodes can forward
// through the tunnel at a time. The suggested fix must remove exactly the ports of "old" that use the tunnel, and "new"
// must take over after the last removal.
func TestStandbyPortsTakeOver(t *testing.T) {
	t.Parallel()
	bound, local := tcpPort("old", 7000, "game"), tcpPort("old", 3000, "git")
	bound.Address, local.Address = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("127.0.0.1")
	ports := []ipam.PortForward{tcpPort("old", 2222, "git"), bound, local, tcpPort("new", 2222, "git"), tcpPort("new", 7000, "game")}

	_, all := movingServer("new", ports...).Plan()
	const commands = "`stellar port rm 2222/tcp --node old && stellar port rm 192.0.2.1:7000/tcp --node old`"
	if fix := all[0].Problem.Mend; !strings.HasSuffix(fix, commands) {
		t.Errorf("the fix is %q, want the commands %s", fix, commands)
	}
	for removed, want := range []string{"old", "old", "new"} {
		home := movingServer("home", ports[removed:]...)
		if spec, _ := home.Plan(); spec.TunnelListener() != home.ByName(want).Transit {
			t.Errorf("after %d removals home accepts the clients of %s, want those of %s", removed, spec.TunnelListener(), want)
		}
	}
	_, all = movingServer("new", ports[2:]...).Plan()
	if slices.ContainsFunc(all, func(r Route) bool { return r.Standby || r.Problem.Code != "" }) {
		t.Errorf("after the switch the ports of new are %+v", all)
	}
}
