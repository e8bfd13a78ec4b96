package ipam

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// history is a cluster at two moments: when it was backed up, and now.
type history struct{ old, now *State }

var (
	sshGrant = Grant{"staging", DefaultNetwork, ProtocolTCP, 22}
	sqlGrant = Grant{"staging", DefaultNetwork, ProtocolTCP, 5432}
)

func lateCmd() CreateNetwork {
	return CreateNetwork{Name: "late", Prefix: mustPrefix("172.30.0.0/24"), SubnetBits: 27, Namespaces: "default", AllowFrom: AllowPrivate}
}

func followerCmd(n int) RegisterNode {
	c := registerCmd(n)
	c.Role = RoleNode
	return c
}

// run gives a container of node n an address, a service and names.
func run(t *testing.T, s *State, n int, network, id string) {
	t.Helper()
	sub, _ := s.SubnetIn(network, nodeID(n))
	f, addr := sub.Fence(), uintToAddr(addrToUint(sub.Prefix.Addr())+2)
	ok(t, s, BindLease{Fence: f, Addr: addr, Owner: owner(id), Hostname: id}, SetService{f, addr, owner(id), Service{Name: id}},
		SetLeaseNames{f, addr, owner(id), LeaseNames{Aliases: id}})
}

// newHistory has the server b (1) and the nodes c (2), d (3), h (7), which is removed after the
// backup, and e (4), which joins after it. Every table has changed since.
func newHistory(t *testing.T) history {
	t.Helper()
	s := cluster(t, 1)
	for _, n := range []int{2, 3, 7} {
		ok(t, s, followerCmd(n), ClaimSubnet{nodeID(n), DefaultNetwork})
	}
	ok(t, s, CreateNetwork{Name: "staging", Prefix: mustPrefix("172.31.0.0/24"), SubnetBits: 27, Namespaces: "default", AllowFrom: AllowPrivate},
		AllowNetwork{sshGrant}, Set{SettingName + "db", "192.0.2.7"}, tokenCmd(5), factsCmd(2), placeCmd(2, "db"),
		ReserveAddress{Network: DefaultNetwork, Prefix: mustPrefix("172.17.0.0/16"), Reason: "docker"},
		AddClient{fence(t, s, 1), mustAddr("172.16.0.9"), Client{"lost", hashOf(20)}},
		AddClient{fence(t, s, 2), mustAddr("172.16.4.9"), Client{"laptop", hashOf(21)}})
	run(t, s, 2, "staging", "web")
	for seq := range uint64(maxRequests + 1) {
		apply(t, s, Envelope{RequestID{nodeID(2), seq + 1}, []Command{Tick{time.Millisecond}}})
	}
	old := restoredFrom(t, s)
	e := joinCmd(4)
	e.Role = RoleNode
	ok(t, s, DenyNetwork{sshGrant}, AllowNetwork{sqlGrant}, Set{SettingName + "db", "192.0.2.8"}, RevokeToken{tokenID(5)},
		SetNetwork{Name: "staging", Internal: new(true), AllowFrom: AllowNone}, RemoveNode{Node: nodeID(7), Force: true},
		ReserveAddress{Network: DefaultNetwork, Prefix: mustPrefix("172.18.0.0/16"), Reason: "vpn"},
		RemoveClient{nodeID(1), "lost"}, ReleaseLease{fence(t, s, 1), mustAddr("172.16.0.9"), ClientOwner("lost")},
		AddClient{fence(t, s, 1), mustAddr("172.16.0.10"), Client{"phone", hashOf(22)}},
		tokenCmd(4), e, factsCmd(4), placeCmd(4, "app"), lateCmd())
	run(t, s, 4, "late", "job")
	return history{old, s}
}

// reclaim does what the nodes do with a recovered state: they register and propose their holdings,
// and then their holders and announcers bring the leases and names of their subnets up to date.
func reclaim(t *testing.T, s, former *State, nodes ...int) *State {
	t.Helper()
	for _, n := range nodes {
		h := former.Holdings(nodeID(n))
		ok(t, s, followerCmd(n))
		ok(t, s, h.Reclaim(s)...)
		equal(t, "left to reclaim", h.Reclaim(s), []Command(nil))
		if f, said := former.Facts(nodeID(n)); said {
			ok(t, s, SetFacts{f})
		}
		for _, p := range former.placementsOf(nodeID(n)) {
			ok(t, s, SetPlacement{p})
		}
		for sub := range former.SubnetsOf(nodeID(n)) {
			for l := range former.Leases(sub.SubnetKey) {
				if l.Owner.Kind == OwnerContainer {
					f := sub.Fence()
					ok(t, s, BindLease{Fence: f, Addr: l.Addr, Owner: l.Owner, Hostname: l.Hostname},
						SetService{f, l.Addr, l.Owner, former.Service(l)}, SetLeaseNames{f, l.Addr, l.Owner, former.LeaseNames(l)})
				}
			}
		}
	}
	ok(t, s, EndReclaim{})
	return s
}

func rowsOf[K, V any](table *tree[K, V], row func(K, V) string) (rows []string) {
	for k, v := range table.all() {
		if r := row(k, v); r != "" {
			rows = append(rows, r)
		}
	}
	return rows
}

// tableRows describes each table by what a user would miss, without log indexes.
func tableRows(s *State) map[string][]string {
	node := func(id NodeID) string {
		n, _ := s.Node(id)
		return strings.TrimPrefix(n.Name, "node")
	}
	objects := func(kinds ...objectKind) func(object, Revision) string {
		return func(o object, _ Revision) string {
			switch key, _ := o.clientKey(); {
			case !slices.Contains(kinds, o.Kind):
				return ""
			case o.Kind == kindClient:
				return fmt.Sprint("key ", key[0])
			case o.Kind == kindReclaimed:
				return "reclaimed " + o.ID
			}
			return o.ID
		}
	}
	remembered := rowsOf(&s.requests, func(id RequestID, _ requestRecord) string { return node(id.Node) })
	return map[string][]string{
		"networks": rowsOf(&s.networks, func(name string, n Network) string { return fmt.Sprint(name, " ", n.Prefix) }),
		"nodes": rowsOf(&s.nodes, func(id NodeID, n Node) string {
			state := map[bool]string{true: " removed"}[n.Removed] + map[bool]string{true: " draining"}[n.Draining]
			return node(id) + state + map[bool]string{true: " routed"}[n.Mode == ModeRouted]
		}),
		"subnets": rowsOf(&s.subnets, func(k SubnetKey, sub Subnet) string {
			return map[SubnetState]string{Held: fmt.Sprint(node(sub.Node), " ", k.Prefix), Quarantined: fmt.Sprint("quarantined ", k.Prefix)}[sub.State]
		}),
		"reservations": rowsOf(&s.reservations, func(_ reservationKey, r Reservation) string {
			return map[bool]string{true: r.Reason}[r.Kind == ReservedOperator]
		}),
		"leases": rowsOf(&s.leases, func(k leaseKey, r leaseRecord) string {
			return map[bool]string{true: fmt.Sprint(r.owner().ID, " ", uintToAddr(k.Addr))}[r.State.active()]
		}),
		"forgotten": rowsOf(&s.forgotten, func(id NodeID, _ uint64) string { return node(id) }),
		"requests":  slices.Compact(remembered),
		"tokens": rowsOf(&s.tokens, func(id string, k Token) string {
			return id[:1] + map[bool]string{true: " void", false: " valid"}[k.Used() || k.Revoked]
		}),
		"facts":          rowsOf(&s.facts, func(id NodeID, _ Facts) string { return node(id) }),
		"settings":       rowsOf(&s.settings, func(k, v string) string { return k + "=" + v }),
		"services":       rowsOf(&s.services, func(_ leaseKey, v Service) string { return v.Name }),
		"clients":        rowsOf(&s.clients, func(name string, _ Client) string { return name }),
		"access":         rowsOf(&s.access, func(name string, a Access) string { return name + map[bool]string{true: " internal"}[a.Internal] }),
		"grants":         rowsOf(&s.grants, func(g Grant, _ struct{}) string { return fmt.Sprint(g.Port) }),
		"allowFrom":      rowsOf(&s.allowFrom, func(name string, a AllowFrom) string { return name + " " + string(a) }),
		"leaseNames":     rowsOf(&s.leaseNames, func(_ leaseKey, n LeaseNames) string { return n.Aliases }),
		"placements":     rowsOf(&s.placements, func(k placementKey, p Placement) string { return node(k.Node) + " " + p.Services }),
		"revisions":      rowsOf(&s.revisions, objects(kindClient, kindReclaimed)),
		"tombstones":     rowsOf(&s.tombstones, objects(kindGrant, kindSetting, kindNetwork)),
		"removedClients": rowsOf(&s.removedClients, objects(kindClient)),
	}
}

// outcome lists, by table, the rows that a procedure takes (-) from the present state and adds (+)
// to it. A table that is not listed stays as it is.
type outcome map[string]string

// procedure is one way to follow some sections of docs/cluster.md and docs/installation.md.
type procedure struct {
	name     string
	sections []string
	do       func(*testing.T, history) *State
	want     outcome
}

// applying returns a procedure that consists of commands.
func applying(commands ...Command) func(*testing.T, history) *State {
	return func(t *testing.T, h history) *State {
		ok(t, h.now, commands...)
		return h.now
	}
}

// rejoinCmd has node 9 join under the name of node c.
func rejoinCmd(replace, resume bool) JoinNode {
	c := joinCmd(9)
	c.Name, c.Resume = "nodec", resume
	if replace {
		c.Replace = c.Name
	}
	return c
}

func recovered(t *testing.T, h history) *State {
	return reclaim(t, merged(t, h.old, New()), h.now, 2, 3, 4)
}

func procedures() []procedure {
	return []procedure{{
		name: "no command", do: applying(),
		sections: []string{
			"Start a new cluster", "Upgrade", "Requirements", "Install", "What the installation changes", "Switch Stellar off",
			"Beside another VPN", "Other hosts", "Uninstall",
		},
	}, {
		name: "save and load", sections: []string{"Back up"},
		do: func(t *testing.T, h history) *State { return restoredFrom(t, h.now) },
	}, {
		name: "restore", sections: []string{"Raft commands"},
		do:   func(t *testing.T, h history) *State { return reclaim(t, merged(t, h.old, h.now), h.now, 2, 3, 4) },
		want: outcome{"requests": "-c", "leases": "+lost 172.16.0.9"}, // its node releases the address
	}, {
		name: "exact restore", sections: []string{"When something is lost"},
		do: func(t *testing.T, h history) *State {
			return reclaim(t, mergedExactly(t, h.old, h.now), h.now, 2, 3, 4)
		},
		want: outcome{
			"requests": "-c", "leases": "+lost 172.16.0.9", "grants": "-5432 +22", "settings": "-name/db=192.0.2.8 +name/db=192.0.2.7",
			"access": "-staging internal +staging", "allowFrom": "-staging none +staging private",
			"tombstones": "-staging default 6 22 +staging default 6 5432",
		},
	}, {
		name: "recover a survivor", sections: []string{"Recover a surviving control node"},
		do: func(t *testing.T, h history) *State { return reclaim(t, merged(t, h.now, New()), h.now, 2, 3, 4) },
	}, {
		name: "recover an old copy", do: recovered,
		sections: []string{"Replace a lost server", "Going back", "When something is lost"},
		want: outcome{
			"access": "-staging internal +staging", "allowFrom": "-late private -staging none +late none +staging private",
			"grants": "-5432", "settings": "-name/db=192.0.2.8 +name/db=192.0.2.7", "reservations": "-vpn", "tokens": "-4 void",
			"clients": "-phone", "leases": "-phone 172.16.0.10 +lost 172.16.0.9", "revisions": "-key 22 +reclaimed late",
		},
	}, {
		name: "recover an old copy, then restore a snapshot", sections: []string{"Replace a lost server", "Raft commands"},
		do: func(t *testing.T, h history) *State {
			return reclaim(t, merged(t, h.now, recovered(t, h)), h.now, 2, 3, 4)
		},
		want: outcome{"requests": "-c"},
	}, {
		name: "join again", sections: []string{"When something is lost"}, do: applying(tokenCmd(9), rejoinCmd(true, true)),
		want: outcome{"nodes": "+c removed", "tokens": "+9 void", "requests": "-c", "forgotten": "-c", "placements": "-c db"}, // the node publishes its own record again
	}, {
		name: "replace", sections: []string{"Remove or replace a machine", "Going back"}, do: applying(tokenCmd(9), rejoinCmd(true, false)),
		want: outcome{
			"nodes": "+c removed", "tokens": "+9 void", "requests": "-c", "forgotten": "-c", "facts": "-c", "clients": "-laptop", "revisions": "-key 21",
			"leases": "-laptop 172.16.4.9 -web 172.31.0.34", "services": "-web", "leaseNames": "-web", "placements": "-c db", // the admitter records them for the new node in the same entry
		},
	}, {
		name: "add", sections: []string{"Add a machine", "With a token", "cloud-init and Ansible"}, do: applying(tokenCmd(9), joinCmd(9)),
		want: outcome{"nodes": "+j", "tokens": "+9 void", "subnets": "+j 172.16.20.0/22 +j 172.30.0.128/27 +j 172.31.0.160/27"},
	}, {
		name: "drain", sections: []string{"Remove or replace a machine"}, do: applying(DrainNode{nodeID(2), true}), want: outcome{"nodes": "-c +c draining"},
	}, {
		name: "remove", sections: []string{"Remove or replace a machine", "Change an address or a name", "Move to a new server"}, do: applying(RemoveNode{Node: nodeID(3)}),
		want: outcome{"nodes": "-d +d removed", "subnets": "-d 172.16.8.0/22 -d 172.30.0.64/27 -d 172.31.0.64/27"},
	}, {
		name: "remove by force", sections: []string{"Remove or replace a machine"},
		do: applying(RemoveNode{Node: nodeID(2), Force: true, Dead: true}),
		want: outcome{
			"nodes": "-c +c removed", "subnets": "-c 172.16.4.0/22 -c 172.30.0.32/27 -c 172.31.0.32/27", "requests": "-c", "forgotten": "-c", "facts": "-c",
			"clients": "-laptop", "revisions": "-key 21", "leases": "-laptop 172.16.4.9 -web 172.31.0.34", "services": "-web", "leaseNames": "-web", "placements": "-c db",
		},
	}, {
		name: "move or promote", sections: []string{"Change an address or a name", "Roles"},
		do: applying(RegisterNode{Node: nodeID(2), Name: "nodec", MachineID: "machinec", Address: "192.0.2.99:9640", Mode: ModeBridge, Role: RoleServer}),
	}, {
		name: "demote", sections: []string{"Raft commands"}, do: applying(SetVoters{Target: 5}), want: outcome{"settings": "+voters=5"},
	}, {
		name: "change the mode", do: applying(UpdateNode{Node: nodeID(3), Mode: ModeRouted}),
		want: outcome{"nodes": "-d +d routed"},
	}, {
		name: "restrict", do: applying(SetNetwork{Name: DefaultNetwork, AllowFrom: AllowPrivate}),
		want: outcome{"allowFrom": "+default private"},
	}}
}

// TestProcedures crosses every procedure of the manual with every replicated table.
func TestProcedures(t *testing.T) {
	t.Parallel()
	base := newHistory(t)
	before := tableRows(base.now)
	for f := range reflect.TypeFor[tables]().Fields() {
		if f.Name != "index" && f.Name != "cluster" && len(before[f.Name]) == 0 {
			t.Errorf("table %s has no row: add it to tableRows and newHistory", f.Name)
		}
	}
	for _, p := range procedures() {
		h := history{restoredFrom(t, base.old), restoredFrom(t, base.now)}
		t.Run(p.name, func(t *testing.T) {
			got := outcome{}
			for table, after := range tableRows(p.do(t, h)) {
				if diff := slices.Concat(only("-", before[table], after), only("+", after, before[table])); len(diff) > 0 {
					got[table] = strings.Join(diff, " ")
				}
			}
			if len(got)+len(p.want) > 0 {
				equal(t, "tables", got, p.want)
			}
		})
	}
}

// only returns the rows that others lacks, sorted and with a sign before each.
func only(sign string, rows, others []string) (out []string) {
	for _, r := range slices.Sorted(slices.Values(rows)) {
		if !slices.Contains(others, r) {
			out = append(out, sign+r)
		}
	}
	return out
}

func TestEveryProcedureHasARow(t *testing.T) {
	t.Parallel()
	var documented, tested []string
	for _, page := range []string{"../docs/cluster.md", "../docs/installation.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, heading := range regexp.MustCompile(`(?m)^###? (.+)$`).FindAllSubmatch(text, -1) {
			documented = append(documented, string(heading[1]))
		}
	}
	for _, p := range procedures() {
		tested = append(tested, p.sections...)
	}
	equal(t, "sections of the manual in procedures()", slices.Compact(slices.Sorted(slices.Values(tested))), slices.Compact(slices.Sorted(slices.Values(documented))))
}
