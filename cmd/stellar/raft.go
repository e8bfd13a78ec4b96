package main

import (
	"cmp"
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) raftCommand() *cobra.Command {
	return withSections(group("raft", "Inspect and repair Raft consensus", ""),
		titled("Status", a.raftPeersCommand(), a.raftStatsCommand(), a.raftHashCommand()),
		titled("Membership", a.raftTransferCommand(), a.raftMemberCommand(promote), a.raftMemberCommand(demote), a.raftMemberCommand(remove)),
		titled("Backup and recovery", a.raftSnapshotCommand(), a.raftRecoverCommand()))
}

var peerList = listing[api.RaftPeer]{
	kind: "RaftPeerList",
	name: func(p api.RaftPeer) string { return cmp.Or(p.Node, p.ID) },
	columns: []column[api.RaftPeer]{
		{head: "NODE", cell: func(p api.RaftPeer) string { return p.Node }},
		{head: "ID", cell: func(p api.RaftPeer) string { return p.ID }},
		{head: "ADDRESS", cell: func(p api.RaftPeer) string { return p.Address }},
		{head: "STATE", cell: func(p api.RaftPeer) string { return p.State }},
		{head: "VOTER", cell: func(p api.RaftPeer) string { return yesNo(p.Voter) }},
		{head: "COMMIT-INDEX", cell: func(p api.RaftPeer) string { return numberCell(p.CommitIndex) }},
		{head: "TRAILS-LEADER-BY", cell: trailCell},
	},
}

func trailCell(p api.RaftPeer) string {
	if p.TrailsLeaderBy < 0 {
		return ""
	}
	return strconv.FormatInt(p.TrailsLeaderBy, 10)
}

func (a *app) raftPeersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "peers", Short: "List the Raft members", Args: cobra.NoArgs,
		Long: "Shows this node's view; the leader's is the most complete. STATE is leader, follower,\n" +
			"candidate, silent (does not answer the leader) or regressed (lost entries that it had\n" +
			"acknowledged).",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := cl.RaftPeers(ctx)
		if err != nil {
			return err
		}
		return peerList.print(a, stdout, items)
	})
}

func printPeer(a *app, stdout io.Writer, p api.RaftPeer) error {
	return printObject(a, stdout, "RaftPeer", p, peerList.name(p), []field{
		{"Node", p.Node}, {"ID", p.ID}, {"Address", p.Address}, {"State", p.State}, {"Voter", yesNo(p.Voter)},
		{"Commit index", numberCell(p.CommitIndex)}, {"Trails leader by", trailCell(p)},
	})
}

func (a *app) raftStatsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "stats", Short: "Show this node's Raft statistics", Args: cobra.NoArgs,
		Long: "Works without a leader. A Raft member also shows its number of followers, how many entries\n" +
			"the slowest follower lags, and how many snapshots it has sent since it started.\n\n" +
			"A follower (`stellar cluster join --follow`) is not a Raft member. It shows its server,\n" +
			"whether it is connected, its lag and the time since the last message. Its other values are\n" +
			"the last ones that the server sent.",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		s, err := cl.RaftStats(ctx)
		if err != nil {
			return err
		}
		return printObject(a, stdout, "RaftStats", s, s.Node, statsFields(s))
	})
}

func statsFields(s api.RaftStats) []field {
	fields := []field{
		{"Node", s.Node}, {"State", s.State}, {"Error", s.Error}, {"Term", strconv.FormatUint(s.Term, 10)}, {"Leader", s.Leader},
		{"Last contact", heardCell(s.LastContact)}, {"Last index", numberCell(s.LastIndex)}, {"Commit index", numberCell(s.CommitIndex)},
		{"Applied index", numberCell(s.AppliedIndex)}, {"Ahead", numberCell(s.Ahead)}, {"Snapshot index", numberCell(s.SnapshotIndex)},
		{"Voters", strconv.Itoa(s.Voters)}, {"Servers", strconv.Itoa(s.Servers)}, {"Tolerates", strconv.Itoa(s.Tolerates)},
		{"Generation", strconv.FormatUint(s.Generation, 10)}, {"Log bytes", strconv.FormatInt(s.LogBytes, 10)},
	}
	fields = withField(fields, "Replica", string(s.Replica))
	if f := s.Followers; f != nil {
		fields = append(fields, field{"Followers", strconv.Itoa(f.Count)},
			field{"Slowest behind by", strconv.FormatUint(f.BehindMax, 10)}, field{"Snapshots sent", strconv.FormatUint(f.SnapshotsSent, 10)})
	}
	if f := s.Following; f != nil {
		fields = append(fields, field{"Follows", f.Server}, field{"Connected", yesNo(f.Connected)},
			field{"Behind by", strconv.FormatUint(f.Behind, 10)}, field{"Last beat", heardCell(f.LastBeat)},
			field{"Snapshots received", strconv.FormatUint(f.SnapshotsReceived, 10)})
	}
	return fields
}

// heardCell writes how long ago something was heard; negative: never.
func heardCell(age time.Duration) string {
	if age < 0 {
		return "never"
	}
	return age.Round(time.Millisecond).String()
}

func (a *app) raftHashCommand() *cobra.Command {
	var at uint64
	cmd := &cobra.Command{
		Use: "hash", Short: "Show the hash of this node's replicated state", Args: cobra.NoArgs,
		Long: "Nodes at the same index have the same hash. Use --at to compare nodes while the state\n" +
			"is changing.",
		Example: "  stellar raft hash\n" +
			"  stellar raft hash --at 1200",
	}
	cmd.Flags().Uint64Var(&at, "at", 0, "wait for this log index and hash the state there (default: the current index)")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		h, err := cl.RaftHash(ctx, at)
		if err != nil {
			return err
		}
		return printObject(a, stdout, "RaftHash", h, h.Hash, []field{{"Node", h.Node}, {"Index", numberCell(h.Index)}, {"Hash", h.Hash}})
	})
}
