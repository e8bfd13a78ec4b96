package externalcheck

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/network/external"
)

func mustPorts(t *testing.T, text string) external.Ports {
	t.Helper()
	ports, err := external.ParsePorts([]string{text})
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

// addresses returns sockets at port 80.
func addresses(texts ...string) (list []netip.AddrPort) {
	for _, text := range texts {
		list = append(list, netip.AddrPortFrom(netip.MustParseAddr(text), 80))
	}
	return list
}

type faultCase struct {
	name, ports     string
	in              facts
	code, text, fix string
}

func (tt faultCase) run(t *testing.T, device, destination netip.Addr) {
	t.Helper()
	f := tt.in
	f.service = external.Service{Name: "x", Network: "proxy", Device: device, Ports: mustPorts(t, tt.ports)}
	f.node, f.ports, f.lease, f.destination = "home", f.service.Ports[0], netip.MustParseAddr("10.79.0.5"), destination
	got := f.evaluate()
	if got.Code != tt.code || !strings.Contains(got.Message, tt.text) || !strings.Contains(got.Mend, tt.fix) {
		t.Errorf("%s: got %+v, want the code %q, %q in the message and %q in the fix", tt.name, got, tt.code, tt.text, tt.fix)
	}
}

var ufwDrop = &firewall.Finding{Certain: true, Where: "chain INPUT", Rule: "policy DROP", Fix: cause.Fix{Text: "ufw allow …"}}

func TestProgramOfTheHost(t *testing.T) {
	t.Parallel()
	wildcard, loopback := addresses("::"), addresses("::1", "127.0.0.1")
	for _, tt := range []faultCase{
		{"no socket", "80", facts{refused: true, knowsSockets: true}, cause.PortClosed, "no program of node home listens on port 80/tcp", "start the program"},
		{"loopback", "80", facts{refused: true, knowsSockets: true, bound: loopback}, cause.PortClosed, "only on 127.0.0.1:80", "0.0.0.0:80"},
		{"loopback behind a firewall", "80", facts{silent: true, knowsSockets: true, bound: loopback, drop: ufwDrop}, cause.PortClosed, "only on 127.0.0.1:80", ""},
		{"LAN address", "80/udp", facts{knowsSockets: true, bound: addresses("192.168.1.12")}, cause.PortClosed, "only on 192.168.1.12:80", ""},
		{"firewall", "80", facts{silent: true, knowsSockets: true, bound: wildcard, drop: ufwDrop}, cause.HostFilter, "policy DROP", "on node home: ufw allow …"},
		{"firewall for a range", "80-90/udp", facts{knowsSockets: true, drop: ufwDrop}, cause.HostFilter, "port 80-90/udp", "ufw allow"},
		{"unreadable firewall", "80", facts{silent: true, knowsSockets: true, bound: wildcard}, cause.PacketsLost, "drops", "80/tcp from 10.79.0.5"},
		{"published port without a program", "80", facts{refused: true}, cause.PortClosed, "refuses", ""},
		{"UDP socket", "80/udp", facts{knowsSockets: true, bound: wildcard}, "", "", ""},
		{"UDP socket at the gateway", "80/udp", facts{knowsSockets: true, bound: addresses("::ffff:169.254.1.1")}, "", "", ""},
		{"closed port of a range", "80-90", facts{refused: true, knowsSockets: true}, "", "", ""},
	} {
		tt.run(t, netip.Addr{}, netip.MustParseAddr("169.254.1.1"))
	}
}

func TestDevice(t *testing.T) {
	t.Parallel()
	off := lan.Neighbour{Link: "eth0", OnLink: true}
	on := lan.Neighbour{Link: "eth0", OnLink: true, Source: netip.MustParseAddr("192.168.1.12"), MACs: []string{"02:00:00:00:00:50"}}
	device := netip.MustParseAddr("192.168.1.50")
	for _, tt := range []faultCase{
		{"refusal", "80", facts{refused: true, device: on}, cause.PortClosed, "refuses", ""},
		{"off", "80", facts{silent: true, device: off}, cause.DeviceSilent, "does not answer ARP on eth0", "switch the device on"},
		{"off, by UDP", "80/udp", facts{device: off}, cause.DeviceSilent, "does not answer ARP", ""},
		{"its own firewall", "80", facts{silent: true, device: on}, cause.DeviceSilent, "is on, but drops", "from 192.168.1.12"},
		{"behind a router", "80", facts{silent: true}, cause.DeviceSilent, "not on a LAN of node home", "routers"},
		{"the host's firewall", "80", facts{silent: true, device: on, drop: ufwDrop}, cause.ForwardDrop, "firewall of node home", "ufw allow"},
		{"UDP", "80/udp", facts{device: on}, "", "", ""},
		{"UDP behind a router", "80/udp", facts{}, "", "", ""},
		{"closed port of a range, and a lost ARP reply", "80-90", facts{refused: true, device: off}, "", "", ""},
	} {
		tt.run(t, device, device)
	}
}

func TestUnlistedPort(t *testing.T) {
	t.Parallel()
	f := facts{node: "home", service: external.Service{Name: "x", Network: "proxy", Ports: mustPorts(t, "80,81-90,53/udp")}}
	for ports, want := range map[string]bool{"80": true, "80-90": true, "85-91": false, "80/udp": false, "65535": false} {
		f.ports = mustPorts(t, ports)[0]
		if f.isListed() != want {
			t.Errorf("%s is listed: got %v", ports, !want)
		}
	}
	f.ports = mustPorts(t, "443")[0]
	if got, want := f.unlisted().Mend, "on node home: stellar service add x host --network proxy --port 80,81-90,443,53/udp"; got != want {
		t.Errorf("got the fix %q, want %q", got, want)
	}
}
