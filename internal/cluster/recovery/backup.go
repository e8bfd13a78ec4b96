package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/backup"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

var backupCommand = hint.AsRoot("stellar cluster backup FILE")

// backupSyncTimeout is how long a backup waits for a leader. After that, it uses this node's possibly stale replica.
const backupSyncTimeout = 3 * time.Second

// SaveBackup implements server.Backups.
func (a Admin) SaveBackup(ctx context.Context, w io.Writer) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	if err := n.CutOff(); err != nil {
		return api.Errorf(api.CodeConflict, "this node's state is out of date: %w", err).WithHint(backupCommand.On("a voting control node").Quoted())
	}
	f, err := takeBackup(ctx, n)
	if err != nil {
		return err
	}
	if err := f.Write(w); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(n.Path(backupRecordFile), f.Created); err != nil { // a full disk must not prevent a backup
		n.Logger().Warn("cannot record the backup", "err", err)
	}
	return nil
}

// takeBackup collects a running node's keys and state.
func takeBackup(ctx context.Context, n *membership.Member) (*backup.File, error) {
	ca, err := n.TLS.CA()
	if errors.Is(err, pki.ErrNoCA) {
		return nil, api.Errorf(api.CodeConflict, "%w, which a backup needs", err).
			WithHint(backupCommand.On(strings.Join(n.Voters(), " or ")).Quoted())
	}
	if err != nil {
		return nil, err
	}
	f := &backup.File{Created: time.Now().UTC().Truncate(time.Second), Node: n.Identity().ID, Former: n.Identity().Former, CACert: ca.CertPEM()}
	if f.CAKey, err = ca.KeyPEM(); err != nil {
		return nil, err
	}
	if f.TunnelKey, err = os.ReadFile(n.Path(TunnelKeyFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	syncing, cancel := context.WithTimeout(ctx, backupSyncTimeout)
	defer cancel()
	f.Stale = n.Store.LinearizableRead(syncing) != nil
	var snapshot bytes.Buffer
	if _, err := n.Store.SnapshotSave(ctx, &snapshot); err != nil {
		return nil, membership.Outcome(err)
	}
	f.Snapshot = snapshot.Bytes()
	return f, nil
}

// backupRecordFile is the file in the data directory that stores the time of this node's last backup.
const backupRecordFile = "last-backup.json"

// CheckBackup adds a reminder to `stellar status` if this node is the only voter and has never made a backup. A
// single-node cluster gets no reminder.
func CheckBackup(n *membership.Member, add membership.AddCheck) {
	onlyVoter := n.Store.Stats().Voters == 1 && n.Votes(n.Identity().ID)
	if !onlyVoter || n.Alone() || n.CutOff() != nil {
		return
	}
	if _, err := os.Stat(n.Path(backupRecordFile)); errors.Is(err, fs.ErrNotExist) {
		add(api.CheckBackup, api.OK, fmt.Sprintf("the cluster has no backup yet, and needs one if node %s is lost; on %[1]s: %s", n.Identity().Name, backupCommand.Quoted()))
	}
}

// Advice returns the precautions that a single-voter cluster still needs in order to survive the loss of that voter.
// status is this node's status report.
func Advice(ctx context.Context, n *membership.Member, status api.StatusReport) (advice []string) {
	voters := n.Voters()
	if len(voters) != 1 || n.CutOff() != nil {
		return nil
	}
	if leaders, ok := membership.AskLeader(ctx, n, (*client.Client).Status); ok {
		status = leaders
	}
	if c, ok := status.Check(api.CheckBackup); ok {
		advice = append(advice, c.Reason)
	}
	if _, err := n.TLS.CA(); errors.Is(err, pki.ErrNoCA) && n.MayHoldCAKey(n.Identity().ID) {
		advice = append(advice, fmt.Sprintf("%s cannot take over from %s yet, because it lacks the CA's key; if that lasts, upgrade Stellar on %[2]s", n.Identity().Name, voters[0]))
	}
	return advice
}

// TunnelKeyFile is the node's private WireGuard key, inside the data directory.
const TunnelKeyFile = "wireguard.key"

// Backup is a parsed backup file whose keys and snapshot were checked for consistency.
type Backup struct {
	*backup.File
	Info   raftstore.SnapshotInfo
	Server ipam.Node // the server that made the backup

	state *ipam.State
	ca    *pki.CA
}

// ReadBackup reads and validates a backup file. Errors about the content have the code api.CodeInvalid.
func ReadBackup(r io.Reader) (*Backup, error) {
	b, err := parseBackup(r)
	if _, unreadable := errors.AsType[*fs.PathError](err); err == nil || unreadable {
		return b, err
	}
	invalid := api.Errorf(api.CodeInvalid, "%w", err)
	switch {
	case errors.Is(err, backup.ErrVersion):
		return nil, invalid.WithHint("install the version that the cluster runs")
	case errors.Is(err, backup.ErrFormat):
		return nil, invalid.WithHint("create a backup with " + backupCommand.Quoted() + "; to restore a snapshot: stellar raft snapshot restore FILE")
	}
	return nil, invalid.WithHint("copy the file again, or use an older backup")
}

func parseBackup(r io.Reader) (*Backup, error) {
	f, err := backup.Read(r)
	if err != nil {
		return nil, err
	}
	return openBackup(f)
}

func openBackup(f *backup.File) (_ *Backup, err error) {
	b := &Backup{File: f}
	b.state, b.Info, err = raftstore.ReadSnapshot(bytes.NewReader(f.Snapshot))
	if errors.Is(err, ipam.ErrSnapshotVersion) {
		return nil, fmt.Errorf("%w: %w", backup.ErrVersion, err)
	}
	if err != nil {
		return nil, err
	}
	if c, _ := b.state.Cluster(); c.Level > ipam.Level {
		return nil, fmt.Errorf("%w: level %d, this version has %d", backup.ErrVersion, c.Level, ipam.Level)
	}
	if b.ca, err = pki.LoadCA(f.CACert, f.CAKey); err != nil {
		return nil, err
	}
	if b.ca.Cluster() != b.Info.Cluster {
		return nil, fmt.Errorf("the backup has the state of cluster %s and the CA of %s", b.Info.Cluster, b.ca.Cluster())
	}
	b.Server, _ = b.state.Node(f.Node)
	if b.Server.ID == "" || b.Server.Removed {
		return nil, fmt.Errorf("the backup's control node %s is not a member in the backup's state", f.Node.Short())
	}
	return b, nil
}
