package forwards

import (
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// GainedPorts returns the ports that will newly lead to one of the given containers or external services, which a command
// is about to add to this node. splits lists the split projects as they are after that command.
func (k *Keeper) GainedPorts(v replica.View, added []zone.Host, splits project.Splits) []ipam.PortForward {
	if len(v.PortForwards()) == 0 {
		return nil
	}
	d := k.directoryAt(v)
	d.Splits = splits
	d.SetHosts(feeder.HostsOf(v.State))
	return slices.DeleteFunc(slices.Clone(d.Ports), func(f ipam.PortForward) bool {
		return !slices.ContainsFunc(added, func(h zone.Host) bool { return isTarget(h, f) && d.gains(f, d.TargetOf(h)) })
	})
}

// gains reports whether f will newly lead to a target of this node that gets the name which f follows.
func (d Directory) gains(f ipam.PortForward, t ipam.PortTarget) bool {
	if !d.admits(f, t) {
		return false
	}
	pin, running := d.PinOf(f), d.Containers(f)
	// A namesake of a running target pins the port to that target.
	if pin.Node == "" && slices.ContainsFunc(running, func(c Container) bool { return d.AreNamesakes(f, c.Target, t) }) {
		return false
	}
	if t.External { // The same name can stand for another device each time.
		return true
	}
	runsAlready := slices.ContainsFunc(running, func(c Container) bool { return t.IsSame(c.Target) })
	returns := t.IsSame(pin) || len(running) == 0 && t.IsSame(d.HistoryOf(f.ListenPort).Present)
	return !runsAlready && !returns
}
