package feeder

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// replicate keeps this node's names and services up to date in the replicated state until ctx ends. It blocks while there is no leader.
func (a *Announcer) replicate(ctx context.Context) {
	var lastErr error
	retry := time.AfterFunc(offerRetry, func() { chans.Notify(a.announce) })
	defer retry.Stop()
	for chans.Wait(ctx, a.announce) {
		began := time.Now()
		names, services := a.dueCommands()
		planning := time.Since(began)
		// Services go into separate log entries, so that a refusal of the names does not hold them up.
		err := errors.Join(a.propose(ctx, names), a.propose(ctx, services))
		if err != nil && lastErr == nil && ctx.Err() == nil {
			a.cfg.Logger.Info("cannot publish container names and services to the cluster yet, will retry", "err", err)
		}
		lastErr = err
		retry.Stop()
		if err != nil {
			retry.Reset(offerRetry)
		}
		chans.Sleep(ctx, min(max(offerPause, (refreshDivisor-1)*planning), probeSoon)) // Planning reads all endpoints.
	}
}

// dueCommands returns the commands that bring the local endpoints' names and services up to date. It skips endpoints whose
// leases have not been replicated yet. They are retried when the lease appears in the state.
func (a *Announcer) dueCommands() (names, services []ipam.Command) {
	a.cfg.View(func(s *ipam.State) {
		for _, o := range a.latest.Load().offers {
			l, ok := s.Lease(o.Addr)
			ownsLease := ok && l.Owner == o.Owner && l.Node == a.cfg.Node
			if !ownsLease || l.State == ipam.Cooling {
				continue
			}
			if c := planNames(s, l, o); c != nil {
				names = append(names, c)
			}
			if c := planService(s, l, o); c != nil {
				services = append(services, c)
			}
		}
	})
	return names, services
}

// propose proposes commands in batches.
func (a *Announcer) propose(ctx context.Context, due []ipam.Command) error {
	for batch := range slices.Chunk(due, ipam.MaxCommands/4) {
		if err := a.cfg.Propose(ctx, batch[0], batch[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// NamesOf returns the names of a lease as the replicated state is to have them.
func NamesOf(l directory.Lease) ipam.LeaseNames {
	return zone.Marks{Connected: l.Connected, ServiceByLabel: l.ServiceByLabel, ComposeService: l.ComposeService}.AddTo(l.Names)
}

func planNames(s *ipam.State, l ipam.Lease, o *offer) ipam.Command {
	stored, names := s.LeaseNames(l), NamesOf(o.Lease)
	if !o.Known || stored == names {
		return nil
	}
	return ipam.SetLeaseNames{Fence: fenceOf(s, l), Addr: l.Addr, Owner: l.Owner, Names: names}
}

func planService(s *ipam.State, l ipam.Lease, o *offer) ipam.Command {
	stored := s.Service(l)
	// A service's name and port come from the container's labels. Until the labels have been read, o.service holds
	// remembered values that may be out of date. During that time, propose a change only if it is limited to readiness.
	changesDefinition := stored.Name != o.service.Name || stored.Port != o.service.Port
	mayBeStale := !o.Known && changesDefinition
	if stored == o.service || mayBeStale {
		return nil
	}
	return ipam.SetService{Fence: fenceOf(s, l), Addr: l.Addr, Owner: l.Owner, Service: o.service}
}

func fenceOf(s *ipam.State, l ipam.Lease) ipam.Fence {
	sub, _ := s.Subnet(l.Subnet)
	return ipam.Fence{Subnet: l.Subnet, Node: l.Node, Epoch: sub.Epoch}
}
