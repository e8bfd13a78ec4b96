package ipam

import (
	"errors"
	"slices"
	"testing"
)

// succeeded returns the state with which a successor of node 1, which has the ID 9, starts from the backup.
func succeeded(t *testing.T, backup *State, name string) *State {
	t.Helper()
	s := merged(t, backup, backup)
	if err := errors.Join(s.Succeed(nodeID(1), nodeID(9), name), s.Check()); err != nil {
		t.Fatal(err)
	}
	equal(t, "derived after a snapshot", restoredFrom(t, s).derived, s.derived)
	return s
}

func TestSucceed(t *testing.T) {
	t.Parallel()
	backup := cluster(t, 2)
	held, name := fence(t, backup, 1), registerCmd(1).Name
	lease := bind(t, backup, 1, "172.16.0.2", "a")
	ok(t, backup, AddClient{held, mustAddr("172.16.0.9"), Client{"laptop", hashOf(1)}},
		SetPlacement{Placement{Node: nodeID(1), Project: "blog", Services: "web"}},
		AddPortForward{listenPort(1, 2222, 1), "code", "git", 22, ""})

	s := succeeded(t, backup, name)
	former, _ := s.Node(nodeID(1))
	equal(t, "the former ID is removed", former.Removed, true)
	equal(t, "subnet", fence(t, s, 9), Fence{Subnet: held.Subnet, Node: nodeID(9), Epoch: held.Epoch})
	kept, _ := s.Lease(lease.Addr)
	equal(t, "the lease's node", kept.Node, nodeID(9))
	equal(t, "placements", slices.Collect(s.Placements()), []Placement{{Node: nodeID(9), Project: "blog", Services: "web"}})
	equal(t, "forwarded ports", s.portForwards(), backup.portForwards())
	_, _, hasClient := s.Client("laptop")
	equal(t, "the removed node's client is back", hasClient, false)

	// The same backup can be restored into the running cluster, and the successor's state into the backup's.
	equal(t, "holder after a snapshot restore", fence(t, merged(t, backup, s), 9), fence(t, s, 9))
	equal(t, "holder after the reverse", fence(t, merged(t, s, backup), 9), fence(t, s, 9))

	// The node that has replaced node 1 after the backup gets its name and its subnet back.
	s = succeeded(t, backup, "other")
	equal(t, "forwarded ports under another name", len(s.portForwards()), 0)
	replacement := registerCmd(3)
	replacement.Name = name
	ok(t, s, replacement, ClaimHeld{Fence{Subnet: held.Subnet, Node: nodeID(3), Epoch: Epoch{held.Epoch.Generation, held.Epoch.Counter + 1}}})
	equal(t, "the successor's subnets", len(slices.Collect(s.SubnetsOf(nodeID(9)))), 0)
}

func TestSucceedRefused(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	before := s.Hash()
	for _, tt := range []struct {
		name       string
		former, id NodeID
		nodeName   string
		want       error
	}{
		{"unknown member", nodeID(3), nodeID(9), "new", ErrNodeNotFound},
		{"another member's name", nodeID(1), nodeID(9), registerCmd(2).Name, ErrNodeExists},
		{"the same ID", nodeID(1), nodeID(1), registerCmd(1).Name, ErrNodeExists},
		{"invalid name", nodeID(1), nodeID(9), "a b", ErrInvalid},
	} {
		if err := s.Succeed(tt.former, tt.id, tt.nodeName); !errors.Is(err, tt.want) || s.Hash() != before {
			t.Errorf("%s: %v, want %v and no change", tt.name, err, tt.want)
		}
	}
}
