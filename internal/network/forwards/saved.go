package forwards

import (
	"cmp"
	"reflect"
	"slices"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// saved is the content of the Keeper's state file. The file is needed after a restart, when the local replica of the
// cluster state may be outdated, or empty until a leader answers.
type saved struct {
	Position  replica.Position `json:"position"`
	Directory Directory        `json:"directory"`
	// Spec is the most recent forwarding configuration for the kernel, and Boot is the host's boot ID at that time.
	// Spec is discarded after a reboot, because Docker then assigns new container addresses.
	Spec portforward.Spec `json:"spec"`
	Boot string           `json:"boot"`
}

// SameAs ignores Position, which changes with each Raft log entry.
func (s saved) SameAs(other saved) bool {
	if !s.NeedsFile() {
		return !other.NeedsFile()
	}
	s.Position = other.Position
	return reflect.DeepEqual(s, other)
}

// NeedsFile reports whether the cluster has forwarded ports.
func (s saved) NeedsFile() bool { return len(s.Directory.Ports) > 0 }

// history is what the state files of levels 7 and 8 hold about the targets of one port.
type history struct {
	Added ipam.Revision `json:"added"`
	// Present is the target to which the port leads or last led, and Container is the container that it used.
	Present   ipam.NameOwner `json:"present"`
	Container containerKey   `json:"container"`
	Pin       ipam.NameOwner `json:"pin"` // It may not be replicated. At level 7 it may name only a node.
}

// load reads the state file of the node self. If an earlier release wrote the file, load derives a pin for each port, so
// that the port keeps its target.
func load(file string, self ipam.NodeID) (saved, error) {
	var s saved
	var old struct {
		Directory struct {
			Histories []history `json:"histories"`
		} `json:"directory"`
	}
	for _, into := range []any{&s, &old} {
		if err := atomicfile.ReadJSON(file, into); err != nil {
			return saved{}, err
		}
	}
	d := &s.Directory
	if len(d.Stored) == len(d.Ports) {
		return s, nil
	}
	p := Planner{Directory: *d, Self: self, Last: s.Spec}
	d.Stored = make([]Stored, len(d.Ports))
	for i, f := range d.Ports {
		h := p.historyFromSpec(f)
		if len(old.Directory.Histories) == len(d.Ports) {
			h = old.Directory.Histories[i]
		}
		d.Stored[i], d.Ports[i].PortPin = Stored{Added: h.Added, PortPin: f.PortPin}, p.derivePin(f, h)
	}
	return s, nil
}

// derivePin returns the pin for a port of an earlier release: the target to which it leads, or else its pin, or else its
// last target.
func (p Planner) derivePin(f ipam.PortForward, h history) ipam.PortPin {
	to, pin := p.lastDestination(f), h.Present
	if h.Container.Owner != "" {
		pin.Namespace = zone.NamespaceOf(h.Container.Owner)
	}
	pinned := cmp.Or(h.Pin, f.Pin)
	namesTarget := pinned.Name != "" || pinned.Service != ""
	if !to.Addr.IsValid() && namesTarget && !pinned.IsSame(pin) {
		pin = pinned
	}
	hidesClients := pin.External || to.Delivery.Masquerade
	return ipam.PortPin{Pin: pin, Masquerade: hidesClients && NeedsMasquerade(f)}
}

// historyFromSpec finds a port's present target in the Spec of a release that kept no histories. A listener's Spec names
// only the node of a remote container, so the result is a guess until that node has reported.
func (p Planner) historyFromSpec(f ipam.PortForward) history {
	to := p.lastDestination(f)
	for _, c := range p.named(f) {
		isUsed := slices.Contains(c.Leases, to.Addr) || slices.Contains(c.Leases, to.Delivery.Lease)
		if c.Node != p.Self {
			isUsed = to.Addr.IsValid() && p.ByID(c.Node).Transit == to.Addr
		}
		if isUsed {
			return history{Present: c.Target}
		}
	}
	return history{}
}
