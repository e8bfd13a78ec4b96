package networks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// claimInterval is the time between two attempts to get a subnet.
	claimInterval = 5 * time.Second
	claimTimeout  = 3 * time.Second
)

// keepClaiming periodically requests a subnet in each operator-created network where this node has none. A subnet can be
// missing because the network was full when the node joined, or because a backup was restored. The loop also publishes this
// node's compose services.
func (m *Manager) keepClaiming(ctx context.Context) {
	for ok := ctx.Err() == nil; ok; ok = m.awaitClaim(ctx) {
		plan, caughtUp := m.read()
		if !caughtUp || m.cfg.Cluster.Barred() != nil {
			continue
		}
		full := map[string]error{}
		for _, n := range plan.Networks {
			if n.lacksSubnet() && m.byNetwork(n.Name) == nil {
				full[n.Name] = m.claim(ctx, n)
			}
		}
		m.full.Store(&full)
		m.recordMarkers(plan)
		m.projects.Publish(ctx)
	}
}

// awaitClaim waits for the next round of keepClaiming. It returns false if ctx ends first.
func (m *Manager) awaitClaim(ctx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-m.unpublished:
	case <-chans.TickWithin(claimInterval):
	}
	return ctx.Err() == nil
}

// claim asks the cluster to give this node a subnet in n. If a named network is full, claim asks to grow it. A request
// that is bound to fail is not sent, so that retries do not fill the Raft log.
//
// claim returns an error only if an operator has to act. Other failures are just logged, because the caller retries.
func (m *Manager) claim(ctx context.Context, n Network) (err error) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	var c ipam.Command
	m.cfg.Cluster.View(func(s *ipam.State) {
		switch _, reclaim := s.Generation(); {
		case reclaim:
		case s.SubnetAvailable(n.Name):
			c = ipam.ClaimSubnet{Node: m.cfg.Node, Network: n.Name}
		case !n.First():
			c, err = ipam.GrowNetwork{Node: m.cfg.Node, Network: n.Name}, s.CheckGrowth(n.Network)
		}
	})
	if err != nil {
		return fmt.Errorf("the network is full and cannot grow, because %w; on a control node, add a free prefix: stellar network set %s --add-subnet PREFIX", err, n.Name)
	}
	if c == nil {
		return nil
	}
	switch err := m.cfg.Cluster.Propose(ctx, c); {
	case errors.Is(err, ipam.ErrLimit):
		return err
	case err != nil:
		m.cfg.Logger.Debug("no subnet in a network yet", "network", n.Name, "err", err)
	}
	return nil
}

// whyFull returns the reason why this node cannot get a subnet in n, or nil if no reason is known.
func (m *Manager) whyFull(n Network) error {
	if full := m.full.Load(); full != nil && n.lacksSubnet() {
		return (*full)[n.Name]
	}
	return nil
}
