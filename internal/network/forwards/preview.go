package forwards

import (
	"maps"
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/ipam"
)

// expectTime is how long the listener takes a port for a new one after Expect.
const expectTime = time.Minute

// Expect tells the listener that an operator is adding a port. The listener may choose among the namesakes of such a
// port. It may not do so for a port that arrives with a backup, because that port has had a target already.
func (k *Keeper) Expect(l ipam.ListenPort) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.expected, func(_ ipam.ListenPort, at time.Time) bool { return time.Since(at) > expectTime })
	k.expected[l] = time.Now()
}

func (k *Keeper) isExpected(l ipam.ListenPort) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	at, expected := k.expected[l]
	return expected && time.Since(at) <= expectTime
}

// Preview returns the Directory as it is once f is stored, and f as that Directory has it. f may be stored already. If
// isNew is true, an operator is adding f, and the Directory has the pin that the listener is expected to choose. If
// f.PinChosen is true, it has the pin of f instead.
func (k *Keeper) Preview(v replica.View, f ipam.PortForward, isNew bool) (Directory, ipam.PortForward) {
	d := k.directoryAt(v)
	i := slices.IndexFunc(d.Ports, func(stored ipam.PortForward) bool { return stored.ListenPort == f.ListenPort })
	if i < 0 {
		i, d.Ports, d.Histories = len(d.Ports), append(d.Ports, f), append(d.Histories, History{Port: f.ListenPort})
	}
	if f.PinChosen || !f.SameTarget(d.Ports[i]) {
		d.Ports[i], d.Histories[i] = f, History{Port: f.ListenPort}
	}
	d.SetHosts(feeder.HostsOf(v.State))
	if listener := d.ByName(f.Node); isNew && listener.Level >= ipam.PortPinLevel {
		if listener.ID != k.self { // This node's history concerns only its own containers.
			d.Histories[i] = History{Port: f.ListenPort}
		}
		k.mu.Lock()
		planner := Planner{Directory: d, Self: listener.ID, Monitor: k.monitor}
		k.mu.Unlock()
		d.Histories[i] = planner.updatePin(d.Ports[i], d.Histories[i], true)
	}
	return d, d.Ports[i]
}

// directoryAt returns the Directory of a state with this node's histories. It leaves Hosts empty.
func (k *Keeper) directoryAt(v replica.View) Directory {
	_, previous := k.Routes()
	d := DirectoryOf(v)
	d.inherit(previous)
	return d
}
