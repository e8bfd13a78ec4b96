package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
)

// restoring is an agent whose restores remove a client and keep a newer record. An exact
// restore also widens a network's sources.
type restoring struct{ *apitest.Backend }

func (b restoring) RestoreSnapshot(ctx context.Context, r io.Reader, o api.RestoreOptions) (api.RestoreReport, error) {
	report, err := b.Backend.RestoreSnapshot(ctx, r, o)
	differences := []api.RestoreDifference{
		{Kind: "client", Name: "lost", Before: "172.16.0.9"},
		{Kind: "record", Name: "db", Snapshot: "192.0.2.7", Before: "192.0.2.8", After: "192.0.2.8"},
	}
	if o.Exact {
		differences = append(differences, api.RestoreDifference{Kind: "network", Name: "default --allow-from", Snapshot: "any", Before: "private", After: "any"})
	}
	report.Differences = differences
	return report, err
}

func TestWarnOfWiderAccess(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	warnOfWiderAccess(&out, api.RestoreReport{Differences: []api.RestoreDifference{
		{Kind: "grant", Name: "a -> b tcp/22", After: "allowed"},
		{Kind: "grant", Name: "b -> a", Before: "allowed"},
		{Kind: "grant", Name: "c -> a", Snapshot: "allowed"},
		{Kind: "network", Name: "a --allow-from", Before: "none", After: "private"},
		{Kind: "network", Name: "a --internal", Before: "true", After: "false"},
		{Kind: "network", Name: "b --allow-from", Before: "private", After: "10.0.0.0/8"},
		{Kind: "network", Name: "b --internal", Before: "false", After: "true"},
		{Kind: "network", Name: "c --allow-from", Before: "private", After: "203.0.113.0/24"},
		{Kind: "network", Name: "d --allow-from", Snapshot: "any", Before: "none", After: "none"},
		{Kind: "port", Name: "25/tcp of node a", Snapshot: "mail:25 in network default"},
		{Kind: "port", Name: "2222/tcp of node a", After: "git:22 in network code"},
	}})
	const want = `warning: the restore adds the grant a -> b tcp/22
warning: the restore widens --allow-from of network a from none to private
warning: the restore lets the internal network a reach the outside
warning: the restore widens --allow-from of network c from private to 203.0.113.0/24
warning: the restore forwards port 2222/tcp of node a to git:22 in network code
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
