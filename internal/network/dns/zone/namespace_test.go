package zone

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// hostIn returns the host of a container. owner is NAMESPACE/ID, and at is in one of testNetworks.
func hostIn(owner, at, service, project string) Host {
	namespace, id, _ := strings.Cut(owner, "/")
	l := ipam.Lease{
		Addr: addr(at), Node: nodeA, Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: namespace, ID: id},
		Subnet: ipam.SubnetKey{Network: testNetworks[addr(at).As4()[2]]},
	}
	h, _ := NewHost(l, ipam.Service{Name: service, Ready: true}, ipam.LeaseNames{Project: project})
	return h
}

const prodApp, stagingApp, prodDB, stagingDB = "172.20.0.2", "172.20.0.3", "172.20.0.4", "172.20.0.5"

func twoNamespaces(more ...Host) *Zone {
	return zoneOfNetworks(more, []Host{
		hostIn("prod/app", prodApp, "", ""), hostIn("staging/app", stagingApp, "", ""),
		hostIn("prod/db", prodDB, "", ""), hostIn("staging/db", stagingDB, "", ""),
	})
}

func TestNoNameLeadsIntoAnotherNamespace(t *testing.T) {
	t.Parallel()
	podman, _ := NewHost(ipam.Lease{
		Addr: addr("172.20.0.12"), Node: nodeB, Owner: ipam.Owner{Kind: ipam.OwnerCNI, Namespace: "staging", ID: "pod"}, Subnet: ipam.SubnetKey{Network: "edge"},
	}, ipam.Service{Name: "cache", Ready: true}, ipam.LeaseNames{})
	unready := hostIn("prod/queue1", "172.20.0.13", "queue", "")
	unready.Port, unready.Unready = 5672, true
	z := twoNamespaces(
		hostIn("prod/redis1", "172.20.0.6", "cache", ""), hostIn("staging/redis2", "172.20.0.7", "cache", ""),
		hostIn("default/redis3", "172.20.0.8", "cache", ""), hostIn("moby/redis4", "172.20.0.9", "cache", ""),
		hostIn("moby-1000.1000/redis5", "172.20.0.10", "cache", ""), hostIn("infra/mail", "172.20.0.11", "", ""),
		podman, unready, hostIn("staging/queue2", "172.20.0.14", "queue", ""),
	)
	wantResolved(t, z, prodApp, dns.TypeA, map[string]string{
		"db": prodDB, "db.edge.": prodDB, "nearest.db": prodDB, "cache": "172.20.0.6", "queue": "",
		"mail": "NXDOMAIN", "mail.edge.": "NXDOMAIN", "mail.edge.stellar.internal": "NXDOMAIN", "nearest.mail.": "NXDOMAIN", "redis2": "NXDOMAIN",
	})
	wantResolved(t, z, prodApp, dns.TypeSRV, map[string]string{"_5432._tcp.db.": "db.edge." + Domain + ":5432"})
	wantResolved(t, z, stagingApp, dns.TypeA, map[string]string{"db": stagingDB, "cache": "172.20.0.7"})
	const mixedEngines = "172.20.0.10 172.20.0.12 172.20.0.8 172.20.0.9"
	for client := range strings.FieldsSeq(mixedEngines) {
		wantResolved(t, z, client, dns.TypeA, map[string]string{"cache": mixedEngines, "db": "NXDOMAIN"})
	}
	wantAddrs(t, z, "172.16.0.1", "mail.edge."+Domain, "172.20.0.11") // The host is in no namespace.
	wantAddrs(t, z, "172.16.0.1", "db.edge."+Domain, "")

	z.Apply(Update{Unattached: []Host{hostIn("default/starting", "172.20.0.99", "", "")}})
	wantAddrs(t, z, "172.20.0.99", "cache.edge."+Domain, mixedEngines)
}

func TestProjectEndsAtItsNamespace(t *testing.T) {
	t.Parallel()
	const shopApp, shopDB, blogApp, blogDB = "172.20.0.6", "172.20.0.7", "172.20.0.9", "172.20.0.10"
	z := twoNamespaces(
		hostIn("prod/shop-app-1", shopApp, "app", "shop"), hostIn("prod/shop-db-1", shopDB, "db", "shop"), hostIn("staging/shop-db-1", "172.20.0.8", "db", "shop"),
		hostIn("prod/blog-app-1", blogApp, "app", "blog"), hostIn("staging/blog-db-1", blogDB, "db", "blog"),
	)
	wantResolved(t, z, shopApp, dns.TypeA, map[string]string{"db": shopDB})
	wantResolved(t, z, blogApp, dns.TypeA, map[string]string{"db": ""}) // Two owners of its namespace have the name.
	z.Apply(Update{Gone: []netip.Addr{addr(shopDB)}})
	wantResolved(t, z, shopApp, dns.TypeA, map[string]string{"db": ""})
}

func TestNamespaceInLaterNetwork(t *testing.T) {
	t.Parallel()
	app := hostIn("prod/app", prodApp, "", "")
	app.Networks = []string{"edge", "front"}
	db := hostIn("prod/db", "172.20.1.4", "", "")
	z := zoneOfNetworks([]Host{app, db, hostIn("staging/db", stagingDB, "", "")})
	wantResolved(t, z, prodApp, dns.TypeA, map[string]string{"db": "172.20.1.4"})
	z.Apply(Update{Gone: []netip.Addr{db.Addr}, Unattached: []Host{db}})
	wantResolved(t, z, prodApp, dns.TypeA, map[string]string{"db": "NXDOMAIN"})
}
