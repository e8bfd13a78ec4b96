package zone

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestConflicts(t *testing.T) {
	t.Parallel()
	db, elsewhere := []string{"db"}, addr("192.0.2.7")
	for name, tt := range map[string]struct {
		hosts   []Host
		records []Record
		want    string
	}{
		"one name":                    {hosts: []Host{{Name: "db"}, {Name: "db"}}, want: "db.default: c0 on a, c1 on a"},
		"one id on two nodes":         {hosts: []Host{{Name: "db", Owner: "db"}, {Name: "db", Owner: "db", Node: nodeB}}, want: "db.default: db on a, db on b"},
		"two addresses of one":        {hosts: []Host{{Name: "db", Owner: "db"}, {Name: "db", Owner: "db"}}},
		"two networks":                {hosts: []Host{{Name: "db"}, {Name: "db", Network: "staging"}}},
		"two namespaces":              {hosts: []Host{{Name: "db", Owner: "prod/db"}, {Name: "db", Owner: "staging/db"}}},
		"two engines":                 {hosts: []Host{{Name: "db", Owner: "default/db"}, {Name: "db", Owner: "moby/1f"}}, want: "db.default: default/db on a, moby/1f on a"},
		"a container in two networks": {hosts: []Host{{Name: "db", Owner: "db"}, {Name: "db", Owner: "db", Network: "staging"}}},
		"a name and an alias":         {hosts: []Host{{Name: "x", Secondary: db}, {Name: "y", Aliases: db}}, want: "db.default: c0 on a, c1 on a"},
		"a name and a service":        {hosts: []Host{{Name: "db"}, {Name: "y", Services: db, Project: "shop"}}, want: "db.default: c0 on a, c1 on a"},
		"replicas":                    {hosts: []Host{{Name: "db", Services: db}, {Name: "y", Services: db}}},
		"an alias of replicas":        {hosts: []Host{{Name: "x", Services: []string{"pg"}, Aliases: db}, {Name: "y", Services: []string{"pg"}, Aliases: db}}},
		"a service of projects":       {hosts: []Host{{Name: "x", Services: db, Project: "shop"}, {Name: "y", Services: db, Project: "blog"}}},
		"an alias in each project": {hosts: []Host{
			{Name: "x", Services: []string{"pg"}, Aliases: db, Project: "shop"}, {Name: "y", Services: db, Project: "blog"},
		}},
		"two services of a project": {hosts: []Host{
			{Name: "x", Services: []string{"pg"}, Aliases: db, Project: "shop"}, {Name: "y", Services: db, Project: "shop"},
		}, want: "db.default: c0 on a, c1 on a"},

		"a record":               {[]Host{{Name: "db", Network: "staging"}}, []Record{{Name: "db", Addr: elsewhere}}, "db.staging shadows db: c0 on a"},
		"a record, by a service": {[]Host{{Name: "x", Services: db}}, []Record{{Name: "db", Target: "example.com."}}, "db.default shadows db: c0 on a"},
		"a record of a network":  {[]Host{{Name: "db"}}, []Record{{Name: "db.default", Addr: elsewhere}}, "db.default shadows db.default: c0 on a"},
		"a name below a record":  {[]Host{{Name: "x.db"}}, []Record{{Name: "db", Addr: elsewhere}}, "x.db.default shadows db: c0 on a"},
		"another network's":      {[]Host{{Name: "db"}}, []Record{{Name: "db.staging", Addr: elsewhere}}, ""},
		"a record to itself":     {[]Host{{Name: "db"}}, []Record{{Name: "db", Target: "db.default."}}, ""},
	} {
		in := Inventory{nodes: map[ipam.NodeID]string{"": "a", nodeB: "b"}}
		for i, h := range tt.hosts {
			h.Addr = netip.AddrFrom4([4]byte{172, 16, 0, byte(2 + i)})
			if h.Owner == "" {
				h.Owner = fmt.Sprint("c", i)
			}
			if h.Network == "" {
				h.Network = "default"
			}
			in.hosts = append(in.hosts, h)
		}
		for _, r := range tt.records {
			r.Name += "." + Domain
			in.records = append(in.records, r)
		}
		var got []string
		for _, c := range in.Conflicts() {
			text := strings.TrimSuffix(c.Name, ".stellar.internal")
			if c.Record != "" {
				text += " shadows " + c.Record
			}
			got = append(got, text+": "+strings.Join(c.Containers, ", "))
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
