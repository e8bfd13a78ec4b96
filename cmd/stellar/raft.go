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
	"stellar.io/stellar/internal/cluster/peer"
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
		{head: "ADDRESS", cell: func(p api.RaftPeer) string { return peer.HostPort(p.Address) }},
		{head: "STATE", cell: func(p api.RaftPeer) string { return p.State }},
		{head: "VOTER", cell: func(p api.RaftPeer) string { return yesNo(p.Voter) }},
		{head: "COMMIT-INDEX", cell: func(p api.RaftPeer) string { return numberCell(p.CommitIndex) }},
		{head: "TRAILS-LEADER-BY", cell: trailCell},
		{head: "TERM", cell: func(p api.RaftPeer) string { return numberCell(p.Term) }},
		{head: "LAST-CONTACT", cell: contactCell},
		{head: "NOTE", optional: true, cell: noteCell},
	},
}

func trailCell(p api.RaftPeer) string {
	if p.TrailsLeaderBy < 0 {
		return ""
	}
	return strconv.FormatInt(p.TrailsLeaderBy, 10)
}

func contactCell(p api.RaftPeer) string {
	switch {
	case p.LastContact < 0:
		return ""
	case p.LastContact >= 10*time.Second:
		return p.LastContact.Round(time.Second).String()
	}
	return heardCell(p.LastContact)
}

func noteCell(p api.RaftPeer) string {
	if p.Demoted {
		return "demoted"
	}
	return ""
}

func (a *app) raftPeersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "peers", Short: "List the Raft members", Args: cobra.NoArgs,
		Long: "Asks the leader and each member, and works without a leader too. STATE is leader, follower,\n" +
			"candidate, silent (does not answer), stalled (answers, but stores no new entries, as with a\n" +
			"full disk) or diverged (has applied entries that the leader lacks, as after a rollback).\n\n" +
			"LAST-CONTACT is the time since the member and a leader last heard each other. Without a\n" +
			"leader, TRAILS-LEADER-BY counts from the longest log among the members that answer.",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := cl.RaftPeers(ctx)
		if err != nil {
			return err
		}
		return peerList.print(a, stdout, items)
	})
}

// printPeer prints the answer to a change of a member.
func printPeer(a *app, stdout io.Writer, p api.RaftPeer) error {
	if p.Warning != "" {
		a.warn("%s", p.Warning)
	}
	return printObject(a, stdout, "RaftPeer", p, peerList.name(p), withQuorum([]field{
		{"Node", p.Node}, {"ID", p.ID}, {"Address", peer.HostPort(p.Address)}, {"State", p.State}, {"Voter", yesNo(p.Voter)},
		{"Commit index", numberCell(p.CommitIndex)}, {"Trails leader by", trailCell(p)},
	}, p.Quorum))
}

// withQuorum appends what the cluster tolerates after a change of its voters. q may be nil.
func withQuorum(fields []field, q *api.RaftQuorum) []field {
	if q == nil {
		return fields
	}
	return append(fields, field{"Quorum", q.String()})
}

func (a *app) raftStatsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "stats", Short: "Show this node's Raft statistics", Args: cobra.NoArgs,
		Long: "Works without a leader. Tolerates is how many more voters may fail now; it counts only the\n" +
			"voters that answer the leader and store its entries.\n\n" +
			"A Raft member also shows its number of followers, how many entries the slowest follower\n" +
			"lags, and how many snapshots it has sent since it started.\n\n" +
			"A follower (`stellar cluster join --follow`) is not a Raft member. It shows its control node,\n" +
			"whether it is connected, its lag and the time since the last message. Its other values are\n" +
			"the last ones that the control node sent.",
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
