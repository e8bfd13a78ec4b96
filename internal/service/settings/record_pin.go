package settings

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// pinAuditInterval is the time after which a round notices a new leader or a dead machine.
	pinAuditInterval = 10 * time.Second
	// pinTimeout limits one round, which blocks without a leader.
	pinTimeout = 10 * time.Second
)

// PinSources are the inputs of a RecordPinner.
type PinSources struct {
	Cluster Cluster
	Self    ipam.NodeID
	Leads   func() bool
	Peers   func() monitor.Snapshot // tells which machines are dead
	// VoidsPin reports whether this node has removed an external service since a record was pinned to it.
	VoidsPin func(service string, pinned ipam.Revision) bool
}

// RecordPinner maintains the pins of the DNS records. On the leader, it pins a record that has no pin once exactly one owner
// has the target's name, and lets each pin follow its owner's replicas. On every node, it voids the pins of the external
// services that this node has removed.
type RecordPinner struct {
	loop *loop.Loop
	log  *slog.Logger
}

// NewRecordPinner returns a RecordPinner that has not started.
func NewRecordPinner(log *slog.Logger) *RecordPinner {
	return &RecordPinner{loop: loop.New(loop.Config{MinPause: time.Second, MinRetry: time.Second, MaxRetry: pinAuditInterval}), log: log}
}

// Changed requests a round after a change of the records, the hosts or the nodes. It does not block.
func (p *RecordPinner) Changed() { p.loop.Wake() }

// Run maintains the pins until ctx ends.
func (p *RecordPinner) Run(ctx context.Context, src PinSources) error {
	p.loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		err := src.syncPins(ctx)
		if err != nil {
			p.log.Debug("cannot update the pin of a DNS record, will retry", "err", err)
		}
		return loop.NextTick(pinAuditInterval), err
	})
	return nil
}

// syncPins proposes the pending changes of the pins. It goes on after a failure, and returns the errors.
func (src PinSources) syncPins(ctx context.Context) (err error) {
	var commands []ipam.Command
	leads, peers := src.Leads(), src.Peers()
	src.Cluster.View(func(s *ipam.State) {
		commands = src.voidedPins(s)
		// During a reclaim, the state may lack the containers that make a name ambiguous.
		if c, _ := s.Cluster(); leads && !c.Reclaim && s.MembersHaveLevel(ipam.RecordPinLevel) {
			commands = append(commands, pinUpdates(s, peers)...)
		}
	})
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	for batch := range slices.Chunk(commands, ipam.MaxCommands) {
		err = errors.Join(err, src.Cluster.Propose(ctx, batch[0], batch[1:]...))
	}
	return err
}

// voidedPins returns a command for each pin that names an external service that this node has removed.
func (src PinSources) voidedPins(s *ipam.State) (commands []ipam.Command) {
	self, _ := s.Node(src.Self)
	for name := range s.Names() {
		pin := s.RecordPin(name)
		namesOwnService := pin.Owner.External && pin.Owner.Node == self.Name
		if namesOwnService && !pin.Void && src.VoidsPin(pin.Owner.Name, pin.Changed) {
			commands = append(commands, ipam.VoidRecordPin{Node: src.Self, Name: name, Pinned: pin.Changed})
		}
	}
	return commands
}

// pinUpdates returns a command for each record whose pin the leader must set or move.
func pinUpdates(s *ipam.State, peers monitor.Snapshot) (commands []ipam.Command) {
	targets, owners := zone.TargetsOf(s, peers), zone.OwnersOf(s)
	for name, value := range s.Names() {
		target, pin := targets.Find(value), s.RecordPin(name)
		if target == nil || pin.Void {
			continue
		}
		update := ipam.PinRecord{Name: name, Target: value, From: pin.Owner}
		if pin.Owner == (ipam.NameOwner{}) {
			update.To = soleOwner(owners, name, target)
		} else {
			update.To = follow(owners, pin.Owner, slices.DeleteFunc(owners.HostsOf(pin.Owner, target.Running), targets.IsDead))
		}
		if update.To != update.From {
			commands = append(commands, update)
		}
	}
	return commands
}

// soleOwner returns the owner of a record's target if it runs, and if no other owner has the name, not even a stopped one.
// It returns the zero owner if another record has the target's name, because the user may have meant that record.
func soleOwner(owners zone.Owners, record string, target *zone.Target) ipam.NameOwner {
	all := owners.Select(slices.Concat(target.Running, target.Stopped), "")
	namesOtherRecord := slices.ContainsFunc(target.RecordKeys, func(key string) bool { return key != record })
	if len(all) != 1 || len(target.Running) == 0 || namesOtherRecord {
		return ipam.NameOwner{}
	}
	return all[0].NameOwner
}

// follow returns the pin that the pinned owner's running replicas on live machines call for.
func follow(owners zone.Owners, pin ipam.NameOwner, alive []zone.Host) ipam.NameOwner {
	if len(alive) == 0 {
		return pin
	}
	pinned := slices.IndexFunc(alive, func(h zone.Host) bool { return pin.IsSame(owners.Of(&h)) })
	return owners.Follow(pin, &alive[max(pinned, 0)], alive)
}
