package ipam

import "testing"

// blogOn returns the service web of the project blog on the test node with the given number.
func blogOn(node int) NameOwner {
	return NameOwner{Node: listenPort(node, 1, 1).Node, Project: "blog", Service: "web", Namespace: DefaultNamespace}
}

// updateCmd returns the command with which node 1 updates the pin of its port 25 in s.
func updateCmd(s *State, to NameOwner) UpdatePortPin {
	port := listenPort(1, 25, 1)
	return UpdatePortPin{Node: nodeID(1), Port: port, Added: s.PortRevision(port), From: s.portPin(port).Pin, To: to}
}

func portPinOf(t *testing.T, s *State) PortPin {
	t.Helper()
	return restoredFrom(t, s).PortForwards()[0].PortPin
}

func TestPinFollowsOnlyItsTarget(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: blogOn(2)})
	toReplica := updateCmd(s, blogOn(3))
	toReplica.Masquerade = true
	ok(t, s, toReplica)
	equal(t, "the pin after a move, for which a listener cannot allow masquerading", portPinOf(t, s), PortPin{Pin: blogOn(3)})

	byOtherNode := updateCmd(s, blogOn(2))
	byOtherNode.Node = nodeID(2)
	refused(t, s, ErrInvalid, byOtherNode)
	otherProject, otherService := blogOn(3), blogOn(3)
	otherProject.Project, otherService.Service = "private", "db"
	for _, unrelated := range []NameOwner{otherProject, otherService, {Node: "home", Name: "web", Namespace: DefaultNamespace}, homeProxy} {
		refused(t, s, ErrInvalid, updateCmd(s, unrelated))
	}
	unchanged(t, s, pinCmd(s, homeProxy))

	late := updateCmd(s, blogOn(2))
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: otherProject, Masquerade: true})
	unchanged(t, s, late)
	equal(t, "the operator's pin", portPinOf(t, s), PortPin{Pin: otherProject, Masquerade: true})
}

func TestLegacyPinIsReplaced(t *testing.T) {
	t.Parallel()
	for name, legacy := range map[string]NameOwner{"no pin": {}, "a pin": homeProxy} {
		s := cluster(t, 2)
		ok(t, s, forwardCmd(1, 25, 1))
		if legacy.Node != "" {
			ok(t, s, pinCmd(s, legacy))
		}
		backup := restoredFrom(t, s)
		update := updateCmd(s, blogOn(2))
		update.Masquerade = true
		ok(t, s, update)
		unchanged(t, s, update)
		want := PortPin{Pin: blogOn(2), Masquerade: true}
		equal(t, name, portPinOf(t, s), want)

		merged, err := backup.ForRestore(s, 1)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, name+", after a restore", portPinOf(t, merged), want)
		exact, err := backup.ForExactRestore(s, 1)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, name+", after an exact restore", portPinOf(t, exact), PortPin{Pin: legacy})
	}
}

func TestRemovalVoidsPin(t *testing.T) {
	t.Parallel()
	labelled := blogOn(2)
	labelled.ByLabel = true
	s := cluster(t, 3)
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: blogOn(2)})
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 80, 1), Pin: labelled})
	backup := restoredFrom(t, s)
	ok(t, s, RemoveNode{Node: nodeID(2)})
	void := PortPin{Pin: blogOn(2), PinVoid: true}
	equal(t, "the pin of a project's service", portPinOf(t, s), void)
	equal(t, "the pin of a labelled service", s.PortForwards()[1].PortPin, PortPin{Pin: labelled})
	unchanged(t, s, updateCmd(s, blogOn(3)))

	exact, err := backup.ForExactRestore(s, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "the pin after an exact restore, which does not bring the node back", portPinOf(t, exact), void)
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: blogOn(3)})
	equal(t, "the pin after --pin", portPinOf(t, s), PortPin{Pin: blogOn(3)})
}

func TestReplacementInheritsPin(t *testing.T) {
	t.Parallel()
	for _, name := range []string{blogOn(2).Node, blogOn(3).Node} {
		s := cluster(t, 2)
		ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: blogOn(2)}, tokenCmd(3))
		join := joinCmd(3)
		join.Name, join.Replace = name, blogOn(2).Node
		ok(t, s, join)
		want := blogOn(2)
		want.Node = name
		equal(t, "the pin after a replacement called "+name, portPinOf(t, s), PortPin{Pin: want})
	}
}
