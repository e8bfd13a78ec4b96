package server

import (
	"net/netip"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// leaseHost returns the zone.Host for a lease on nodeA. The host is in the network "dev" if its address is in
// 172.17.0.0/16, and in "default" otherwise.
func leaseHost(at, id string, svc ipam.Service, names ipam.LeaseNames) zone.Host {
	l := ipam.Lease{Addr: addr(at), Node: nodeA, Owner: ipam.Owner{Namespace: "default", ID: id}, Subnet: ipam.SubnetKey{Network: "default"}}
	if strings.HasPrefix(at, "172.17.") {
		l.Subnet.Network = "dev"
	}
	h, _ := zone.NewHost(l, svc, names)
	return h
}

func zoneOfHosts(hosts ...zone.Host) *zone.Zone {
	z := zone.NewZone()
	z.Apply(zone.Update{Hosts: hosts, Current: new(true), Networks: []zone.Network{
		{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/16")}, {Name: "dev", Prefix: netip.MustParsePrefix("172.17.0.0/16")},
	}})
	return z
}

const (
	nodeA ipam.NodeID = "0000000000000000000000000000000a"
	nodeB ipam.NodeID = "0000000000000000000000000000000b"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
