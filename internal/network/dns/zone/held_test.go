package zone

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

func onNode(node ipam.NodeID, h Host) Host {
	h.Node = node
	return h
}

func TestStoppedContainerKeepsItsName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const app, own, other = "172.20.0.2", "172.20.0.3", "172.20.0.4"
		db, rest := hostIn("default/db", own, "", ""), []Host{hostIn("default/app", app, "", ""), onNode(nodeB, hostIn("default/db", other, "", ""))}
		z := zoneOfNetworks(rest, []Host{db})
		want := func(when, want string) {
			t.Helper()
			if got := resolveAs(z, app, "db", dns.TypeA); got != want {
				t.Errorf("%s: db is %q, want %q", when, got, want)
			}
		}
		want("running", own)
		z.Apply(Update{Gone: []netip.Addr{db.Addr}, Unattached: []Host{db}})
		time.Sleep(time.Hour)
		want("stopped", "")
		saved := z.All()
		z = zoneOfNetworks()
		z.Apply(saved)
		want("stopped, after a restart of the DNS server", "")

		z.Replace(zoneOfNetworks(rest))
		time.Sleep(RemovalGrace - time.Second)
		want("removed while the agent was down", "")
		z.Replace(zoneOfNetworks(rest))
		want("removed, after another restart of the agent", "")
		time.Sleep(2 * time.Second)
		want("removed long ago", other)

		time.Sleep(RemovalGrace)
		z.Apply(Update{})
		if len(z.departed)+len(z.unattached.names)+len(z.unattached.hosts) > 0 {
			t.Errorf("the zone still remembers %v and %v", z.departed, z.unattached)
		}
	})
}

// TestAliasOfStoppedRemoteService stops a Docker container of a split project on another machine, which leaves no lease.
func TestAliasOfStoppedRemoteService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const app, stranger = "172.20.0.2", "172.20.0.4"
		pg := onNode(nodeB, hostIn("moby/pg", "172.20.0.3", "pg", "shop"))
		pg.Aliases = []string{"db"}
		z := zoneOfNetworks([]Host{hostIn("moby/app", app, "app", "shop"), pg})
		z.Apply(Update{Splits: project.Splits{"shop": {nodeA, nodeB}}, Placed: PlacedServices{"shop": {"pg": true}}})
		z.Apply(Update{Gone: []netip.Addr{pg.Addr}})
		time.Sleep(time.Hour)
		z.Apply(Update{Hosts: []Host{hostIn("moby/db", stranger, "", "")}})
		wantResolved(t, z, app, dns.TypeA, map[string]string{"db": ""})
		pg.Aliases = nil
		z.Apply(Update{Hosts: []Host{pg}})
		wantResolved(t, z, app, dns.TypeA, map[string]string{"db": stranger})
	})
}
