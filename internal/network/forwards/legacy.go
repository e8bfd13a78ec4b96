package forwards

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// A port that was added below ipam.PortTargetLevel has a legacy pin, or none. Each node derives the port's target from its
// own state file, and obeys that target as a pin. The listener then replicates that pin.

// Report is what a target's node knows about another node's port with a legacy pin.
type Report struct {
	Pin        ipam.NameOwner // the target to which that node delivers the port; zero if it delivers nothing
	Masquerade bool           // the port hid its clients at that node's upgrade
}

// inherit copies the derived pins from the previous Directory. A change of the replicated pin overrules the derived one,
// also if an exact restore has removed that pin.
func (d *Directory) inherit(previous Directory) {
	for i, stored := range d.Stored {
		if !stored.IsLegacy() {
			continue
		}
		f := &d.Ports[i]
		f.Masquerade = f.Pin.External && NeedsMasquerade(*f)
		j := slices.IndexFunc(previous.Ports, f.SameTarget)
		if j < 0 {
			continue
		}
		derived, before := previous.Ports[j], previous.Stored[j]
		wasAddedAgain := before.Added != stored.Added && before.Added != ipam.Revision{}
		pinStands := before.Pin == stored.Pin && before.PinChosen == stored.PinChosen || stored.Pin.IsSame(derived.Pin)
		if before.IsLegacy() && !wasAddedAgain && pinStands {
			f.PortPin = derived.PortPin
		}
	}
}

// completeLegacy turns the update of a listener's route into one that replaces a legacy pin.
func (p Planner) completeLegacy(u pinUpdate, r Route) pinUpdate {
	if u.To.External {
		u.To.Namespace = external.Namespace
	}
	u.To.Namespace, u.To.Connected = cmp.Or(u.To.Namespace, ipam.DefaultNamespace), false
	u.Masquerade = r.Masquerade
	if node := cmp.Or(r.Machine.ID, p.ByName(u.To.Node).ID); node != p.Self {
		u.ask, u.isOpen = node, r.Machine.ID != ""
	}
	return u
}

// withReports returns the commands of the updates. The listener cannot know which of its containers another node has
// chosen, or whether that container sees its clients, so it asks each such node once. It leaves out the updates of a node
// that does not answer, and returns the errors. A report never opens a closed port.
func withReports(ctx context.Context, fetch FetchReports, updates []pinUpdate) (commands []ipam.UpdatePortPin, err error) {
	reports, failed := map[ipam.NodeID]map[ipam.ListenPort]Report{}, map[ipam.NodeID]error{}
	for _, u := range updates {
		if _, asked := failed[u.ask]; u.ask != "" && !asked {
			reports[u.ask], failed[u.ask] = fetch(ctx, u.ask)
			err = errors.Join(err, failed[u.ask])
		}
		if failed[u.ask] != nil {
			continue
		}
		report := reports[u.ask][u.Port]
		if u.isOpen && report.Pin.Node == u.To.Node && report.Pin.Namespace != "" {
			u.To = report.Pin
		}
		u.Masquerade = u.Masquerade || report.Masquerade
		commands = append(commands, u.UpdatePortPin)
	}
	return commands, err
}
