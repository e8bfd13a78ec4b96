package zone

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// TestWhoSharesAName gives two containers on other machines the name "db", as agents of all releases publish them.
func TestWhoSharesAName(t *testing.T) {
	t.Parallel()
	type container struct {
		service string
		names   ipam.LeaseNames
	}
	label := func(names ipam.LeaseNames) ipam.LeaseNames { return Marks{ServiceByLabel: true}.AddTo(names) }
	named, aliased := container{names: ipam.LeaseNames{Primary: "db"}}, container{names: ipam.LeaseNames{Aliases: "db"}}
	both := container{names: ipam.LeaseNames{Primary: "db", Aliases: "db"}}
	labelled := container{"db", label(ipam.LeaseNames{Primary: "db"})}
	service := func(project string) container { return container{"db", ipam.LeaseNames{Project: project}} }
	relabelled := func(project string) container {
		marks := Marks{ServiceByLabel: true, ComposeService: "db"}
		return container{project + "-sql", marks.AddTo(ipam.LeaseNames{Primary: project + "-pg", Aliases: "db", Project: project})}
	}
	for name, tt := range map[string]struct {
		first, second container
		share         bool
	}{
		"two containers":                   {named, named, false},
		"two aliases":                      {aliased, aliased, true},
		"an alias and a name":              {aliased, named, false},
		"aliases that are own names too":   {both, both, true},
		"one label":                        {labelled, labelled, true},
		"a label and a name":               {labelled, named, false},
		"services of two projects":         {service("shop"), service("blog"), false},
		"projects that are not joined":     {service("shop"), service("shop"), false},
		"a service and an alias":           {service("shop"), aliased, false},
		"compose services with two labels": {relabelled("shop"), relabelled("blog"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host := func(node ipam.NodeID, at string, c container) Host {
				return onNode(node, leaseHost(at, "id", ipam.Service{Name: c.service, Ready: true}, c.names))
			}
			z := zoneOfHosts(host(nodeA, "172.16.0.2", container{}), host(nodeB, "172.16.1.2", tt.first), host(nodeC, "172.16.2.2", tt.second))
			wantAddrs(t, z, "172.16.0.2", "db.", map[bool]string{true: "172.16.1.2 172.16.2.2"}[tt.share])
		})
	}
}

// TestRecordAnswersForNameWithoutAddress sets a record for an ambiguous name, and for a name of another namespace.
func TestRecordAnswersForNameWithoutAddress(t *testing.T) {
	t.Parallel()
	const app, far, record = "172.20.0.2", "172.20.0.3", "192.0.2.7"
	z := zoneOfNetworks([]Host{
		hostIn("default/app", app, "", ""), hostIn("prod/mail", "172.20.0.6", "", ""), onNode(nodeB, hostIn("default/app", far, "", "")),
		onNode(nodeB, hostIn("default/db", "172.20.0.4", "", "")), onNode(nodeC, hostIn("default/db", "172.20.0.5", "", "")),
	})
	z.Apply(Update{Records: []Record{{Name: "db." + Domain, Addr: addr(record)}, {Name: "mail." + Domain, Addr: addr(record)}}})
	for _, name := range []string{"db.", "mail.", HostName("db", "edge"), HostName("mail", "edge")} {
		wantAddrs(t, z, app, name, record)
	}
	wantAddrs(t, z, far, "db.", "172.20.0.4")
}

// TestRecordLeavesNameToStoppedOwner gives production's database to all namespaces, while staging's own is stopped.
func TestRecordLeavesNameToStoppedOwner(t *testing.T) {
	t.Parallel()
	const other = "172.20.0.9"
	for _, at := range []string{stagingDB, "172.20.1.5"} { // The second network has no running db.
		app, own := hostIn("staging/app", stagingApp, "", ""), hostIn("staging/db", at, "", "")
		app.Networks = []string{own.Network, "edge"}
		z := zoneOfNetworks([]Host{app, hostIn("prod/db", prodDB, "", ""), hostIn("test/app", other, "", "")})
		pin := ipam.NameOwner{Node: "alpha", Name: "db", Namespace: "prod"}
		z.Apply(Update{Unattached: []Host{own}, Records: []Record{{Name: "db." + Domain, Target: "db.edge.", Pin: pin}}})
		for _, name := range []string{"db.", HostName("db", own.Network), "db." + Domain} {
			wantAddrs(t, z, stagingApp, name, "")
		}
		wantAddrs(t, z, other, "db."+Domain, prodDB)
	}
}

// TestReverseNameLeadsBack looks up the addresses of two namesakes, as a server on the machine of one of them does.
func TestReverseNameLeadsBack(t *testing.T) {
	t.Parallel()
	const server, near, far = "172.20.0.2", "172.20.0.3", "172.20.0.4"
	z := zoneOfNetworks([]Host{hostIn("default/pg", server, "", ""), hostIn("default/app", near, "", ""), onNode(nodeB, hostIn("default/app", far, "", ""))})
	wantResolved(t, z, server, dns.TypePTR, map[string]string{
		"3.0.20.172.in-addr.arpa": HostName("app", "edge"), "4.0.20.172.in-addr.arpa": HostName("172-20-0-4", "edge"),
	})
	wantAddrs(t, z, server, HostName("172-20-0-4", "edge"), far)
}

func TestMeaningAllocatesNothing(t *testing.T) {
	const app = "172.20.0.2"
	stopped := hostIn("default/db", "172.20.0.3", "", "")
	z := zoneOfNetworks([]Host{hostIn("default/app", app, "", ""), onNode(nodeB, hostIn("default/db", "172.20.0.4", "", ""))})
	z.Apply(Update{Gone: []netip.Addr{stopped.Addr}, Unattached: []Host{stopped}})
	v, full := z.viewOf(addr(app)), HostName("db", "edge")
	allocations := testing.AllocsPerRun(10, func() {
		var buffer claimBuffer
		if reason := z.meaningOf(full, &v, &buffer).Reason; reason != ReasonStopped {
			t.Errorf("the reason is %d", reason)
		}
	})
	if allocations > 0 {
		t.Errorf("%.0f allocations", allocations)
	}
}
