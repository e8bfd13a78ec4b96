//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// sameRangeHomes is the public server a, and the nodes b and c in two homes whose LANs both have the range 192.168.1.0/24.
type sameRangeHomes struct {
	t                     *testing.T
	server, first, second *node
	firstLAN, secondLAN   *lanSite
}

// TestExternalServicesOfTwoHomes follows the hints of `trace` to add the same address in two homes. It then breaks
// the services in each way that the manual lists, and expects the same cause from `trace`, `check` and `port ls` on the server.
func TestExternalServicesOfTwoHomes(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	h := &sameRangeHomes{t: t, firstLAN: in.newSite(10), secondLAN: in.newSite(20)}
	h.server = in.newNode(nodeOptions{}).atPublic(1)
	h.first, h.second = in.newNode(nodeOptions{}).atSite(h.firstLAN, 12), in.newNode(nodeOptions{}).atSite(h.secondLAN, 14)
	h.server.startAgent("--init")
	h.server.awaitReady()
	for _, m := range []*node{h.first, h.second} {
		m.startAgent()
		m.joinAt(h.server, "192.0.2.1")
	}
	h.server.respond("proxy")
	h.second.respond("app")

	device := h.addSameAddress()
	h.pingDevice(device)
	h.breakDevice(device)
	h.breakProgram()
}

// calls waits until a container gets an answer that begins with want.
func (h *sameRangeHomes) calls(m *node, container, target, want string) {
	h.t.Helper()
	m.eventually(container+" reaches "+target, func() error {
		out, err := m.exec(container, "probe", "call", target)
		if err == nil && !strings.HasPrefix(out, want) {
			return fmt.Errorf("the answer is %q, want the prefix %q", out, want)
		}
		return err
	})
}

// addSameAddress adds 192.168.1.50 in both homes, as b-50 and c-50, and returns the device of the first home.
func (h *sameRangeHomes) addSameAddress() *testx.NetNS {
	const address = "192.168.1.50"
	device := h.firstLAN.newDevice(50)
	h.server.background(device, probe, "respond", "first", "5000", "5001")
	onlyFirst := fault{cause.OtherLAN, address + " is on the LAN of node b;"}
	h.server.tracesTo(onlyFirst, "proxy", address)
	// The second home has the range too, but no device at that address.
	h.second.tracesTo(onlyFirst, "app", address+":5000")

	h.server.background(h.secondLAN.newDevice(50), probe, "respond", "second", "5000")
	fix := h.server.tracesTo(fault{cause.OtherLAN, "of node b, and is on the LAN of node c"}, "proxy", address+":5000")
	h.first.followHint(fix)
	h.second.followHint(fix)
	for m, container := range map[*node]string{h.server: "proxy", h.second: "app"} {
		h.calls(m, container, "b-50:5000", "first 5000 192.168.1.12:")
		h.calls(m, container, "c-50:5000", "second 5000 192.168.1.14:")
	}
	h.server.tracesToTarget("proxy", "b-50:5000")
	h.second.tracesToTarget("app", "b-50")
	h.second.tracesToTarget("app", "c-50:5000")
	if fix := h.server.tracesTo(fault{cause.OtherLAN, address}, "proxy", address+":5000"); !strings.HasPrefix(fix, "use the name b-50 ") {
		h.t.Errorf("the fix does not name the existing service: %s", fix)
	}
	return device
}

// allReport waits until `trace`, `check` and `port ls` on the server name the same fault of a service's forwarded TCP
// port, and returns their common fix.
func (h *sameRangeHomes) allReport(want fault, service, port string) string {
	h.t.Helper()
	fix := h.server.tracesTo(want, "proxy", service+":"+port)
	if got := h.server.awaitFinding(want.code, want.text); got.Mend != fix {
		h.t.Errorf("check has the fix %q, and trace has %q", got.Mend, fix)
	}
	h.portReports(want, port, fix)
	return fix
}

func (h *sameRangeHomes) portReports(want fault, port, fix string) {
	h.t.Helper()
	h.server.eventually(fmt.Sprintf("port ls finds %v", want), func() error {
		all, err := h.server.forwardedPorts()
		if p := all["a "+port+"/tcp"].Problem; p == nil || !want.is(p.Code, p.Message) || p.Mend != fix {
			return errors.Join(err, fmt.Errorf("the problem is %+v, want the fix %q", p, fix))
		}
		return nil
	})
}

// pingDevice checks that pings reach a device, and that one which ignores pings does not count as broken.
func (h *sameRangeHomes) pingDevice(device *testx.NetNS) {
	h.server.cli("ping", "b-50", "-c", "3")
	h.second.cli("ping", "b-50", "-c", "3", "--from", "app")
	h.server.tracesToTarget("proxy", "b-50", "--probe")

	device.Run(h.t, "sysctl", "-w", "net.ipv4.icmp_echo_ignore_all=1")
	h.server.refuses(1, "no reply", "ping", "b-50", "-c", "1")
	if out := h.server.cli("trace", "proxy", "b-50:5000", "--probe"); !strings.Contains(out, "ignore pings") {
		h.t.Errorf("the trace does not explain the unanswered pings:\n%s", out)
	}
	device.Run(h.t, "sysctl", "-w", "net.ipv4.icmp_echo_ignore_all=0")
}

// nothingReachesDevice checks what the commands say of the service b-50, whose device is off.
func (h *sameRangeHomes) nothingReachesDevice(absent fault) {
	for _, m := range []*node{h.server, h.first} {
		m.refuses(1, "no reply", "ping", "b-50", "-c", "1")
	}
	h.server.refuses(1, "no reply", "ping", "b-50", "-c", "1", "--from", "proxy")
	h.server.tracesTo(absent, "proxy", "b-50")
	h.server.tracesTo(absent, "proxy", "b-50", "--probe")
	h.server.wantListed("no reply at TCP port 5000", "service", "ls", "-o", "json")
	if out := h.server.cli("connectivity", "test", "-o", "json"); strings.Contains(out, "b-50") {
		h.t.Errorf("the test of the nodes' paths depends on the device:\n%s", out)
	}
}

func (h *sameRangeHomes) breakDevice(device *testx.NetNS) {
	h.server.awaitOutput(`"hidesClients": true`, "port", "add", "5001", "b-50", "--masquerade", "-o", "json")
	unlisted := fault{cause.PortUnlisted, "port 5001/tcp is not among its ports (5000)"}
	fix := h.server.tracesTo(unlisted, "proxy", "b-50:5001")
	h.portReports(unlisted, "5001", fix)
	h.server.awaitFinding(unlisted.code, unlisted.text)
	h.first.followHint(fix)
	h.server.awaitPort("a 5001/tcp", "b", "")
	h.calls(h.server, "proxy", "b-50:5000", "first 5000 ")

	device.Run(h.t, "nft", "table ip own { chain input { type filter hook input priority 0; tcp dport 5001 reject with tcp reset; }; }")
	h.allReport(fault{cause.PortClosed, "the device 192.168.1.50 refuses connections to port 5001/tcp"}, "b-50", "5001")
	device.Run(h.t, "nft", "insert rule ip own input tcp dport 5001 drop")
	if fix := h.allReport(fault{cause.DeviceSilent, "is on, but drops connections"}, "b-50", "5001"); !strings.HasSuffix(fix, "from 192.168.1.12") {
		h.t.Errorf("the fix does not name the address that the device sees: %s", fix)
	}
	device.Run(h.t, "ip", "link", "set", "eth0", "down")
	absent := fault{cause.DeviceSilent, "does not answer ARP"}
	h.allReport(absent, "b-50", "5001")
	h.nothingReachesDevice(absent)
	h.server.cli("port", "rm", "5001")
	h.first.cli("service", "rm", "b-50", "--yes")
}

func (h *sameRangeHomes) breakProgram() {
	h.first.followHint(h.server.tracesTo(fault{cause.OtherLAN, "192.168.1.12 is an address of node b"}, "proxy", "192.168.1.12:8123"))
	h.server.awaitOutput(`"hidesClients": true`, "port", "add", "8123", "b-host", "--masquerade", "-o", "json")
	h.allReport(fault{cause.PortClosed, "no program of node b listens on port 8123/tcp"}, "b-host", "8123")
	stop := h.first.background(h.first.host, probe, "serve", "127.0.0.1:8123")
	h.allReport(fault{cause.PortClosed, "listens only on 127.0.0.1:8123"}, "b-host", "8123")
	stop()

	h.first.background(h.first.host, probe, "respond", "host", "8123", "5683")
	shell := h.first.installFirewalls()
	shell.sh("ufw --force enable")
	rule := hintedCommands(h.allReport(fault{cause.HostFilter, "closes port 8123/tcp"}, "b-host", "8123"))["b"]
	lease := h.first.addExternal("b-host", "host", "8123,5683-5684/udp")
	if !strings.HasPrefix(rule, "ufw allow from "+lease+" to ") || !strings.HasSuffix(rule, " port 8123 proto tcp") {
		h.t.Errorf("the rule is not limited to the lease %s and the port: %s", lease, rule)
	}
	shell.sh(rule)
	h.calls(h.server, "proxy", "b-host:8123", "host 8123 "+lease+":")

	udp := h.server.awaitFinding(cause.HostFilter, "closes port 5683-5684/udp")
	shell.sh(hintedCommands(udp.Mend)["b"])
	h.server.awaitFindings("")
	h.server.tracesToTarget("proxy", "b-host")
	h.server.forward("5683/udp", "b-host", "--masquerade")
	client := h.server.lab.newVisitor(77)
	client.address = lease
	client.gets("udp", "192.0.2.1:5683", "host 5683")
}
