package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// placeCmd gives node n services of the project shop, which is on several nodes.
func placeCmd(n int, services string) SetPlacement {
	return SetPlacement{Placement{nodeID(n), "shop", true, services, services, services, "proxy"}}
}

func TestSetPlacement(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, placeCmd(2, "db"), placeCmd(1, "app"), placeCmd(1, "app,web"))
	unchanged(t, s, placeCmd(2, "db"))
	equal(t, "placements", slices.Collect(s.Placements()), []Placement{placeCmd(1, "app,web").Placement, placeCmd(2, "db").Placement})

	refused(t, s, ErrNodeNotFound, placeCmd(3, "db"))
	refused(t, s, ErrInvalid, placeCmd(1, "two\nlines"))
	refused(t, s, ErrInvalid, placeCmd(1, strings.Repeat("a", maxServiceList+1)))

	ok(t, s, SetPlacement{Placement{Node: nodeID(1), Project: "shop"}}, RemoveNode{Node: nodeID(2)})
	equal(t, "placements", slices.Collect(s.Placements()), []Placement(nil))
}

func TestPlacementLimit(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	place := func(node, project int) SetPlacement {
		return SetPlacement{Placement{Node: nodeID(node), Project: fmt.Sprint("p", project), Services: "db"}}
	}
	for i := range MaxPlacements {
		ok(t, s, place(1, i))
	}
	if err := s.Admit(place(1, MaxPlacements)); !errors.Is(err, ErrLimit) {
		t.Errorf("one project more: %v", err)
	}
	if err := s.Admit(place(1, 0), place(2, MaxPlacements)); err != nil {
		t.Errorf("a known project, and another node: %v", err)
	}
}

// TestSplitProjectKeepsItsNetworks: a network that only one node uses survives that node's down, with its settings.
func TestSplitProjectKeepsItsNetworks(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	grant := Grant{DefaultNetwork, "back", ProtocolTCP, 5432}
	ok(t, s, upCmd(1, "shop", front), placeCmd(1, "web"), joinProjectCmd(2, front, back), placeCmd(2, "db"),
		AllowNetwork{grant}, SetNetwork{Name: "front", AllowFrom: "203.0.113.0/24"})

	ok(t, s, downCmd(2, "front", "back"))
	_, granted := s.grants.get(grant)
	equal(t, "back, and its grant", []bool{exists(s, "back"), granted}, []bool{true, true})
	ok(t, s, joinProjectCmd(2, back), downCmd(1, "front"))
	equal(t, "sources of front", s.AllowFrom("front"), AllowFrom("203.0.113.0/24"))

	ok(t, s, downCmd(2, "back"))
	equal(t, "after the last down", []bool{exists(s, "front"), exists(s, "back")}, []bool{false, false})
}

func TestUpProjectPrefersTheFormerSubnet(t *testing.T) {
	t.Parallel()
	again := func(n int, former string) UpProject {
		c := joinProjectCmd(n, front)
		c.Former = map[string]netip.Prefix{"front": mustPrefix(former)}
		return c
	}
	s := cluster(t, 4)
	ok(t, s, again(1, "172.31.241.0/24"))
	equal(t, "a network that was removed", []string{prefixesOf(s, "front"), subnetOf(s, "front", 1)}, []string{"172.31.240.0/22", "172.31.241.0/24"})
	ok(t, s, again(2, "172.31.243.0/24"), again(3, "172.31.243.0/24"), again(4, "10.0.0.0/24"))
	equal(t, "free, taken, and foreign", []string{subnetOf(s, "front", 2), subnetOf(s, "front", 3), subnetOf(s, "front", 4)},
		[]string{"172.31.243.0/24", "172.31.240.0/24", "172.31.242.0/24"})
	unchanged(t, s, again(2, "172.31.241.0/24"))

	s = cluster(t, 1)
	ok(t, s, upCmd(1, "blog", back), again(1, subnetOfFirstProject))
	equal(t, "a prefix that another project has taken", prefixesOf(s, "front"), "172.31.248.0/22")
}

// subnetOfFirstProject is the subnet that the first network of a project gets in a new cluster.
const subnetOfFirstProject = "172.31.252.0/24"
