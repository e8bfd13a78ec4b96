package ipam

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// force applies a command as the log of an earlier version would: without Admit.
func force(t *testing.T, s *State, c Command) {
	t.Helper()
	s.index, s.cluster.Level = s.index+1, Level
	if r := c.apply(&tx{State: s}); r.Err != nil {
		t.Fatalf("%+v: %v", c, r.Err)
	}
}

func nthNetwork(i int) CreateNetwork {
	return CreateNetwork{Name: fmt.Sprint("n", i), Prefix: netip.PrefixFrom(uintToAddr(10<<24+uint32(i)<<8), 24), SubnetBits: 29, Namespaces: "default"}
}

func nthNode(i int) RegisterNode {
	return RegisterNode{Node: NodeID(fmt.Sprintf("f%031x", i)), Name: fmt.Sprint("m", i), Mode: ModeBridge, Role: RoleNode}
}

func nthToken(i int) CreateToken {
	c := tokenCmd(1)
	c.ID = fmt.Sprintf("f%015x", i)
	return c
}

// TestLimits fills each table to its limit. The last row is admitted and the next one is not. A
// state that is over the limit survives a snapshot and a restore, and has room again once it
// has shrunk.
func TestLimits(t *testing.T) {
	t.Parallel()
	grant := func(i int) Grant { return Grant{"n0", DefaultNetwork, ProtocolTCP, uint16(i + 1)} }
	block := func(i int) netip.Prefix { return addrPrefix(uintToAddr(addrToUint(mustAddr("10.0.0.0")) + uint32(i))) }
	record := func(i int) string { return fmt.Sprint(SettingName, "r", i) }
	var sources []string
	for i := range 50 {
		sources = append(sources, fmt.Sprintf("192.0.2.%d/32", 2*i))
	}
	for _, c := range []struct {
		limit       *limit
		rows        int // that fit, if not limit.max
		prepare     Command
		add, remove func(i int) Command
	}{
		{limit: networkLimit, add: func(i int) Command { return nthNetwork(i) }, remove: func(i int) Command { return RemoveNetwork{Name: nthNetwork(i).Name} }},
		{limit: grantLimit, prepare: nthNetwork(0), add: func(i int) Command { return AllowNetwork{grant(i)} }, remove: func(i int) Command { return DenyNetwork{grant(i)} }},
		{limit: sourceLimit, rows: MaxSourcePrefixes / 50, add: func(i int) Command {
			c := nthNetwork(i)
			c.AllowFrom = AllowFrom(strings.Join(sources, ","))
			return c
		}, remove: func(i int) Command { return SetNetwork{Name: nthNetwork(i).Name, AllowFrom: AllowNone} }},
		{limit: recordLimit, add: func(i int) Command { return Set{record(i), "192.0.2.1"} }, remove: func(i int) Command { return Set{Key: record(i)} }},
		{
			limit: valueLimit, rows: MaxRecordValues / 50,
			add: func(i int) Command { return Set{record(i), strings.Repeat("192.0.2.1 ", 50)} }, remove: func(i int) Command { return Set{Key: record(i)} },
		},
		{limit: clientLimit, add: func(i int) Command {
			c := AddClient{Fence{SubnetKey{DefaultNetwork, mustPrefix("172.16.0.0/22")}, nodeID(1), Epoch{1, 1}}, uintToAddr(addrToUint(mustAddr("172.16.0.2")) + uint32(i)), Client{Name: fmt.Sprint("c", i)}}
			binary.BigEndian.PutUint32(c.Key[:], uint32(i+1))
			return c
		}, remove: func(i int) Command { return RemoveClient{nodeID(1), fmt.Sprint("c", i)} }},
		{limit: nodeLimit, rows: MaxNodes - 1, add: func(i int) Command { return nthNode(i) }, remove: func(i int) Command { return RemoveNode{Node: nthNode(i).Node} }},
		{
			limit: reservationLimit, prepare: CreateNetwork{Name: "big", Prefix: mustPrefix("10.0.0.0/8"), SubnetBits: 29, Namespaces: "*"},
			add:    func(i int) Command { return ReserveAddress{Network: "big", Prefix: block(i + 8)} },
			remove: func(i int) Command { return UnreserveAddress{Network: "big", Prefix: block(i + 8)} },
		},
		{limit: tokenLimit, add: func(i int) Command { return unpruned{nthToken(i)} }},
	} {
		t.Run(c.limit.what, func(t *testing.T) {
			t.Parallel()
			s, rows := cluster(t, 1), c.rows
			if rows == 0 {
				rows = c.limit.max
			}
			if c.prepare != nil {
				force(t, s, c.prepare)
			}
			for i := range rows - 1 {
				force(t, s, c.add(i))
			}
			last, next := c.add(rows-1), c.add(rows)
			if err := errors.Join(Envelope{Commands: []Command{last}}.Validate(), s.Admit(last)); err != nil {
				t.Fatalf("the last row: %v", err)
			}
			wantLimit(t, c.limit, s.Admit(last, next))
			force(t, s, last)
			wantLimit(t, c.limit, s.Admit(next))

			force(t, s, next)
			loaded, err := Restore(bytes.NewReader(written(t, s)))
			if err != nil {
				t.Fatal(err)
			}
			if got, want := c.limit.count(merged(t, loaded, s)), c.limit.count(s); got != want || got <= c.limit.max {
				t.Fatalf("%d of %d rows after a restore", got, want)
			}
			if err := s.Admit(next); err != nil {
				t.Errorf("an existing row, over the limit: %v", err)
			}
			if c.remove == nil {
				return
			}
			for i := range 2 {
				if err := s.Admit(c.remove(i)); err != nil {
					t.Fatalf("removal: %v", err)
				}
				force(t, s, c.remove(i))
			}
			if err := s.Admit(c.add(rows + 1)); err != nil {
				t.Errorf("after shrinking: %v", err)
			}
		})
	}
}

// unpruned stores a token without looking through all others for expired ones.
type unpruned struct{ CreateToken }

func (c unpruned) apply(t *tx) Result {
	t.putToken(Token{ID: c.ID, SecretHash: c.SecretHash, Role: c.Role, Expires: c.Expires, Created: t.index})
	return Result{}
}

func wantLimit(t *testing.T, l *limit, err error) {
	t.Helper()
	if !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), "too many "+l.what) || !strings.Contains(err.Error(), fmt.Sprintf("(maximum %d)", l.max)) {
		t.Errorf("past the limit of %s: %v", l.what, err)
	}
}

func TestExpiredTokensMakeRoom(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	for i := range MaxTokens {
		force(t, s, unpruned{nthToken(i)})
	}
	later := nthToken(MaxTokens)
	later.Now, later.Expires = later.Expires+tokenKept, later.Expires+2*tokenKept
	if err := s.Admit(later); err != nil {
		t.Error(err)
	}
}

// TestJoinLimits: a full cluster refuses new nodes and routers, but not a member that joins
// again or a node that replaces one.
func TestJoinLimits(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	force(t, s, tokenCmd(2))
	for i := range MaxNodes - 1 {
		force(t, s, nthNode(i))
	}
	join, again, replace := joinCmd(2), joinCmd(2), joinCmd(2)
	again.RegisterNode, replace.Replace = registerCmd(1), registerCmd(1).Name
	wantLimit(t, nodeLimit, s.Admit(join))
	wantLimit(t, nodeLimit, s.Admit(JoinRouter{RegisterNode: registerCmd(2)}))
	if err := errors.Join(s.Admit(again), s.Admit(replace)); err != nil {
		t.Error(err)
	}
	for i := MaxNodes; i < MaxNodeIncarnations; i++ {
		s.nodes.set(nthNode(i).Node, Node{Removed: true})
	}
	wantLimit(t, incarnationLimit, s.Admit(replace))
}

func TestSubnetLimit(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	force(t, s, nthNetwork(0))
	force(t, s, tokenCmd(3))
	force(t, s, nthNode(0))
	for i := 0; len(s.usage) < MaxSubnets-2; i++ {
		s.usage[SubnetKey{Prefix: addrPrefix(uintToAddr(uint32(i)))}] = Usage{}
	}
	if err := errors.Join(s.Admit(nthNetwork(1)), s.Admit(joinCmd(3))); err != nil {
		t.Error(err)
	}
	force(t, s, nthNetwork(1))
	for _, c := range []Command{nthNetwork(2), joinCmd(3), ClaimSubnet{nthNode(0).Node, "n0"}} {
		wantLimit(t, subnetLimit, s.Admit(c))
	}
	if err := s.Admit(ClaimSubnet{nthNode(0).Node, DefaultNetwork}, ClaimSubnet{nodeID(1), "n0"}, ClaimHeld{fence(t, s, 1)}); err != nil {
		t.Error(err)
	}
}

// TestNetworksFitDefaultRange: four nodes can create every network without naming a subnet.
func TestNetworksFitDefaultRange(t *testing.T) {
	t.Parallel()
	s := cluster(t, 4)
	for i := range MaxNetworks {
		p, err := s.FreePrefix(26, nil)
		if err != nil {
			t.Fatalf("network %d: %v", i, err)
		}
		force(t, s, CreateNetwork{Name: fmt.Sprint("n", i), Prefix: p, SubnetBits: 26, Namespaces: "default"})
	}
}

func TestReservedNetworkNames(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	for i, name := range []string{"node", "true", "false", "none", "host"} {
		c := nthNetwork(i)
		c.Name = name
		for _, err := range []error{s.Admit(c), CheckNewNetworkName(strings.ToUpper(name))} {
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "reserved") {
				t.Errorf("%s: %v", name, err)
			}
		}
		ok(t, s, c) // the entry of an earlier version
		keep := Envelope{Commands: []Command{c, SetNetwork{Name: name, Namespaces: "*"}, AllowNetwork{Grant{From: name, To: DefaultNetwork}}, RemoveNetwork{Name: name}}}
		if err := errors.Join(keep.Validate(), s.Admit(keep.Commands...)); err != nil {
			t.Errorf("the existing network %s: %v", name, err)
		}
	}
}

// TestValidateBoundsEveryText: no text of any command may have 100 kB, and the error is short.
func TestValidateBoundsEveryText(t *testing.T) {
	t.Parallel()
	if err := (Envelope{Commands: everyCommand()}).Validate(); err != nil {
		t.Fatal(err)
	}
	for _, c := range everyCommand() {
		v := reflect.New(reflect.TypeOf(c)).Elem()
		v.Set(reflect.ValueOf(c))
		eachText(v, v.Type().Name(), func(name string, text reflect.Value) {
			was := text.String()
			defer text.SetString(was)
			text.SetString(strings.Repeat("a", 100_000))
			err := Envelope{Commands: []Command{v.Interface().(Command)}}.Validate()
			if !errors.Is(err, ErrInvalid) || len(err.Error()) > 200 {
				t.Errorf("%s: %.200v", name, err)
			}
		})
	}
}

func eachText(v reflect.Value, name string, fn func(string, reflect.Value)) {
	switch v.Kind() {
	case reflect.String:
		fn(name, v)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				eachText(v.Field(i), name+"."+f.Name, fn)
			}
		}
	}
}

func TestLimitsAreDocumented(t *testing.T) {
	t.Parallel()
	want := map[string]int{
		"allow-from prefixes of one network": MaxAllowFrom,
		"prefixes of one network":            MaxPrefixes, "project networks of one node": MaxProjectNetworks,
		"host ranges of a joining node": MaxHostRanges, "remembered requests per node": maxRequests,
		"bytes in a network name": maxNetworkName, "bytes in a network's list of namespaces": maxNamespaces,
		"bytes in a containerd namespace": maxNamespace, "bytes in a container id": maxOwnerID, "bytes in an interface name": maxInterface,
		"bytes in a node or client name": maxName, "bytes in a host, service or record name": maxHostname,
		"bytes in the aliases of a container": MaxNameList,
		"bytes in the value of a record":      maxNameValue, "bytes in a reason, project name, node address, machine id or version": maxText,
		"tombstones of clients": MaxTombstones, "tombstones of networks, grants, records and settings": MaxTombstones,
		"compose projects that one node remembers": MaxPlacements, "bytes in the names of a project's services on one node": maxServiceList,
		"commands in a Raft entry": MaxCommands, "bytes in a Raft entry": maxEntry,
	}
	for _, l := range []*limit{networkLimit, grantLimit, sourceLimit, recordLimit, valueLimit, clientLimit, nodeLimit, incarnationLimit, subnetLimit, reservationLimit, tokenLimit, portForwardLimit, exitLimit} {
		want[l.what] = l.max
	}
	page, err := os.ReadFile("../docs/internals/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(page), "\n## ")
	got := map[string]int{}
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+) \| ([0-9,]+) \|`).FindAllStringSubmatch(table, -1) {
		if got[row[1]], err = strconv.Atoi(strings.ReplaceAll(row[2], ",", "")); err != nil {
			t.Fatal(err)
		}
	}
	equal(t, "docs/internals/limits.md", got, want)
}
