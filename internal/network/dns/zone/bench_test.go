package zone

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// BenchmarkResolve asks a zone of 10,000 containers for one container, for three replicas and for an outside name.
func BenchmarkResolve(b *testing.B) {
	var hosts []Host
	for i := range 10_000 {
		service := ipam.Service{Ready: true}
		if i < 3 {
			service.Name = "web"
		}
		at := netip.AddrFrom4([4]byte{172, 16, byte(i / 250), byte(2 + i%250)})
		h := leaseHost(at.String(), fmt.Sprint("c", i), service, ipam.LeaseNames{})
		h.Node = []ipam.NodeID{nodeA, nodeB, nodeC}[i%3]
		hosts = append(hosts, h)
	}
	z := zoneOfHosts(hosts...)
	for _, name := range []string{HostName("c5000", "default"), HostName("web", "default"), "www.example.com."} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				z.Resolve(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, hosts[9].Addr)
			}
		})
	}
}
