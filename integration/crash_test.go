//go:build release

package integration

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/testx"
)

// crashCase says in which operation failpoints are reached.
type crashCase struct {
	op    string
	make  func(*crashNode) crashOp
	reach []failpoint.Name
}

// nodeCrashes are those of one node. Every failpoint is in this table, in agentCrashes,
// in firstDay or in those of clusters, once.
var nodeCrashes = []crashCase{
	{"attach", (*crashNode).attach, []failpoint.Name{
		failpoint.AgentBind, failpoint.AgentBound, failpoint.AgentSettled,
		failpoint.HolderPicked, failpoint.HolderBegun, failpoint.HolderCommitted,
		failpoint.JournalAppend, failpoint.JournalWritten, failpoint.JournalSynced,
		failpoint.RaftPropose, failpoint.RaftLog, failpoint.RaftLogged, failpoint.RaftApply, failpoint.RaftApplied, failpoint.RaftProposed,
		failpoint.NetVeth, failpoint.NetInside, failpoint.NetRunning,
		failpoint.HoldSeized, failpoint.HoldRelease,
	}},
	{"attach late", (*crashNode).attachHeld, []failpoint.Name{failpoint.HoldAtExec, failpoint.HoldDetached}},
	{"half made", (*crashNode).halfMade, []failpoint.Name{failpoint.NetHalfMade}},
	{"in flight", (*crashNode).inFlight, []failpoint.Name{failpoint.HolderFlight}},
	{"rotate", (*crashNode).rotate, []failpoint.Name{
		failpoint.JournalRewrite, failpoint.JournalRewritten, failpoint.JournalRenamed, failpoint.JournalRotated,
	}},
	{"detach", (*crashNode).detach, []failpoint.Name{
		failpoint.AgentDetach, failpoint.AgentDetached, failpoint.AgentRelease, failpoint.AgentForget,
		failpoint.HolderReleasing, failpoint.HolderReleased, failpoint.HolderReplicate, failpoint.HolderReplicated, failpoint.HolderForget,
	}},
	{"cni add", (*crashNode).cniAdd, []failpoint.Name{
		failpoint.RequestEntered, failpoint.RequestWrite,
		failpoint.AgentAttached, failpoint.FileCreated, failpoint.FileSynced, failpoint.FileRenamed,
		failpoint.NetLink, failpoint.HolderWritten,
	}},
	{"cni add again", (*crashNode).cniAddAgain, []failpoint.Name{failpoint.RequestWritten, failpoint.NetAlias}},
	{"cni del", (*crashNode).cniDel, []failpoint.Name{
		failpoint.AgentReleased, failpoint.RequestDrop, failpoint.RequestDropped,
		failpoint.NetRemove, failpoint.NetRemoved,
	}},
	{"cni down", (*crashNode).cniDown, []failpoint.Name{failpoint.AttachmentDown}},
}

// agentCrashes are those of one node that no container causes.
var agentCrashes = []crashCase{
	{"come back", (*crashNode).comeBack, []failpoint.Name{
		failpoint.NodeClaim, failpoint.NodeClaimed, failpoint.NodePrepared, failpoint.NodeUp,
		failpoint.HolderMerged, failpoint.HolderAdopted, failpoint.AgentAdopt, failpoint.AgentAdopted,
		failpoint.NetAdopt, failpoint.NetIsolation, failpoint.NetFilter, failpoint.NetFilterSet, failpoint.SnapshotRead,
	}},
	{"snapshot", (*crashNode).commands, []failpoint.Name{failpoint.SnapshotPersist, failpoint.SnapshotPersisted, failpoint.SnapshotNamed}},
	{"backup", (*crashNode).backup, []failpoint.Name{failpoint.BackupSave}},
	{"restore", (*crashNode).restore, []failpoint.Name{
		failpoint.BackupChecked, failpoint.BackupSaved, failpoint.BackupRestore,
		failpoint.SnapshotRestored, failpoint.BackupRestored, failpoint.HolderStray,
	}},
	{"reroute", (*crashNode).reroute, []failpoint.Name{failpoint.RoutesApply, failpoint.RoutesApplied}},
	{"two routes", (*crashNode).twoRoutes, []failpoint.Name{failpoint.RoutesPartial}},
}

// firstDay are the failpoints of a node that is made.
var firstDay = []failpoint.Name{
	failpoint.InitKeys, failpoint.InitFilled, failpoint.InitMoved, failpoint.NodeRemembered,
	failpoint.NetBridge, failpoint.NetBridgeSet, failpoint.NetBridgeReady,
}

// startLoneCrashNode makes a node with a container and a CNI client's attachment that stay.
func startLoneCrashNode(t *testing.T, mode string) *crashNode {
	t.Helper()
	b := newCrashNode(t, testx.NewLAN(t, 1), 0)
	b.mode = mode
	b.pod, b.keptPod = testx.NewNetNS(t), testx.NewNetNS(t)
	b.restart("--init")
	watchKernels(t, b.node).add(t, b.pod, b.keptPod)
	b.runs("anchor")
	b.must(b.add("kept", b.keptPod))
	b.check()
	return b
}

// each runs fn as a subtest for one crash.
func (b *crashNode) each(t *testing.T, op string, p failpoint.Name, fn func()) {
	t.Run(op+"/"+strings.ReplaceAll(string(p), "/", "."), func(sub *testing.T) {
		b.node.t = sub
		defer func() { b.node.t = t }()
		fn()
	})
}

// TestFaultCrashes kills an agent at each failpoint, starts it once, and expects that nothing is lost, doubled or left
// over. Containerd, runc, kernel and Raft are real.
func TestFaultCrashes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T){
		"coverage":   testCrashesCover,
		"containers": func(t *testing.T) { testNodeCrashes(t, nodeCrashes) },
		"agent":      func(t *testing.T) { testNodeCrashes(t, agentCrashes) },
		"first day":  func(t *testing.T) { testFirstDayCrashes(t, config.ModeBridge, firstDay...) },
		"routed":     func(t *testing.T) { testFirstDayCrashes(t, config.ModeRouted, failpoint.NetGateway) },
		"netlink":    testSequenceCrashes,
		"join":       testJoinCrashes,
		"forward":    testForwardCrashes,
		"errors":     testFailpointErrors,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func testNodeCrashes(t *testing.T, cases []crashCase) {
	b := startLoneCrashNode(t, config.ModeBridge)
	for _, c := range cases {
		for _, p := range c.reach {
			b.each(t, c.op, p, func() { b.dies(p, c.make(b)) })
		}
	}
	b.checkAll(true)
}

// testFirstDayCrashes crashes a node that is made, in whose network containers wait.
func testFirstDayCrashes(t *testing.T, mode string, points ...failpoint.Name) {
	b := startLoneCrashNode(t, mode)
	for _, p := range points {
		b.each(t, "init", p, func() { b.makeNew(p, 1) })
	}
	b.checkAll(true)
}

// testCrashesCover: there is a crash for every failpoint. That the failpoint is
// reached there, each crash proves by its end.
func testCrashesCover(t *testing.T) {
	covered := slices.Concat(firstDay, slices.Concat(clusterCrashes...), []failpoint.Name{failpoint.NetGateway, failpoint.NetSequence})
	for _, c := range slices.Concat(nodeCrashes, agentCrashes) {
		covered = append(covered, c.reach...)
	}
	for _, p := range failpoint.All() {
		if !slices.Contains(covered, p.Name) {
			t.Errorf("no crash at %s: give it a case in nodeCrashes, agentCrashes, firstDay or clusterCrashes", p.Name)
		}
	}
}
