package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/ipam"
)

type snapshotRestore struct {
	app *app
	api.RestoreOptions
}

func (a *app) snapshotRestoreCommand() *cobra.Command {
	c := &snapshotRestore{app: a}
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Restore the cluster's state from a snapshot", Args: cobra.ExactArgs(1),
		Long: "The snapshot must be from this cluster. For each grant, record, setting and network\n" +
			"attribute, the most recently changed version wins. Deleted networks, records and settings\n" +
			"come back; ended grants and removed ports do not. With --exact, the snapshot's versions win,\n" +
			"which undoes later changes. Removed nodes, removed clients and revoked tokens never come\n" +
			"back. The command lists what changes and what still differs from the snapshot.\n\n" +
			"The leader first saves the current state. The cluster starts a new generation, and no new\n" +
			"subnet is allocated until `stellar cluster end-reclaim`.\n\n" +
			"FILE has at most 4 GiB.",
		Example: "  stellar raft snapshot restore state.snap --dry-run\n" +
			"  stellar raft snapshot restore state.snap",
	}
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, "list the changes and the remaining differences without restoring")
	cmd.Flags().BoolVar(&c.Exact, "exact", false, "use the snapshot's grants, ports, records, settings and network attributes even if they are older")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *snapshotRestore) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
	if st, err := os.Stat(args[0]); err == nil && !st.Mode().IsRegular() {
		return api.Errorf(api.CodeInvalid, "%s is not a regular file, and the snapshot must be read twice", args[0]).WithHint("save the snapshot to a file first")
	}
	f, err := os.Open(args[0])
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	defer f.Close()
	snapshot, err := snapshotIn(f)
	if err != nil {
		return err
	}
	info, err := inspectSnapshot(args[0], snapshot)
	if err != nil {
		return err
	}
	restore := func(o api.RestoreOptions) (api.RestoreReport, error) {
		if _, err := snapshot.Seek(0, io.SeekStart); err != nil {
			return api.RestoreReport{}, fmt.Errorf("restore snapshot: %w", err)
		}
		return cl.RestoreSnapshot(ctx, snapshot, o)
	}
	preview, err := restore(api.RestoreOptions{DryRun: true, Exact: c.Exact})
	if err != nil {
		return err
	}
	warnOfCutOff(stderr, preview)
	warnOfWiderAccess(stderr, preview)
	if c.DryRun {
		return c.print(stdout, stderr, preview)
	}
	if !c.app.yes {
		printDifferences(stderr, preview)
	}
	if err := c.app.confirm(fmt.Sprintf("restore %s (generation %d, index %d) into cluster %s", args[0], info.Generation, info.Index, info.Cluster)); err != nil {
		return err
	}
	got, err := restore(c.RestoreOptions)
	if err != nil {
		return err
	}
	return c.print(stdout, stderr, got)
}

// warnOfCutOff prints a warning that lists the WireGuard clients that will lose access. A client loses access if the
// restore removes it, or changes its key or address.
func warnOfCutOff(stderr io.Writer, r api.RestoreReport) {
	var names []string
	for _, d := range r.Differences {
		if d.Kind == "client" && d.Before != "" && d.After != d.Before {
			names = append(names, d.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(stderr, "warning: the restore cuts off these clients: %s\n", printable(strings.Join(names, ", ")))
	}
}

// warnOfWiderAccess prints a warning for each change that would allow traffic that is currently blocked.
func warnOfWiderAccess(stderr io.Writer, r api.RestoreReport) {
	for _, d := range r.Differences {
		var effect string
		switch network, attribute, _ := strings.Cut(d.Name, " "); {
		case d.Kind == "grant" && d.Before == "" && d.After != "":
			effect = "adds the grant " + d.Name
		case d.Kind == "port" && d.After != "" && d.After != d.Before:
			effect = fmt.Sprintf("forwards port %s to %s", d.Name, d.After)
		case d.Kind != "network":
		case attribute == "--internal" && d.Before == "true" && d.After == "false":
			effect = "lets the internal network " + network + " reach the outside"
		case d.Before == "" || d.After == "": // The comparison below needs both values.
		case attribute == "--allow-from" && ipam.AllowFrom(d.After).WiderThan(ipam.AllowFrom(d.Before)):
			effect = fmt.Sprintf("widens --allow-from of network %s from %s to %s", network, d.Before, d.After)
		}
		if effect != "" {
			fmt.Fprintf(stderr, "warning: the restore %s\n", printable(effect))
		}
	}
}

func (c *snapshotRestore) print(stdout, stderr io.Writer, r api.RestoreReport) error {
	r.Differences = nonNil(r.Differences)
	fields := []field{{"Cluster", r.Snapshot.Cluster}, {"Restored index", numberCell(r.Snapshot.Index)}}
	note := "dry run: nothing was changed"
	if !r.DryRun {
		fields = append(fields, field{"Index", numberCell(r.Index)}, field{"Generation", strconv.FormatUint(r.Generation, 10)}, field{"Backup", r.Backup})
		note = "no new subnet is allocated until `stellar cluster end-reclaim`; `stellar status` shows which nodes have reclaimed theirs"
	}
	if err := printObject(c.app, stdout, "Restore", r, r.Snapshot.Hash, fields); err != nil || c.app.output == formatJSON {
		return err
	}
	if c.app.output != formatName {
		printDifferences(stdout, r)
	}
	fmt.Fprintln(stderr, note)
	return nil
}

// printDifferences prints what a restore changes, and what stays different from the snapshot.
func printDifferences(w io.Writer, r api.RestoreReport) {
	table := func(title, heads string, values func(api.RestoreDifference) (from, to string)) {
		tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		for _, d := range r.Differences {
			from, to := values(d)
			if from == to {
				continue
			}
			if title != "" {
				fmt.Fprintf(tw, "\n%s\nKIND\tNAME\t%s\n", title, heads)
				title = ""
			}
			fmt.Fprintf(tw, "%s\t%s\t%s\t%s\n", printable(d.Kind), printable(d.Name), cmp.Or(printable(from), none), cmp.Or(printable(to), none))
		}
		_ = tw.Flush() // A write error must not make a completed restore look failed.
	}
	table("Changes:", "BEFORE\tAFTER", func(d api.RestoreDifference) (string, string) { return d.Before, d.After })
	stays := "Stays different from the snapshot:"
	if !r.Exact {
		stays = "Stays different from the snapshot (--exact takes its grants, records, settings and network attributes):"
	}
	table(stays, "SNAPSHOT\tKEPT", func(d api.RestoreDifference) (string, string) { return d.Snapshot, d.After })
	if r.Omitted > 0 {
		fmt.Fprintf(w, "\n%d more objects differ.\n", r.Omitted)
	}
}
