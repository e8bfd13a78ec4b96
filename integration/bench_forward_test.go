//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// haproxyConfig passes the two ports of the measurements to a container, with HAProxy's fastest options for TCP.
const haproxyConfig = `defaults
  mode tcp
  option splice-auto
  timeout connect 10s
  timeout client 1m
  timeout server 1m
listen iperf
  bind 192.0.2.3:%[2]s
  server home %[1]s
listen flow
  bind 192.0.2.3:%[3]d
  server home %[1]s
`

// benchForward compares a forwarded port with HAProxy on the same server, and with the tunnel that both use.
func benchForward(b *testing.B, t *table) {
	need.Programs(b, "haproxy")
	in := newLab(b)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	client := in.newVisitor(77)
	server.startAgent()
	server.cli("cluster", "init", "--yes")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	target, pid := home.start("git").Address, home.pidOf("git")
	hears(b, home.host, "nsenter", "-t", strconv.Itoa(pid), "-n")
	server.forward("192.0.2.1:"+iperfPort, "git")
	server.cli("port", "add", fmt.Sprint("192.0.2.1:", flowPort), "git") // nothing listens between the samples
	server.host.Run(b, "ip", "address", "add", "192.0.2.3/32", "dev", "eth0")
	in.lan.Outside.Run(b, "ip", "route", "add", "192.0.2.3/32", "dev", server.port)
	server.background(server.host, "haproxy", "-db", "-f", writeConfig(b, fmt.Sprintf(haproxyConfig, target, iperfPort, flowPort)))
	server.host.Run(b, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "500mbit", "burst", "1mb", "limit", "10mb")

	forwardThroughput(b, t, way{from: client.host, to: "192.0.2.1"}, way{from: client.host, to: "192.0.2.3"}, way{from: server.host, to: target})
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		b.Fatal(err)
	}
	defer namespace.Close()
	container := &testx.NetNS{Path: namespace.Name(), FD: int(namespace.Fd())}
	forwardConnections(b, t, flow{client.host, container, netip.MustParseAddr("192.0.2.1")}, flow{client.host, container, netip.MustParseAddr("192.0.2.3")})
}

// forwardThroughput measures one TCP stream, and the CPU time that it takes.
func forwardThroughput(b *testing.B, t *table, forwarded, proxied, tunnel way) {
	cpu := make([]samples, 3)
	var sides []func() float64
	for i, w := range []way{forwarded, proxied, tunnel} {
		sides = append(sides, func() float64 {
			before, gbits := busySeconds(b), w.gbits(b)
			cpu[i] = append(cpu[i], (busySeconds(b)-before)/(gbits/8*iperfSeconds))
			return gbits
		})
	}
	rates := alternate("TCP to a container at home", scaled(iperfPairs), sides...)
	for i, name := range []string{"by a forwarded port", "by HAProxy", "from the server itself"} {
		t.spread("TCP to a container at home, "+name, "Gbit/s", rates[i])
		t.spread("CPU time for a gigabyte, "+name, "s", cpu[i])
	}
	t.ratio("TCP, forwarded port / the tunnel", rates[0], rates[2])
	t.ratio("CPU time for a gigabyte, forwarded port / HAProxy", cpu[0], cpu[1])
}

// forwardConnections measures the CPU time of connections that carry no data.
func forwardConnections(b *testing.B, t *table, forwarded, proxied flow) {
	perConnection := func(f flow) func() float64 {
		return func() float64 {
			before, count := busySeconds(b), 0.0
			for range time.Second / flowTime { // the kernel counts CPU time in hundredths of a second
				count += f.measure(b, connections) * flowTime.Seconds()
			}
			return (busySeconds(b) - before) * 1e6 / count
		}
	}
	cpu := alternate("connections to a container at home", scaled(iperfPairs), perConnection(forwarded), perConnection(proxied))
	t.spread("CPU time for a connection, by a forwarded port", "µs", cpu[0])
	t.spread("CPU time for a connection, by HAProxy", "µs", cpu[1])
	t.ratio("CPU time for a connection, forwarded port / HAProxy", cpu[0], cpu[1])
}

// busySeconds returns the CPU time of the whole machine. The kernel forwards packets in no process's time.
func busySeconds(b *testing.B) float64 {
	b.Helper()
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		b.Fatal(err)
	}
	stat, err := fs.Stat()
	if err != nil {
		b.Fatal(err)
	}
	cpu := stat.CPUTotal
	return cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ
}
