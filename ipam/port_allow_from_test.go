package ipam

import (
	"slices"
	"testing"
)

const (
	officeList AllowFrom = "203.0.113.0/24"
	deskList   AllowFrom = "203.0.113.7/32"
)

func restrictCmd(port uint16, list AllowFrom) AddPortForward {
	c := forwardCmd(1, port, 1)
	c.AllowFrom = list
	return c
}

// allowLists returns the allow-list of each forward, the oldest forward first.
func allowLists(s *State) (lists []AllowFrom) {
	for _, f := range s.PortForwards() {
		lists = append(lists, f.AllowFrom)
	}
	return lists
}

func TestPortAllowFrom(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, restrictCmd(2222, officeList))
	ok(t, s, forwardCmd(1, 25, 1))
	unchanged(t, s, restrictCmd(2222, officeList))
	unchanged(t, s, forwardCmd(1, 2222, 1))
	unchanged(t, s, restrictCmd(25, AllowAny))
	refused(t, s, ErrInvalid, restrictCmd(2222, "203.0.113.7"))
	otherTarget := restrictCmd(2222, AllowAny)
	otherTarget.Target = "web"
	refused(t, s, ErrInvalid, otherTarget)

	ok(t, s, restrictCmd(2222, deskList))
	equal(t, "lists, with the changed port still the oldest", allowLists(restoredFrom(t, s)), []AllowFrom{deskList, ""})
	ok(t, s, restrictCmd(2222, AllowAny), restrictCmd(25, AllowNone))
	equal(t, "lists", allowLists(s), []AllowFrom{"", AllowNone})

	ok(t, s, RemovePortForward{listenPort(1, 25, 1)}, forwardCmd(1, 25, 1))
	equal(t, "lists after the port was added anew", allowLists(s), []AllowFrom{"", ""})
	ok(t, s, restrictCmd(25, deskList), RemoveNode{Node: nodeID(1)})
	equal(t, "lists after the node's removal", allowLists(restoredFrom(t, s)), []AllowFrom(nil))
	if s.checkSetting(listenPort(1, 25, 1).allowFromKey(), "") == nil {
		t.Error("Set, which older members apply, can remove an allow-list")
	}
}

func TestPortAllowFromLevel(t *testing.T) {
	t.Parallel()
	for list, want := range map[AllowFrom]int{"": portForwardLevel, deskList: PortAllowFromLevel} {
		data, err := Envelope{Commands: []Command{restrictCmd(25, list)}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if level, _, err := EntryLevel(data); level != want || err != nil {
			t.Errorf("list %q: level %d (%v), want %d", list, level, err, want)
		}
	}
}

// A restore keeps the newest allow-list. If only a surviving node knows that the list lost clients, the port closes.
func TestPortAllowFromAfterRestore(t *testing.T) {
	t.Parallel()
	remove := RemovePortForward{listenPort(1, 25, 1)}
	for _, tt := range []struct {
		name          string
		saved         AllowFrom
		later         []Command
		beside, alone []AllowFrom
	}{
		{"unchanged", deskList, nil, []AllowFrom{deskList}, []AllowFrom{deskList}},
		{"restricted", "", []Command{restrictCmd(25, deskList)}, []AllowFrom{deskList}, nil},
		{"narrowed", officeList, []Command{restrictCmd(25, deskList)}, []AllowFrom{deskList}, nil},
		{"widened", deskList, []Command{restrictCmd(25, officeList)}, []AllowFrom{officeList}, []AllowFrom{deskList}},
		{"opened", deskList, []Command{restrictCmd(25, AllowAny)}, []AllowFrom{""}, []AllowFrom{deskList}},
		{"removed", deskList, []Command{remove}, nil, nil},
		{"added anew", deskList, []Command{remove, forwardCmd(1, 25, 1)}, []AllowFrom{""}, []AllowFrom{deskList}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			live := cluster(t, 2)
			ok(t, live, restrictCmd(25, tt.saved))
			backup := restoredFrom(t, live)
			for _, c := range tt.later {
				ok(t, live, c)
			}
			restored := func(s *State, err error) *State {
				if err != nil {
					t.Fatal(err)
				}
				for _, c := range live.Holdings(nodeID(2)).Reclaim(s) {
					ok(t, s, c)
				}
				return restoredFrom(t, s)
			}
			equal(t, "beside the live state", allowLists(restored(backup.ForRestore(live, 1))), tt.beside)
			equal(t, "exactly", allowLists(restored(backup.ForExactRestore(live, 1))), []AllowFrom{tt.saved})
			equal(t, "alone", allowLists(restored(backup.ForRestore(nil, 1))), tt.alone)
		})
	}
}

// An allow-list leaves with its port if a restore drops the port, here for a newer port that overlaps it.
func TestRestoreDropsAllowListWithPort(t *testing.T) {
	t.Parallel()
	backup := cluster(t, 2)
	live := restoredFrom(t, backup)
	ok(t, backup, restrictCmd(25, deskList))
	ok(t, live, forwardCmd(2, 80, 1))
	ok(t, live, forwardCmd(1, 24, 2))
	s, err := backup.ForRestore(live, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "lists", allowLists(s), []AllowFrom{"", ""})
	want := Difference{Kind: "port", Name: "25/tcp of node " + registerCmd(1).Name, Snapshot: "git:22 in network code, allowed from 203.0.113.7/32"}
	if got := Differences(backup, live, s); !slices.Contains(got, want) {
		t.Errorf("the differences %+v lack %+v", got, want)
	}
}
