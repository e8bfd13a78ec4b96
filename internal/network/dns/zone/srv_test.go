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
		"_etcd-server._tcp.peers":     "etcd1:2380 etcd2:12380",
		"_ETCD-Server._TCP.peers":     "etcd1:2380 etcd2:12380",
		"_etcd-server._tcp.etcd":      "etcd1:2380",
		"_etcd-server._tcp.etcd2":     "etcd2:12380",
		"_etcd-server._udp.peers":     "",
		"_etcd-server-ssl._tcp.peers": "",
		"_gossip._udp.peers":          "etcd1:7946",
		"_gossip._udp.nearest.peers":  "etcd1:7946",
		"_gossip._tcp.peers":          "",
		"_53._udp.etcd":               "etcd1:53",
		"_53._tcp.etcd":               "etcd1:53",
		"_70000._tcp.etcd":            "",
		"_http._tcp.etcd":             "etcd1:2379",
		"_http._udp.etcd":             "",
		"_http._tcp.site":             "site:80",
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

// A client must be able to resolve each target to the container for which that target stands.
func TestSRVTargetLeadsToItsContainer(t *testing.T) {
	t.Parallel()
	const member, byAddress = "172.20.0.9", "172-20-0-9"
	twin, linking := hostIn("prod/etcd1", "172.20.0.10", "", ""), hostIn("prod/app", prodApp, "", "")
	twin.Node, linking.Links = nodeB, map[string]string{"etcd1": "db"}
	for name, tt := range map[string]struct {
		change Update
		want   string
	}{
		"a name of its own":               {Update{}, "etcd1"},
		"a namesake in another namespace": {Update{Hosts: []Host{hostIn("staging/etcd1", "172.20.0.10", "", "")}}, "etcd1"},
		"a namesake on another machine":   {Update{Hosts: []Host{twin}}, byAddress},
		"a link of the client":            {Update{Hosts: []Host{linking}}, byAddress},
		"a record":                        {Update{Records: []Record{{Name: "etcd1.edge." + Domain, Addr: addr("192.0.2.7")}}}, byAddress},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			z := twoNamespaces(hostIn("prod/etcd1", member, "etcd", ""))
			z.Apply(tt.change)
			target := HostName(tt.want, "edge")
			wantResolved(t, z, prodApp, dns.TypeSRV, map[string]string{"_2380._tcp.etcd.": target + ":2380", "_2380._tcp.nearest.etcd.": target + ":2380"})
			wantResolved(t, z, prodApp, dns.TypeA, map[string]string{strings.TrimSuffix(target, "."): member})
		})
	}
}
