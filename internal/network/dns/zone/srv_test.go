package zone

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// clustered returns a zone with two members of etcd, of which the second fails its HTTP probe, and a web server.
func clustered() *Zone {
	z := someZone(true)
	member := Host{Network: "default", Node: nodeA, Services: []string{"etcd"}, Aliases: []string{"peers"}, Port: 2379, HTTPProbe: true}
	first, second := member, member
	first.Addr, first.Name, first.Ports = addr("172.16.0.21"), "etcd1", "etcd-server:2380,gossip:7946/udp"
	second.Addr, second.Name, second.Ports, second.Unready = addr("172.16.0.22"), "etcd2", "etcd-server:12380", true
	site := Host{Addr: addr("172.16.0.23"), Network: "default", Node: nodeA, Name: "site", Port: 9000, Ports: "http:80"}
	z.Apply(Update{Hosts: []Host{first, second, site}})
	return z
}

func TestSRVAnswersOnlyDeclaredNames(t *testing.T) {
	t.Parallel()
	z := clustered()
	for name, want := range map[string]string{
		"_etcd-server._tcp.peers":     "172-16-0-21:2380 172-16-0-22:12380",
		"_ETCD-Server._TCP.peers":     "172-16-0-21:2380 172-16-0-22:12380",
		"_etcd-server._tcp.etcd":      "172-16-0-21:2380",
		"_etcd-server._tcp.etcd2":     "172-16-0-22:12380",
		"_etcd-server._udp.peers":     "",
		"_etcd-server-ssl._tcp.peers": "",
		"_gossip._udp.peers":          "172-16-0-21:7946",
		"_gossip._udp.nearest.peers":  "172-16-0-21:7946",
		"_gossip._tcp.peers":          "",
		"_53._udp.etcd":               "172-16-0-21:53",
		"_53._tcp.etcd":               "172-16-0-21:53",
		"_70000._tcp.etcd":            "",
		"_http._tcp.etcd":             "172-16-0-21:2379",
		"_http._udp.etcd":             "",
		"_http._tcp.site":             "172-16-0-23:80",
		"_udp.peers":                  "",
	} {
		for _, full := range []string{name + "." + Domain, HostName(name, "default")} {
			a := z.Resolve(dns.Question{Name: full, Qtype: dns.TypeSRV}, addr("172.16.0.21"))
			var got []string
			for _, rr := range a.RRs {
				fields := strings.Fields(rr.String())
				target, port := fields[len(fields)-1], fields[len(fields)-2]
				got = append(got, strings.TrimSuffix(target, ".default."+Domain)+":"+port)
			}
			slices.Sort(got)
			if !a.Ours || a.Code != dns.RcodeSuccess || strings.Join(got, " ") != want {
				t.Errorf("%s: %q (%s), want %q", full, got, dns.RcodeToString[a.Code], want)
			}
		}
	}
	if a := z.Resolve(dns.Question{Name: "_sip._udp.example.com.", Qtype: dns.TypeSRV}, addr("172.16.0.21")); a.Ours {
		t.Errorf("a public SRV name is answered: %+v", a)
	}
}
