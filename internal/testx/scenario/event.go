package scenario

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is a kind of event.
type Kind string

// These events cause a Fault.
const (
	PowerOff       Kind = "power off"
	LineDown       Kind = "line down"
	BlockUDP       Kind = "block UDP"
	StopAgent      Kind = "stop agent"
	StopContainerd Kind = "stop containerd"
)

var faults = []Kind{PowerOff, LineDown, BlockUDP, StopAgent, StopContainerd}

// These events reboot a node with a disk that cannot be written, which is a Fault.
const (
	FullDisk     Kind = "reboot with a full disk"
	ReadOnlyDisk Kind = "reboot with a read-only disk"
)

// These events are over when their commands return.
const (
	Repair             Kind = "repair"
	Recreate           Kind = "recreate container"
	Attach             Kind = "attach container"
	Detach             Kind = "detach container"
	RestartAgent       Kind = "restart agent"
	KillAgent          Kind = "kill agent"
	RestartContainerd  Kind = "restart containerd"
	Reboot             Kind = "reboot"
	RebootElsewhere    Kind = "reboot with a new address"
	NewLease           Kind = "new LAN address"
	NewPublicAddress   Kind = "new public address"
	Move               Kind = "move to another home"
	FlushFirewall      Kind = "reload firewall"
	RestoreFirewall    Kind = "save and load all rules"
	Join               Kind = "join"
	Promote            Kind = "promote"
	Leave              Kind = "leave"
	Remove             Kind = "remove dead node"
	ChangeGrant        Kind = "change grant"
	SetAllowFrom       Kind = "set allow-from"
	ToggleEncrypt      Kind = "toggle encryption"
	ToggleIPv6         Kind = "toggle IPv6"
	ToggleForward      Kind = "add or remove the forwarded port"
	SetAllowList       Kind = "set the forwarded port's allow-list"
	ToggleExternalPort Kind = "add or remove a port of external service"
	ToggleExit         Kind = "set or remove the exit"
	AddLaptop          Kind = "add laptop"
	RemoveLaptop       Kind = "remove laptop"
	DamageStore        Kind = "damage store"
	DamageJournal      Kind = "damage journal"
	MakeBackup         Kind = "make backup"
	Restore            Kind = "restore lost server"
	RestoreElsewhere   Kind = "restore lost server at a new address"
	Upgrade            Kind = "upgrade all nodes"
)

// These events happen only in the scenarios of GenerateConnected.
const (
	Rejoin  Kind = "remove running node and join again"
	Replace Kind = "replace lost node"
)

// Event is one step of a scenario.
type Event struct {
	Kind Kind
	Node int // the affected node, or the node that runs the command

	Container int       // for Recreate, Attach, Detach and ToggleExternalPort
	Site      int       // for Move
	Grant     Grant     // for ChangeGrant, which toggles this grant
	Network   int       // for SetAllowFrom, Attach and Detach
	AllowFrom string    // for SetAllowFrom
	Clients   AllowList // for SetAllowList
}

// DescribeEvent returns a readable description of an event. Call it before the event is applied.
func (w *World) DescribeEvent(e Event) string {
	text := fmt.Sprintf("node %s: %s", w.Nodes[e.Node].Name, e.Kind)
	switch e.Kind {
	case Repair:
		text += " of " + string(w.Fault.Kind)
	case SetAllowList:
		text += fmt.Sprintf(" to %q", e.Clients)
	case Recreate, ToggleExternalPort:
		text += " " + w.Containers[e.Container].Name
	case Attach, Detach:
		text += fmt.Sprintf(" %s, network %s", w.Containers[e.Container].Name, w.Networks[e.Network].Name)
	case ChangeGrant:
		text += fmt.Sprintf(" from %s to %s, port %q, allow %t", w.Networks[e.Grant.From].Name, w.Networks[e.Grant.To].Name, e.Grant.Port, !slices.Contains(w.Grants, e.Grant))
	case SetAllowFrom:
		text += fmt.Sprintf(" of %s to %s", w.Networks[e.Network].Name, e.AllowFrom)
	}
	return text
}

// After returns the world after an event.
func (w *World) After(e Event) *World {
	next := w.Clone()
	next.apply(e)
	return next
}

func (w *World) apply(e Event) {
	n := &w.Nodes[e.Node]
	switch e.Kind {
	case PowerOff, LineDown, BlockUDP, StopAgent, StopContainerd:
		w.Fault = Fault{e.Kind, e.Node, w.clone()}
	case FullDisk, ReadOnlyDisk:
		w.Fault, n.Rebooted = Fault{e.Kind, e.Node, w.clone()}, true
	case Repair:
		w.repair()
	case Recreate:
		w.Containers[e.Container].Recreated = w.Fault.Kind != ""
	case Attach:
		c := &w.Containers[e.Container]
		c.Networks = append(slices.Clone(c.Networks), e.Network)
		if c.Client == DockerBridge {
			slices.Sort(c.Networks)
		}
	case Detach:
		c := &w.Containers[e.Container]
		c.Networks = slices.DeleteFunc(slices.Clone(c.Networks), func(n int) bool { return n == e.Network })
	case Reboot:
		n.Rebooted, n.Unsynced = w.Fault.Kind != "", !w.Connected(e.Node)
		fallthrough
	case RestartAgent, KillAgent:
		n.Nameless = n.Server && !w.Connected(e.Node)
	case Move:
		n.Site = e.Site
	case Join:
		n.Member, n.Server = true, !n.Follow && w.CanServe(e.Node)
	case Promote:
		n.Server = w.CanServe(e.Node)
	case Leave, Remove:
		n.Member, n.Server, n.Gone = false, false, e.Kind == Remove
		fallthrough
	case Rejoin:
		w.Forward.Open = w.Forward.Open && w.Forward.Node != e.Node
		w.Forward.Void = w.Forward.Void && w.Forward.Open
		w.voidForward(e.Node)
		fallthrough
	case Replace: // The new machine inherits the forwarded port, but not the laptop (docs/cluster.md).
		w.Laptop.Removed = w.Laptop.Removed || w.Laptop.Via == e.Node
	case ChangeGrant:
		if i := slices.Index(w.Grants, e.Grant); i >= 0 {
			w.Grants = slices.Delete(w.Grants, i, i+1)
		} else {
			w.Grants = append(w.Grants, e.Grant)
		}
	case SetAllowFrom:
		w.Networks[e.Network].AllowFrom = e.AllowFrom
	case ToggleEncrypt:
		w.Encrypt = !w.Encrypt
	case ToggleIPv6:
		w.IPv6 = !w.IPv6
	case ToggleForward:
		w.Forward.Open, w.Forward.ByAlias, w.Forward.Void = !w.Forward.Open, false, false
	case ToggleExit:
		w.Exit.Set = !w.Exit.Set
	case SetAllowList:
		w.Forward.Clients = e.Clients
	case ToggleExternalPort:
		c := &w.Containers[e.Container]
		c.ListsSecondPort = !c.ListsSecondPort
	case AddLaptop:
		w.Laptop = Laptop{ID: w.Laptop.ID + 1, Via: e.Node}
	case RemoveLaptop:
		w.Laptop.Removed = true
	case DamageStore:
		if n.Server && len(w.Members(w.IsServer)) == 1 { // The only server is repaired from a new backup.
			w.Backup = nil
		}
	case MakeBackup:
		w.Backup = new(w.clone())
	case Restore, RestoreElsewhere:
		w.restore()
	case Upgrade:
		w.Old = false
	}
	w.Reelected = w.Reelected || len(w.Members(w.IsServer)) >= 3
}

// CanServe reports whether the servers can dial a node (docs/cluster.md).
func (w *World) CanServe(node int) bool { return w.Dialable(node) || w.SameSite(node, 0) }

func (w *World) repair() {
	w.Fault = Fault{}
	for i := range w.Nodes {
		w.Nodes[i].Rebooted, w.Nodes[i].Unsynced, w.Nodes[i].Nameless = false, false, false
	}
	for i := range w.Containers {
		w.Containers[i].Recreated = false
	}
}

// restore models a restore from the backup (docs/internals/cluster.md, "What a recovery brings back"). Newer settings are
// lost, but revoked grants and removed clients stay revoked, and an exit stays set. A network created after the backup
// returns with allow-from none.
func (w *World) restore() {
	backup := w.Backup
	for i := range w.Networks {
		w.Networks[i].AllowFrom = "none"
		if i < len(backup.Networks) {
			w.Networks[i].AllowFrom = backup.Networks[i].AllowFrom
		}
	}
	w.Grants = slices.DeleteFunc(w.Grants, func(g Grant) bool { return !slices.Contains(backup.Grants, g) })
	w.Encrypt, w.IPv6 = backup.Encrypt, backup.IPv6
	w.Laptop.Removed = w.Laptop.Removed || w.Laptop.ID != backup.Laptop.ID
	w.Forward = w.Forward.restored(backup.Forward)
	w.Exit.Set = w.Exit.Set || backup.Exit.Set
	w.Backup = nil
}

// MayOpen reports whether the manual allows a forbidden path to be open briefly during an event.
func (w *World) MayOpen(e Event, p Path) bool {
	// A host reaches all containers, but not an unlisted port of an external service. While the host lacks the cluster's
	// routes, its probes of that port would take the default route.
	hostToExternal := p.From.Kind == FromHost && p.At == AtContainer && w.IsExternal(p.To)
	if hostToExternal && slices.Contains(w.disturbed(e), p.From.Index) {
		return true
	}
	switch e.Kind {
	case FlushFirewall: // firewalls.md, "Saving and reloading"
		return slices.Contains(w.ends(p), e.Node)
	case Rejoin: // The reset removes the machine's routes, so its packets take the default route until it has joined.
		return w.NodeOf(p.From) == e.Node
	case Restore, RestoreElsewhere: // Revocations are lost until a surviving node reports them (recovery.md).
		backup := w.clone()
		backup.Grants, backup.Laptop, backup.IPv6 = w.Backup.Grants, w.Backup.Laptop, w.IPv6 || w.Backup.IPv6
		backup.Forward.Open, backup.Forward.Clients = w.Backup.Forward.Open, w.Backup.Forward.Clients
		return w.permits(p, backup).Verdict != Forbidden || w.reroutes(e, p)
	}
	return false
}

// reroutes reports whether an event changes the interface by which a path leaves its container.
func (w *World) reroutes(e Event, p Path) bool {
	if p.From.Kind != FromContainer || len(w.networksOf(p.From)) == 1 && e.Kind != Attach {
		return false
	}
	next := w.After(e)
	if p.At == AtContainer {
		return w.SourceNetwork(p) != next.SourceNetwork(p)
	}
	return w.primary(p.From.Index) != next.primary(p.From.Index)
}

// primary returns the network that has a container's default route and its published ports.
func (w *World) primary(container int) int {
	networks := w.Containers[container].Networks
	return networks[max(0, slices.IndexFunc(networks, func(n int) bool { return !w.Networks[n].Internal }))]
}

// ends returns the nodes at the ends of a path.
func (w *World) ends(p Path) []int {
	if p.At == AtInternet {
		return []int{w.NodeOf(p.From)}
	}
	if p.Forwarded {
		return []int{w.NodeOf(p.From), w.Containers[p.To].Node, w.Forward.Node}
	}
	return []int{w.NodeOf(p.From), w.Containers[p.To].Node}
}

// MayInterrupt reports whether an event may interrupt a path that works before and after it.
func (w *World) MayInterrupt(e Event, p Path) bool {
	if w.mayInterruptExit(e, p) {
		return true
	}
	if p.Forwarded {
		return w.mayInterruptForwarded(e, p)
	}
	if e.Kind == Recreate {
		return p.From == Source{FromContainer, e.Container} || p.At != AtInternet && p.To == e.Container
	}
	if w.reroutes(e, p) {
		return true
	}
	if e.Kind == Attach || e.Kind == Detach { // the ports move with the default route
		return p.At != AtContainer && p.At != AtInternet && w.primary(p.To) != w.After(e).primary(p.To)
	}
	ends := w.ends(p)
	relayed := p.At == AtContainer && ends[0] >= 0 && w.relayed(ends[0], ends[1])
	if e.Kind == Restore || e.Kind == RestoreElsewhere { // recovery.md: only direct paths are promised
		direct := w.insideSite(p) && (ends[0] == ends[1] || !p.IPv6 && !w.Encrypt && !w.Backup.Encrypt)
		return p.At == AtContainer && ends[0] >= 0 && !direct || slices.Contains(ends, e.Node)
	}
	return slices.ContainsFunc(w.disturbed(e), func(n int) bool {
		if relayed && w.Dialable(n) { // This node may be the relay, or may become the relay.
			return true
		}
		if e.Kind == NewPublicAddress && w.Kind(n) != Public && w.insideSite(p) {
			return false
		}
		return slices.Contains(ends, n) && e.Kind != Repair && !slices.Contains(faults, e.Kind)
	})
}

// MayChangeSource reports whether an event may move a host's path to a container into the tunnel.
// Only new sockets get the source address that the tunnel accepts.
func (w *World) MayChangeSource(e Event, p Path) bool {
	if e.Kind != ToggleEncrypt || w.Encrypt || p.IPv6 {
		return false
	}
	return p.From.Kind == FromHost && p.At == AtContainer && w.insideSite(p) && w.NodeOf(p.From) != w.Containers[p.To].Node
}

// MayMoveOrigin reports whether an event may change an origin's address, or the path that selects it, for a while.
func (w *World) MayMoveOrigin(e Event, o Origin) bool {
	mayChangePaths := len(w.disturbed(e)) > 0 || e.Kind == Restore || e.Kind == RestoreElsewhere
	return o.Of.Kind == FromHost && mayChangePaths
}

// insideSite reports whether a path stays within one site, without using the internet.
func (w *World) insideSite(p Path) bool {
	ends := w.ends(p)
	return len(ends) == 2 && p.From.Kind != FromLaptop && p.From.Kind != FromInternet && w.SameSite(ends[0], ends[1])
}

// MayChange reports whether an event may temporarily change a DNS answer that is the same before and after the event.
func (w *World) MayChange(e Event, l Lookup) bool {
	if e.Kind == Restore || e.Kind == RestoreElsewhere {
		return true
	}
	if e.Kind == Attach || e.Kind == Detach {
		ownQualifiedLookup := l.From == Source{FromContainer, e.Container} && strings.Contains(l.Name, ".")
		return !slices.Equal(w.candidates(l), w.After(e).candidates(l)) || ownQualifiedLookup
	}
	return w.MayInterrupt(e, Path{From: l.From, At: AtInternet}) || slices.ContainsFunc(w.candidates(l), func(c Endpoint) bool {
		return w.MayInterrupt(e, Path{From: l.From, To: c.Container, At: AtContainer, Network: c.Network})
	})
}

// disturbed returns the nodes whose traffic an event may interrupt. Restarts, damaged files,
// upgrades and changed settings interrupt nothing (internals/reliability.md).
func (w *World) disturbed(e Event) []int {
	kind := e.Kind
	if kind == Repair {
		kind = w.Fault.Kind
	}
	switch kind {
	case LineDown, BlockUDP, NewPublicAddress:
		return w.Members(func(n int) bool { return w.SameSite(n, e.Node) })
	case PowerOff, Reboot, FullDisk, ReadOnlyDisk, RebootElsewhere, NewLease, Move, FlushFirewall, Join, Leave, Remove, Rejoin, Replace:
		return []int{e.Node}
	}
	return nil
}
