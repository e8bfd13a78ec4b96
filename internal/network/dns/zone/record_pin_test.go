package zone

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// pinnedRecords returns plain records and overrides that are pinned to the container db in the namespace prod.
func pinnedRecords() (records []Record) {
	for name, target := range map[string]string{
		"short": "db.", "full": "db.edge.", "near": "nearest.db.edge." + Domain, "db.example.com": "db.edge." + Domain, "*.example.org": "db.",
	} {
		pin := ipam.NameOwner{Node: "alpha", Name: "db", Namespace: "prod"}
		records = append(records, Record{Name: name + "." + Domain, Target: target, Override: MayBePublic(name), Pin: pin})
	}
	return append(records, Record{Name: "chain." + Domain, Target: "full."})
}

func TestPinnedRecordLeadsOnlyToItsOwner(t *testing.T) {
	t.Parallel()
	const outsider, db = "172.20.4.2", "db.edge." + Domain
	z := twoNamespaces(hostIn("default/outsider", outsider, "", ""))
	z.Apply(Update{Records: pinnedRecords()})
	all := func(value string) map[string]string {
		return map[string]string{"short": value, "full": value, "near": value, "db.example.com": value, "www.example.org": value}
	}
	// Only a client for which the target's name means the owner gets a CNAME record.
	wantResolved(t, z, prodApp, dns.TypeA, map[string]string{
		"short": prodDB + " " + db, "full": prodDB + " " + db, "near": prodDB + " nearest." + db, "db.example.com": prodDB,
	})
	wantResolved(t, z, stagingApp, dns.TypeA, all(prodDB))
	wantResolved(t, z, stagingApp, dns.TypeA, map[string]string{"db": stagingDB, "chain": prodDB + " full.", "nearest.full": prodDB})
	wantResolved(t, z, stagingApp, dns.TypeAAAA, all(""))
	wantResolved(t, z, outsider, dns.TypeA, map[string]string{"short": "", "full": "", "db.example.com": "forwarded", "www.example.org": "forwarded"})

	z.Apply(Update{Gone: []netip.Addr{addr(prodDB)}})
	for _, client := range []string{prodApp, stagingApp} {
		wantResolved(t, z, client, dns.TypeA, all(""))
	}
	isAnsweredPin := func(e Entry) bool { return e.PinnedTo != "" && e.IsAnswered() }
	if slices.ContainsFunc(z.Entries(), isAnsweredPin) {
		t.Errorf("a record without a target is listed as answered: %+v", z.Entries())
	}

	const recreated = "172.20.0.44"
	z.Apply(Update{Hosts: []Host{hostIn("prod/db", recreated, "", "")}})
	wantResolved(t, z, stagingApp, dns.TypeA, all(recreated))
	if !slices.ContainsFunc(z.Entries(), isAnsweredPin) {
		t.Errorf("no pinned record is listed as answered: %+v", z.Entries())
	}

	void := pinnedRecords()
	for i := range void {
		void[i].PinVoid = true
	}
	z.Apply(Update{Records: void})
	wantResolved(t, z, prodApp, dns.TypeA, all(""))
}

func TestPinnedRecordHasReadyReplicas(t *testing.T) {
	t.Parallel()
	first, second := hostIn("prod/pg1", "172.20.0.6", "sql", ""), hostIn("prod/pg2", "172.20.0.7", "sql", "")
	first.Node, second.Port, second.Unready = nodeB, 5432, true
	z := twoNamespaces(first, second)
	pin := ipam.NameOwner{Node: "alpha", Name: "pg2", Service: "sql", ByLabel: true, Namespace: "prod"}
	z.Apply(Update{Records: []Record{
		{Name: "sql." + Domain, Target: "sql.edge.", Pin: pin}, {Name: "standby." + Domain, Target: "pg2.edge.", Pin: pin},
	}})
	wantResolved(t, z, stagingApp, dns.TypeA, map[string]string{"sql": "172.20.0.6", "standby": "172.20.0.7", "pg1": "NXDOMAIN"})
}
