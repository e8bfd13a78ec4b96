package ipam

import (
	"fmt"
	"slices"
	"testing"
)

func listenPort(node int, port, count uint16) ListenPort {
	return ListenPort{Node: registerCmd(node).Name, Protocol: ProtocolTCP, Port: port, Count: count}
}

func forwardCmd(node int, port, count uint16) AddPortForward {
	return AddPortForward{listenPort(node, port, count), "code", "git", 22, ""}
}

// forwardRows describes the forwards, the oldest first.
func forwardRows(s *State) (rows []string) {
	for _, f := range s.PortForwards() {
		rows = append(rows, fmt.Sprintf("%d+%d by %d", f.Port, f.Count, f.TransitPort))
	}
	return rows
}

func TestPortForwards(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, forwardCmd(1, 65534, 2))
	ok(t, s, forwardCmd(1, 2222, 3))
	unchanged(t, s, forwardCmd(1, 2222, 3))
	refused(t, s, ErrInvalid, forwardCmd(1, 2224, 1))
	refused(t, s, ErrNodeNotFound, forwardCmd(3, 2222, 1))
	ok(t, s, forwardCmd(2, 2223, 1))
	ok(t, s, forwardCmd(2, 65535, 1))
	equal(t, "forwards", forwardRows(restoredFrom(t, s)), []string{"65534+2 by 65534", "2222+3 by 2222", "2223+1 by 2225", "65535+1 by 1"})

	unchanged(t, s, RemovePortForward{listenPort(1, 2222, 1)})
	ok(t, s, RemovePortForward{listenPort(1, 2222, 3)}, RemoveNode{Node: nodeID(2)})
	equal(t, "forwards", forwardRows(s), []string{"65534+2 by 65534"})
	if key := listenPort(1, 80, 1).key(); s.checkSetting(key, "code git 80 80") == nil {
		t.Error("Set, which older members apply, can write a forward")
	}
}

// A restore must not open a port that was removed, whether the live state or only a surviving node knows of that.
func TestPortForwardsAfterRestore(t *testing.T) {
	t.Parallel()
	live := cluster(t, 2)
	ok(t, live, forwardCmd(1, 2222, 1))
	ok(t, live, forwardCmd(1, 25, 1))
	backup := restoredFrom(t, live)
	ok(t, live, RemovePortForward{listenPort(1, 2222, 1)}, forwardCmd(2, 2222, 1))
	for _, tt := range []struct {
		name    string
		restore func(*State, uint32) (*State, error)
		live    *State
		want    []string
	}{
		{"beside the live state", backup.ForRestore, live, []string{"25+1 by 25", "2222+1 by 2222"}},
		{"exactly", backup.ForExactRestore, live, []string{"25+1 by 25", "2222+1 by 2222"}},
		{"alone", backup.ForRestore, nil, []string{"25+1 by 25"}},
	} {
		s, err := tt.restore(tt.live, 1)
		if err != nil {
			t.Fatal(tt.name, err)
		}
		if tt.live == nil {
			ok(t, s, live.Holdings(nodeID(2)).Reclaim(s)...)
		}
		equal(t, tt.name, forwardRows(s), tt.want)
		if tt.live != nil {
			removed := Difference{Kind: "port", Name: "2222/tcp of node " + registerCmd(1).Name, Snapshot: "git:22 in network code"}
			if tt.name == "exactly" {
				removed.After = removed.Snapshot
			}
			if got := Differences(backup, live, s); !slices.Contains(got, removed) {
				t.Errorf("%s: the differences %+v lack %+v", tt.name, got, removed)
			}
		}
		if last := s.PortForwards()[len(tt.want)-1]; tt.live != nil && (last.Node == registerCmd(1).Name) != (tt.name == "exactly") {
			t.Errorf("%s: port 2222 is that of %s", tt.name, last.Node)
		}
	}
}
