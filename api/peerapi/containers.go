package peerapi

import (
	"context"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
)

// ContainersFunc streams encoded reports of this node's containers in a network. It calls send with the current report
// and again after each change, until ctx ends or send fails. It sends nothing while discovery is disabled for the
// network.
type ContainersFunc func(ctx context.Context, network string, send func(report []byte) error) error

func (h *handler) WatchContainers(ctx context.Context, m *peerv1.WatchContainersRequest, out *connect.ServerStream[peerv1.WatchContainersResponse]) error {
	if h.containers == nil {
		return rpc.Error(api.Errorf(api.CodeConflict, "this node does not report containers"))
	}
	return rpc.Error(h.containers(ctx, m.GetNetwork(), func(report []byte) error {
		// Authorize each report: the calling node may have been removed from the cluster since it opened the stream.
		if c, ok := h.currentCaller(ctx); !ok || c.grant(out.Conn().Spec().Procedure) == Deny {
			return denied(c, "node %q may no longer read containers", c.Name)
		}
		return out.Send(&peerv1.WatchContainersResponse{Report: report})
	}))
}

// WatchContainers streams the peer's list of containers in a network. The callback receives each version of the list as
// an encoded report. WatchContainers runs until ctx ends, the stream breaks or the callback fails. It always returns an
// error.
func (c *Client) WatchContainers(ctx context.Context, network string, each func(report []byte) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.peer().WatchContainers(ctx, &peerv1.WatchContainersRequest{Network: network})
	if err != nil {
		return c.fail(ctx, err)
	}
	defer func() {
		cancel() // Otherwise Close would wait for the stream's end.
		_ = stream.Close()
	}()
	for stream.Receive() {
		if err := each(stream.Msg().GetReport()); err != nil {
			return err
		}
	}
	if err := stream.Err(); err != nil {
		return c.fail(ctx, err)
	}
	return api.Errorf(api.CodeUnreachable, "%s closed the stream", c.name)
}
