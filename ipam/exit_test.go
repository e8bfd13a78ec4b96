package ipam

import "testing"

func exitCmd(network, node string) SetNetwork { return SetNetwork{Name: network, Exit: &node} }

// Only an operator's explicit request removes an exit, because traffic would then leave from another address.
func TestExitOutlivesNetworkAndNode(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	ok(t, s, upCmd(2, "shop", front), exitCmd("front", "noded"))
	unchanged(t, s, exitCmd("front", "noded"))
	resized := ProjectNetwork{Name: "front", Subnet: mustPrefix("172.20.0.0/16")}
	for _, c := range []Command{
		SetNetwork{Name: "front", AllowFrom: AllowNone},
		upCmd(2, "shop", resized),
		downCmd(2, "front"),
		upCmd(2, "shop", front),
		RemoveNode{Node: nodeID(3)},
		RemoveNetwork{Name: "front"},
	} {
		ok(t, s, c)
		equal(t, "exits", restoredFrom(t, s).Exits(), []Exit{{"front", "noded"}})
	}
	refused(t, s, ErrNetworkNotFound, exitCmd("front", "nodeb"))
	ok(t, s, exitCmd("front", ""))
	equal(t, "exits", s.Exits(), []Exit(nil))
	refused(t, s, ErrNetworkNotFound, exitCmd("front", ""))
}

func TestExitIsAChangeOfTheNetwork(t *testing.T) {
	t.Parallel()
	s, create := cluster(t, 1), lateCmd()
	create.Exit = "nodeb"
	ok(t, s, create, lateCmd())
	ok(t, s, exitCmd(DefaultNetwork, "nodeb"))
	equal(t, "index of the change", s.Access(DefaultNetwork).Changed, s.Index())
	equal(t, "oldest first", s.Exits(), []Exit{{"late", "nodeb"}, {DefaultNetwork, "nodeb"}})
}

func TestExitRefusals(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, upCmd(1, "shop", front, back), exitCmd("front", "nodeb"))
	internal := lateCmd()
	internal.Internal, internal.Exit = true, "nodeb"
	for _, c := range []Command{
		exitCmd("back", "nodeb"),
		internal,
		SetNetwork{Name: "front", Internal: new(true)},
		upCmd(1, "shop", ProjectNetwork{Name: "front", Internal: true}),
		exitCmd("front", ExitUnconfirmed),
		Set{settingExit + "front", "nodeb"}, // The generic command would bypass the check of ExitLevel.
	} {
		refused(t, s, ErrInvalid, c)
	}
	ok(t, s, SetNetwork{Name: "front", Internal: new(true), Exit: new("")})
}

func TestExitAfterRestore(t *testing.T) {
	t.Parallel()
	on, moved, off := exitCmd("late", "nodeb"), exitCmd("late", "nodec"), exitCmd("late", "")
	for _, c := range []struct {
		name            string
		before, after   Command
		want, wantExact string
	}{
		{"unchanged", on, on, "nodeb", "nodeb"},
		{"set since", off, on, "nodeb", ""},
		{"moved since", on, moved, "nodec", "nodeb"},
		{"removed since", on, off, "", "nodeb"},
		{"network removed since", on, RemoveNetwork{Name: "late"}, "nodeb", "nodeb"},
	} {
		live := cluster(t, 2)
		ok(t, live, lateCmd(), c.before)
		backup := restoredFrom(t, live)
		ok(t, live, c.after)
		equal(t, c.name, merged(t, backup, live).Exit("late"), c.want)
		equal(t, c.name+", on a new machine", merged(t, backup, New()).Exit("late"), backup.Exit("late"))
		exact := mergedExactly(t, backup, live)
		equal(t, c.name+", exact", exact.Exit("late"), c.wantExact)
		equal(t, c.name+", reports against the exact restore", live.Holdings(nodeID(2)).Reclaim(exact), []Command(nil))
	}
}

// A backup that is older than the exit must not make the network leave from its own node.
func TestSurvivorReportsExit(t *testing.T) {
	t.Parallel()
	for node, want := range map[string]string{"nodeb": "nodeb", "worker": ExitUnconfirmed, "gone": ExitUnconfirmed} {
		live, worker := cluster(t, 2), registerCmd(3)
		worker.Name, worker.Role = "worker", RoleNode
		ok(t, live, worker)
		backup := restoredFrom(t, live)
		ok(t, live, lateCmd(), exitCmd("late", node))

		out := reclaim(t, merged(t, backup, New()), live, 2)
		equal(t, "exit "+node, restoredFrom(t, out).Exit("late"), want)
		ok(t, out, exitCmd("late", ""))
		equal(t, "reports after the operator's change", live.Holdings(nodeID(2)).Reclaim(out), []Command(nil))
	}
}

func TestExitLimit(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	for i := range MaxExits {
		c := nthNetwork(i)
		c.Exit = "nodeb"
		force(t, s, c)
		force(t, s, RemoveNetwork{Name: c.Name})
	}
	wantLimit(t, exitLimit, s.Admit(exitCmd(DefaultNetwork, "nodeb")))
	wantLimit(t, exitLimit, s.Admit(ReportRevoked{nodeID(1), Revocation{Exit: Exit{"late", "nodeb"}}}))
	if err := s.Admit(exitCmd("n0", "nodec"), exitCmd("n1", "")); err != nil {
		t.Errorf("changing existing exits: %v", err)
	}
}
