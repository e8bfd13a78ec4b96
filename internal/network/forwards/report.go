package forwards

import (
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// pinDelay is how long a pin must stay unchanged before the listener replicates it. The delay lets a pin end that
	// rests on incomplete names, because a replicated pin stays, and raises the cluster's level.
	pinDelay = 2 * time.Second
	// pinTimeout limits how long the proposals of pins delay the next reports, as they do without a leader.
	pinTimeout = 10 * time.Second
)

// Report is what a node says about its choice among its own containers for another node's port.
//
// The listener cannot derive that choice, because it may have missed the order in which the containers started. So it
// asks for a report in each audit, and before it replicates a pin.
type Report struct {
	Container   string          // the container that gets the port, in the form of zone.Host.Owner; "" if there is none
	Pin, Former ipam.PortTarget // see History; an older node reports neither
}

// question identifies the forward about which the listener asks a node.
type question struct {
	port  ipam.PortForward
	added ipam.Revision
	node  ipam.NodeID
}

// questions returns the ports of the listener self whose target another node chooses. A closed port is none of them, so
// a report never opens a port.
func (d Directory) questions(self ipam.NodeID, all []Route) (open []question) {
	for _, r := range all {
		h := d.HistoryOf(r.ListenPort)
		leadsToOtherNode := r.Node == d.ByID(self).Name && r.Machine.ID != "" && r.Machine.ID != self
		leadsToReplica := h.Pin.Node != "" && h.Pin.Node != r.Machine.Name
		if leadsToOtherNode && !leadsToReplica && !r.PinChosen {
			open = append(open, question{r.PortForward, h.Added, r.Machine.ID})
		}
	}
	return open
}

// withReports returns the histories, which have adopted the choices of the reporting nodes.
func (d Directory) withReports(reports map[question]Report) []History {
	histories := slices.Clone(d.Histories)
	for q, r := range reports {
		i := slices.Index(d.Ports, q.port)
		if i < 0 || histories[i].Added != q.added {
			continue
		}
		h, node, running := &histories[i], d.ByID(q.node), d.named(q.port)
		c, runs := findContainer(running, containerKey{q.node, r.Container})
		if runs && c.Target != h.Present {
			h.Present, h.Container = c.Target, keyOf(c.Host)
		}
		if runs && node.Level < ipam.ChosenPinLevel && !d.admits(q.port, c.Target) {
			r.Pin = c.Target
		}
		if r.Pin.Node == node.Name && !r.Pin.IsSame(h.Pin) {
			h.Pin = r.Pin
		}
		_, formerRuns := findTarget(running, r.Former)
		hasReturned := runs && formerRuns && d.AreNamesakes(q.port, r.Former, c.Target)
		if hasReturned && r.Former.Node == node.Name {
			h.Former = r.Former
		}
	}
	return histories
}

// unreplicatedPins returns a command for each pin of the listener self that the replicated state lacks. It returns none
// while the cluster has a member that knows no pins.
func (d Directory) unreplicatedPins(self ipam.NodeID) (due []ipam.PinPortForward) {
	if slices.ContainsFunc(d.Machines, func(m Machine) bool { return m.Level < ipam.PortPinLevel }) {
		return nil
	}
	for _, f := range d.Ports {
		h := d.HistoryOf(f.ListenPort)
		if f.Node == d.ByID(self).Name && h.Pin.Node != "" && h.Pin != f.Pin {
			due = append(due, ipam.PinPortForward{Node: self, Port: f.ListenPort, Added: h.Added, Target: h.Pin})
		}
	}
	return due
}

// syncPins fetches the reports on this listener's ports, and writes its pins to the replicated state, until ctx ends. The
// pins apply meanwhile, so it retries a failed request quietly.
func (k *Keeper) syncPins(ctx context.Context, src Sources) {
	for chans.Wait(ctx, k.pinsDue) {
		all, before := k.Routes()
		open := before.questions(k.self, all)
		reports := k.fetchReports(ctx, src, open)
		if !slices.Equal(before.withReports(reports), before.Histories) {
			k.mu.Lock()
			k.reports = reports
			k.mu.Unlock()
			k.Changed()
		}
		if !chans.Sleep(ctx, pinDelay) {
			return
		}
		_, now := k.Routes()
		settled := before.unreplicatedPins(k.self)
		var ready []ipam.PinPortForward
		for _, c := range now.unreplicatedPins(k.self) {
			chans.Notify(k.pinsDue)
			lacksReport := slices.ContainsFunc(open, func(q question) bool { return q.port.ListenPort == c.Port && reports[q] == Report{} })
			if slices.Contains(settled, c) && !lacksReport {
				ready = append(ready, c)
			}
		}
		k.replicatePins(ctx, src, ready)
	}
}

// fetchReports asks each node once, and all nodes at the same time. A node that does not answer adds no report.
func (k *Keeper) fetchReports(ctx context.Context, src Sources, open []question) map[question]Report {
	byNode := map[ipam.NodeID][]question{}
	for _, q := range open {
		byNode[q.node] = append(byNode[q.node], q)
	}
	reports := map[question]Report{}
	var mu sync.Mutex // guards reports
	var asking sync.WaitGroup
	for node, questions := range byNode {
		asking.Go(func() {
			answers, err := src.Reports(ctx, node)
			if err != nil {
				k.log.Debug("cannot fetch the targets of forwarded ports, will retry", "node", node, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, q := range questions {
				reports[q] = answers[q.port.ListenPort]
			}
		})
	}
	asking.Wait()
	return reports
}

func (k *Keeper) replicatePins(ctx context.Context, src Sources, pins []ipam.PinPortForward) {
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	for _, c := range pins {
		if err := src.Propose(ctx, c); err != nil {
			k.log.Debug("cannot replicate the pin of a forwarded port, will retry", "port", c.Port.Port, "err", err)
		}
	}
}

// takeReports returns the reports that have arrived since the last call.
func (k *Keeper) takeReports() map[question]Report {
	k.mu.Lock()
	defer k.mu.Unlock()
	reports := k.reports
	k.reports = nil
	return reports
}
