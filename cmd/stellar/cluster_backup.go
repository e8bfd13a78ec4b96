package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/backup"
	"stellar.io/stellar/internal/cluster/recovery"
)

func (a *app) clusterBackupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Save the cluster's state and keys to a file", Args: cobra.ExactArgs(1),
		Long: "Run it as root on a voter, or on the second of two control nodes. The file contains the\n" +
			"cluster's state, the CA key and this control node's WireGuard key: store it like a password.\n" +
			"It has mode 0600, under sudo it belongs to you, and it replaces an existing file only once it\n" +
			"is complete. If FILE is -, it goes to standard output. `stellar cluster restore FILE` rebuilds\n" +
			"this control node.",
		Example: "  stellar cluster backup /var/backups/stellar.backup",
	}
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		path := args[0]
		if err := checkBackupTarget(path, stdout); err != nil {
			return err
		}
		file, err := cl.SaveBackup(ctx)
		if err != nil {
			return err
		}
		b, err := recovery.ReadBackup(bytes.NewReader(file))
		if err != nil {
			return api.Errorf(api.CodeInternal, "the agent sent no usable backup: %v", err)
		}
		if err := a.keepNewerFile(path, api.SnapshotInfo{Cluster: b.Info.Cluster, Generation: b.Info.Generation, Index: b.Info.Index}); err != nil {
			return err
		}
		if path == "-" {
			_, err = stdout.Write(file)
		} else if err = ctx.Err(); err == nil {
			err = a.writeForUser(path, file)
		}
		if err != nil {
			return fmt.Errorf("the backup was not saved: %w", err)
		}
		if b.Stale && a.staleReplica() == "" { // Otherwise app.qualifyResult warns.
			fmt.Fprintln(stderr, "warning: no leader answers, so the backup may lack the latest changes")
		}
		if path == "-" {
			fmt.Fprintln(stderr, "the backup holds the CA's key: store it like a password")
			return nil
		}
		fmt.Fprintf(stderr, "%s holds the CA's key (mode 0600): store it like a password, on another machine\n", printable(path))
		return printBackup(a, stdout, path, len(file), b)
	})
}

// checkBackupTarget returns an error if the backup would be written to a terminal, or would replace a special file such
// as a device. It makes a redirected standard output private.
func checkBackupTarget(path string, stdout io.Writer) error {
	if path == "-" {
		if isTerminal(stdout) {
			return api.Errorf(api.CodeInvalid, "standard output is a terminal").WithHint("give a file name, or pipe the output")
		}
		return protectSecretOutput(stdout)
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return api.Errorf(api.CodeInvalid, "%s is not a regular file", path).WithHint("give a file name, or - for standard output")
	}
	return nil
}

func printBackup(a *app, stdout io.Writer, path string, size int, b *recovery.Backup) error {
	body := struct {
		File       string    `json:"file"`
		Cluster    string    `json:"cluster"`
		Node       string    `json:"node"`
		Generation uint64    `json:"generation"`
		Index      uint64    `json:"index"`
		Created    time.Time `json:"created"`
		Size       int       `json:"size"`
	}{path, b.Info.Cluster, b.Server.Name, b.Info.Generation, b.Info.Index, b.Created, size}
	return printObject(a, stdout, "Backup", body, path, []field{
		{"File", path}, {"Cluster", body.Cluster}, {"Node", body.Node}, {"Generation", strconv.FormatUint(body.Generation, 10)},
		{"Index", numberCell(body.Index)}, {"Size", strconv.Itoa(size)},
	})
}

// snapshotIn returns a reader for the Raft snapshot in f. The file can be a cluster backup or a bare snapshot.
func snapshotIn(f *os.File) (io.ReadSeeker, error) {
	if err := checkBackupSize(f); err != nil {
		return nil, err
	}
	magic := make([]byte, len(backup.Magic))
	if _, err := f.ReadAt(magic, 0); err != nil || string(magic) != backup.Magic {
		return f, nil
	}
	b, err := recovery.ReadBackup(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return bytes.NewReader(b.Snapshot), nil
}

// checkBackupSize refuses a regular file that is too large for a backup or snapshot. The readers of both formats bound a
// pipe by the sizes in its header.
func checkBackupSize(f *os.File) error {
	if err := input.CheckSize(f, backup.MaxSize); err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	return nil
}
