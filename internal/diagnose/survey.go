package diagnose

import (
	"context"
	"errors"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/check"
)

// Survey asks all agents for their status, their services and their forwarded ports, which it probes. check.Survey finds
// the problems in the result. Unlike CheckHost, Survey creates no endpoint and waits for no change in progress. It
// fails only while this node is not ready.
func (b *Backend) Survey(ctx context.Context) (check.Answers, error) {
	p, err := b.parts()
	if err != nil {
		return check.Answers{}, err
	}
	own, err := b.node.Status(ctx)
	if err != nil {
		return check.Answers{}, err
	}
	a := check.Answers{Node: b.id.Name, Status: map[string][]api.Check{b.id.Name: own.Checks}}
	var servicesErr, forwardsErr error
	var asking sync.WaitGroup
	asking.Go(func() {
		a.Services, servicesErr = b.node.Services(ctx, "")
		isUnreported := func(s api.ExternalService) bool { return s.State == api.ExternalUnknown }
		a.External = b.checkExternal(ctx, slices.DeleteFunc(slices.Clone(a.Services.External), isUnreported))
	})
	asking.Go(func() { a.Forwards, forwardsErr = b.node.PortForwards(ctx, api.PortForwardQuery{Probe: true}) })
	if p.Removed() == nil { // The other nodes do not answer a removed one, which says nothing about them.
		asking.Go(func() { a.Peers, _ = b.askPeers(ctx, p, p.Routes.Wants()) })
		status := func(ctx context.Context, c *client.Client) (api.StatusReport, error) { return c.Status(ctx) }
		for _, answer := range membership.AskPeers(ctx, p, 2*nowTimeout, status) {
			if answer.Err == nil {
				a.Status[answer.Node.Name] = answer.Value.Checks
			}
		}
	}
	asking.Wait()
	return a, errors.Join(servicesErr, forwardsErr)
}
