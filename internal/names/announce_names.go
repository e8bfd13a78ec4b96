package names

import (
	"context"

	"stellar.io/stellar/ipam"
)

// announceNames proposes the LeaseNames that the state lacks or has wrongly. They have entries
// of their own, because the leader refuses them while a member is below their level.
func (a *Announcer) announceNames(ctx context.Context) error {
	if a.cfg.Names == nil {
		return nil
	}
	stored := map[ipam.Owner]bool{}
	a.cfg.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(a.cfg.Node) {
			for l := range s.NamedLeases(sub.SubnetKey) {
				stored[l.Owner] = true
			}
		}
	})
	want := a.cfg.Names(stored)
	var due []ipam.Command
	a.cfg.View(func(s *ipam.State) {
		for owner, names := range want {
			l, ok := s.LeaseByOwner(owner)
			if !ok || l.Node != a.cfg.Node || s.LeaseNames(l) == names {
				continue
			}
			sub, _ := s.Subnet(l.Subnet)
			due = append(due, ipam.SetLeaseNames{
				Fence: ipam.Fence{Subnet: l.Subnet, Node: a.cfg.Node, Epoch: sub.Epoch}, Addr: l.Addr, Owner: owner, Names: names,
			})
		}
	})
	return a.propose(ctx, due)
}
