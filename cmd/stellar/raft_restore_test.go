package main

import (
	"context"
	"io"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
)

// restoring is an agent whose restores remove a client and keep a newer record.
type restoring struct{ *apitest.Backend }

func (b restoring) RestoreSnapshotWith(ctx context.Context, r io.Reader, o api.RestoreOptions) (api.RestoreReport, error) {
	done, err := b.RestoreSnapshot(ctx, r)
	return api.RestoreReport{Restored: done, RestoreOptions: o, Differences: []api.RestoreDifference{
		{Kind: "client", Name: "lost", Before: "172.16.0.9"},
		{Kind: "record", Name: "db", Snapshot: "192.0.2.7", Before: "192.0.2.8", After: "192.0.2.8"},
	}}, err
}
