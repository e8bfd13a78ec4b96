package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Ping has a node send echo requests and calls do with the start, then with what came
// of each. It returns when all are accounted for, when ctx ends (its error) or with
// the error of do.
func (c *Client) Ping(ctx context.Context, r api.PingRequest, do func(api.PingMessage) error) error {
	return receive(ctx, c, c.connectivity.Ping, wire.FromPingRequest(r), func(m *stellarv1.ConnectivityPingResponse) error { return do(wire.ToPingMessage(m)) })
}

// TestConnectivity has the node test the cluster's paths and calls progress meanwhile.
func (c *Client) TestConnectivity(ctx context.Context, t api.ConnectivityTest, progress func(api.ConnectivityProgress)) (api.ConnectivityReport, error) {
	var report *api.ConnectivityReport
	err := receive(ctx, c, c.connectivity.Test, wire.FromConnectivityTest(t), func(m *stellarv1.ConnectivityTestResponse) error {
		got := wire.ToConnectivityMessage(m)
		if got.Progress != nil {
			progress(*got.Progress)
		}
		if got.Report != nil {
			report = got.Report
		}
		return nil
	})
	switch {
	case err != nil:
		return api.ConnectivityReport{}, err
	case report == nil:
		return api.ConnectivityReport{}, api.Errorf(api.CodeInternal, "%s ended the test without a report", c.name)
	}
	return *report, nil
}

// LendEndpoints asks the node for endpoints to test with and calls do with them. They
// are lent until ctx ends.
func (c *Client) LendEndpoints(ctx context.Context, t api.ConnectivityTest, do func(api.ConnectivityLoan)) error {
	return c.lend(ctx, &stellarv1.ConnectivityLendRequest{Own: t.Own, Limit: wire.FromConnectivityTest(t).GetLimit()}, do)
}

// LendForCheck is LendEndpoints for one temporary endpoint in the default network, and one in another
// network if the node has a subnet there.
func (c *Client) LendForCheck(ctx context.Context, network string, limit time.Duration, do func(api.ConnectivityLoan)) error {
	return c.lend(ctx, &stellarv1.ConnectivityLendRequest{Own: true, Limit: durationpb.New(limit), Network: network}, do)
}

func (c *Client) lend(ctx context.Context, req *stellarv1.ConnectivityLendRequest, do func(api.ConnectivityLoan)) error {
	return receive(ctx, c, c.connectivity.Lend, req, func(m *stellarv1.ConnectivityLendResponse) error {
		if m.GetNode() != nil {
			do(wire.ToConnectivityLoan(m))
		}
		return nil
	})
}

// GiveBackEndpoints ends a loan and returns when nothing is left of it.
func (c *Client) GiveBackEndpoints(ctx context.Context, loan string) error {
	_, err := c.connectivity.GiveBack(ctx, &stellarv1.ConnectivityGiveBackRequest{Loan: loan})
	return err
}

// ProbePaths has the node try paths and calls do with what came of each, in no order.
func (c *Client) ProbePaths(ctx context.Context, probes []api.ConnectivityProbe, do func(api.ConnectivityProbed)) error {
	req := &stellarv1.ConnectivityProbeRequest{Probes: wire.Each(probes, wire.FromConnectivityProbe)}
	return receive(ctx, c, c.connectivity.Probe, req, func(m *stellarv1.ConnectivityProbeResponse) error {
		do(wire.ToConnectivityProbed(m))
		return nil
	})
}
