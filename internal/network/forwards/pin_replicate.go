package forwards

import (
	"context"
	"maps"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// pinDelay is how long a pin must stay unchanged before the listener replicates it. The delay lets a pin end that
	// rests on incomplete names, because a replicated pin stays, and raises the cluster's level.
	pinDelay = 2 * time.Second
	// pinTimeout limits each request of replicatePins.
	pinTimeout = 10 * time.Second
)

// unreplicatedPins returns a command for each pin of the listener self that the replicated state lacks. While the cluster
// has an older member, it returns only the pins to a whole node, which are never proposed.
func (d Directory) unreplicatedPins(self ipam.NodeID) (due []ipam.PinPortForward) {
	hasOlderMember := slices.ContainsFunc(d.Machines, func(m Machine) bool { return m.Level < ipam.PortPinLevel })
	for _, f := range d.Ports {
		h := d.historyOf(f.ListenPort)
		isUnreplicated := f.Node == d.ByID(self).Name && h.Pin.Node != "" && h.Pin != f.Pin
		if isUnreplicated && (!hasOlderMember || isWholeNode(h.Pin)) {
			due = append(due, ipam.PinPortForward{Node: self, Port: f.ListenPort, Added: h.Added, Target: h.Pin})
		}
	}
	return due
}

// replicatePins writes this listener's pins to the replicated state until ctx ends. The pins apply meanwhile, so it
// retries a failed request quietly.
func (k *Keeper) replicatePins(ctx context.Context, src Sources) {
	for chans.Wait(ctx, k.pinsDue) {
		_, before := k.Routes()
		if !chans.Sleep(ctx, pinDelay) {
			return
		}
		_, now := k.Routes()
		settled := before.unreplicatedPins(k.self)
		for _, c := range now.unreplicatedPins(k.self) {
			chans.Notify(k.pinsDue)
			if !slices.Contains(settled, c) {
				continue
			}
			if err := k.replicatePin(ctx, src, c, now.ByName(c.Target.Node).ID); err != nil {
				k.log.Debug("cannot replicate the pin of a forwarded port, will retry", "port", c.Port.Port, "err", err)
			}
		}
	}
}

// replicatePin proposes one pin. For a pin to a whole node, it asks that node for the port's container instead.
func (k *Keeper) replicatePin(ctx context.Context, src Sources, c ipam.PinPortForward, targetNode ipam.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	if !isWholeNode(c.Target) {
		return src.Propose(ctx, c)
	}
	owner, err := src.ContainerOn(ctx, targetNode, c.Port)
	if err != nil {
		return err
	}
	k.mu.Lock()
	k.reported[c.Port] = containerKey{targetNode, owner}
	k.mu.Unlock()
	k.Changed()
	return nil
}

// takeReported returns the containers that other nodes have reported since the last call.
func (k *Keeper) takeReported() map[ipam.ListenPort]containerKey {
	k.mu.Lock()
	defer k.mu.Unlock()
	reported := maps.Clone(k.reported)
	clear(k.reported)
	return reported
}

// withReported returns the histories, in which each pin to a whole node is narrowed to the container that the node uses.
func (d Directory) withReported(reported map[ipam.ListenPort]containerKey) []History {
	histories := slices.Clone(d.Histories)
	for i, f := range d.Ports {
		if !isWholeNode(histories[i].Pin) {
			continue
		}
		if c, runs := findContainer(d.named(f), reported[f.ListenPort]); runs {
			histories[i].Pin = c.Target
		}
	}
	return histories
}
