package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

func (a *app) raftSnapshotCommand() *cobra.Command {
	return group("snapshot", "Save, inspect and restore snapshots of the replicated state", "",
		a.snapshotSaveCommand(), a.snapshotInspectCommand(), a.snapshotRestoreCommand())
}

func (a *app) snapshotSaveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "save FILE", Short: "Save the replicated state to a file", Args: cobra.ExactArgs(1),
		Long: "The file has mode 0600, and replaces an existing file only once it is complete. It contains\n" +
			"no secret that would let a machine join.",
		Example: "  stellar raft snapshot save state.snap",
	}
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		info, err := a.saveSnapshot(ctx, cl, args[0])
		if err != nil {
			return err
		}
		return printSnapshot(a, stdout, info)
	})
}

// saveSnapshot makes path hold a whole snapshot or leaves it as it is.
func (a *app) saveSnapshot(ctx context.Context, cl *client.Client, path string) (api.SnapshotInfo, error) {
	f, err := a.createForUser(path)
	if err != nil {
		return api.SnapshotInfo{}, fmt.Errorf("save snapshot: %w", err)
	}
	defer f.Discard()
	info, err := cl.SaveSnapshot(ctx, f)
	if err != nil {
		return info, err
	}
	if err := a.keepNewerFile(path, info); err != nil {
		return info, err
	}
	if err := f.Commit(); err != nil {
		return info, fmt.Errorf("save snapshot: %w", err)
	}
	return info, nil
}

func (a *app) snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "inspect FILE", Short: "Verify a snapshot or backup and show its metadata", Args: cobra.ExactArgs(1),
		Long:    "Reads the whole file (at most 4 GiB), as a restore would. Needs no agent.",
		Example: "  stellar raft snapshot inspect state.snap",
	}
	return a.attach(cmd, noTimeout, func(_ context.Context, args []string, stdout, _ io.Writer) error {
		info, err := input.Interruptible(func() (api.SnapshotInfo, error) {
			f, err := os.Open(args[0])
			if err != nil {
				return api.SnapshotInfo{}, fmt.Errorf("inspect snapshot: %w", err)
			}
			defer f.Close()
			snapshot, err := snapshotIn(f)
			if err != nil {
				return api.SnapshotInfo{}, err
			}
			return inspectSnapshot(args[0], snapshot)
		})
		if err != nil {
			return err
		}
		return printSnapshot(a, stdout, info)
	})
}

// inspectSnapshot checks a snapshot on a state of its own.
func inspectSnapshot(name string, r io.Reader) (api.SnapshotInfo, error) {
	i, err := raftstore.SnapshotInspect(r)
	if err != nil {
		e := api.Errorf(api.CodeInvalid, "%s: %w", name, err)
		if errors.Is(err, ipam.ErrSnapshotVersion) {
			return api.SnapshotInfo{}, e.WithHint("upgrade Stellar to the version that wrote the file")
		}
		return api.SnapshotInfo{}, e
	}
	return api.SnapshotInfo{
		Cluster: i.Cluster, Generation: i.Generation, Index: i.Index, Term: i.Term, Format: int(i.Format), Size: i.Size,
		Hash: hex.EncodeToString(i.SHA256[:]),
	}, nil
}

func printSnapshot(a *app, stdout io.Writer, i api.SnapshotInfo) error {
	return printObject(a, stdout, "Snapshot", i, i.Hash, snapshotFields(i))
}

func snapshotFields(i api.SnapshotInfo) []field {
	return []field{
		{"Cluster", i.Cluster}, {"Generation", strconv.FormatUint(i.Generation, 10)}, {"Index", numberCell(i.Index)}, {"Term", numberCell(i.Term)},
		{"Format", strconv.Itoa(i.Format)}, {"Size", strconv.FormatInt(i.Size, 10)}, {"Hash", i.Hash},
	}
}
