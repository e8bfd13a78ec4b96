package ipam

import (
	"strings"
	"testing"
)

func TestSetLeaseNames(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	f, a := fence(t, s, 1), mustAddr("172.16.0.5")
	lease := func() Lease { l, _ := s.Lease(a); return l }
	names := LeaseNames{"shop-db-1", "db", "sql,postgres", "shop", "stellar", true, "dns:53/udp,sql:5432", true, "db"}
	ok(t, s, SetNetwork{Name: DefaultNetwork, AllowFrom: AllowNone}) // raises the cluster's level
	refused(t, s, ErrLeaseNotFound, SetLeaseNames{f, a, owner("c"), LeaseNames{Primary: "db"}})
	bind(t, s, 1, a.String(), "c")
	ok(t, s, SetLeaseNames{f, a, owner("c"), names}, MarkLease{f, a, owner("c"), Attached})
	equal(t, "names", s.LeaseNames(lease()), names)

	restored, err := s.ForRestore(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "names after a restore", restored.LeaseNames(lease()), names)

	refused(t, s, ErrLeaseNotFound, SetLeaseNames{f, a, owner("other"), names})
	refused(t, s, ErrInvalid, SetLeaseNames{f, a, owner("c"), LeaseNames{Aliases: "a b"}})
	if err := checkSizes(SetLeaseNames{f, a, owner("c"), LeaseNames{Aliases: strings.Repeat("a", MaxNameList+1)}}); err == nil {
		t.Error("a list over the limit passed")
	}

	ok(t, s, ReleaseLease{f, a, owner("c")})
	bind(t, s, 1, a.String(), "next")
	equal(t, "names of the next owner", s.LeaseNames(lease()), LeaseNames{})
	ok(t, s, SetLeaseNames{f, a, owner("next"), names}, SetLeaseNames{f, a, owner("next"), LeaseNames{}})
	equal(t, "removed names", s.LeaseNames(lease()), LeaseNames{})
}

// TestLeaseNamesRecord: the record keeps the form that it had before there was IPv6, and names that
// consist of AAAA alone survive a snapshot.
func TestLeaseNamesRecord(t *testing.T) {
	t.Parallel()
	var e encoder
	e.leaseNames(leaseKey{Net: 1, Addr: 2}, LeaseNames{Primary: "a", AAAA: true})
	equal(t, "record", e.buf, []byte{1, 2, 1, 'a', 0, 0, 0, 0})

	s := cluster(t, 1)
	f, a := fence(t, s, 1), mustAddr("172.16.0.9")
	ok(t, s, BindLease{Fence: f, Addr: a, Owner: owner("c")}, SetLeaseNames{f, a, owner("c"), LeaseNames{AAAA: true}})
	l, _ := s.Lease(a)
	equal(t, "restored", restoredFrom(t, s).LeaseNames(l), LeaseNames{AAAA: true})
}

// TestNamedPortsNeedTheirLevel checks that only names with ports or a host name raise the cluster's level, and that a
// snapshot keeps each of these fields even if a lease has no other names.
func TestNamedPortsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	for _, names := range []LeaseNames{{Ports: "sql:5432"}, {HTTPProbe: true}, {Hostname: "db"}} {
		s := cluster(t, 1)
		f, a := fence(t, s, 1), mustAddr("172.16.0.2")
		ok(t, s, BindLease{Fence: f, Addr: a, Owner: owner("c")}, SetLeaseNames{f, a, owner("c"), LeaseNames{Primary: "db"}})
		if c, _ := s.Cluster(); c.Level >= NamedPortsLevel {
			t.Errorf("names without ports raise the cluster to level %d", c.Level)
		}
		ok(t, s, SetLeaseNames{f, a, owner("c"), names})
		c, _ := s.Cluster()
		equal(t, "level", c.Level, NamedPortsLevel)
		l, _ := s.Lease(a)
		equal(t, "restored", restoredFrom(t, s).LeaseNames(l), names)
		refused(t, s, ErrInvalid, SetLeaseNames{f, a, owner("c"), LeaseNames{Ports: "sql:5432\n"}})
	}
}
