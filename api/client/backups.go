package client

import (
	"context"
	"errors"
	"io"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// SaveBackup backs up the server and returns the content of the backup file. The file contains the CA's key.
func (c *Client) SaveBackup(ctx context.Context) (file []byte, err error) {
	err = receive(ctx, c, c.backups.Save, &stellarv1.BackupsSaveRequest{}, func(m *stellarv1.BackupsSaveResponse) error {
		file = append(file, m.GetChunk()...)
		return nil
	})
	return file, err
}

// RestoreBackup restores a server from a backup file. The node must not belong to a cluster. The agent restarts after
// it has answered.
func (c *Client) RestoreBackup(ctx context.Context, file []byte, s api.RestoreSpec) (api.RestoredServer, error) {
	stream, err := c.backups.Restore(ctx)
	if err != nil {
		return api.RestoredServer{}, c.fail(ctx, err)
	}
	err = stream.Send(&stellarv1.BackupsRestoreRequest{DataDir: s.DataDir, Force: s.Force})
	for err == nil && len(file) > 0 {
		n := min(len(file), rpc.ChunkSize)
		err, file = stream.Send(&stellarv1.BackupsRestoreRequest{Chunk: file[:n]}), file[n:]
	}
	m, answer := stream.CloseAndReceive()
	if err == nil || errors.Is(err, io.EOF) { // Send returns io.EOF if the agent has already answered.
		err = answer
	}
	return wire.ToRestoredServer(m), c.fail(ctx, err)
}

// ResetRemoved tells a node that was removed from its cluster to delete its cluster state and restart. It returns false
// if the node was not removed.
func (c *Client) ResetRemoved(ctx context.Context) (bool, error) {
	m, err := c.backups.Reset(ctx, &stellarv1.BackupsResetRequest{})
	return m.GetStarted(), err
}

// ResetNode tells a node to delete its cluster state and restart, even if it was not removed. The node's containers
// lose their networks. The call fails if the node belongs to a working cluster with several nodes.
func (c *Client) ResetNode(ctx context.Context) error {
	_, err := c.backups.Reset(ctx, &stellarv1.BackupsResetRequest{Force: true})
	return err
}
