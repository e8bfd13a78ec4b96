package scenario

import (
	"math/rand/v2"
	"slices"
)

// Exit is the setting `stellar network set NETWORK --exit NODE` (networks.md). A scenario has at most one
// such network, and its exit is ExitNode.
type Exit struct {
	Used    bool // the scenario uses the setting at some time
	Network int
	Set     bool
}

// ExitNode is the node through which the network leaves. No event removes it from the cluster.
const ExitNode = 0

// exitStream selects a separate random stream for the exit and its events, so that they do not affect the rest of a
// scenario.
const exitStream = 31

// addExit randomly gives an exit to a network that another node uses for its internet access.
func (w *World) addExit(r *rand.Rand) {
	var networks []int
	for i, c := range w.realContainers() {
		if c.Node != ExitNode && w.Nodes[c.Node].Member && !w.internal(Source{FromContainer, i}) {
			networks = append(networks, w.primary(i))
		}
	}
	if len(networks) == 0 || !w.mayHaveExit() || r.IntN(100) >= 60 {
		return
	}
	backupIsCurrent := w.Backup != nil && w.Backup.Equal(w.Settings)
	w.Exit = Exit{Used: true, Network: networks[r.IntN(len(networks))], Set: r.IntN(100) < 75}
	if backupIsCurrent {
		w.Backup.Exit = w.Exit
	}
}

// mayHaveExit reports whether all other nodes reach ExitNode through a tunnel, and need no other gateway for the
// forwarded port.
func (w *World) mayHaveExit() bool {
	aloneOnItsSite := w.Kind(ExitNode) == Public || w.Kind(ExitNode) == Cloud
	return !w.Old && aloneOnItsSite && w.Forward.Node == ExitNode
}

// exitEvent randomly returns an event that sets or removes the exit.
func (w *World) exitEvent(r *rand.Rand) (e Event, ok bool) {
	percent := 30
	if w.Exit.Set {
		percent = 8
	}
	return Event{Kind: ToggleExit}, r.IntN(100) < percent && w.Exit.Used && w.Fault.Kind == ""
}

// usesExit reports whether a source is a container of the exit's network on another node than ExitNode. Its other
// networks do not matter.
func (w *World) usesExit(from Source, s Settings) bool {
	if !s.Exit.Set || from.Kind != FromContainer {
		return false
	}
	return w.NodeOf(from) != ExitNode && slices.Contains(w.networksOf(from), s.Exit.Network)
}

// LeavesByExit reports whether a path is a request to the internet that must arrive from ExitNode's address, or not at all.
func (w *World) LeavesByExit(p Path) bool {
	return p.At == AtInternet && w.usesExit(p.From, w.Settings)
}

// StaysBehindExit reports whether a path must not leave from its own node's address at any moment of an event.
func (w *World) StaysBehindExit(e Event, p Path) bool {
	// A node that is removed from the cluster drops its networks' settings.
	leavesCluster := e.Node == w.NodeOf(p.From) && slices.Contains([]Kind{Leave, Rejoin, Replace}, e.Kind)
	return w.LeavesByExit(p) && w.After(e).LeavesByExit(p) && !leavesCluster
}

// toPublicAddress reports whether a path leads to a public address that is not on the source's own node.
func (w *World) toPublicAddress(p Path) bool {
	switch p.At {
	case AtInternet, AtPublic:
		return true
	case AtLAN:
		return w.Host(p) != w.NodeOf(p.From) && (p.IPv6 || w.Kind(w.Host(p)) != Home)
	}
	return false
}

// MayUseExit reports whether the exit's rules may apply to a path.
func (w *World) MayUseExit(p Path) bool {
	return w.usesExit(p.From, w.Settings) && w.toPublicAddress(p)
}

// takesExit reports whether a path leads through the exit. The addresses of the exit node and of the LAN keep their
// usual routes (internals/kernel.md, "Exits").
func (w *World) takesExit(p Path, s Settings) bool {
	if !w.usesExit(p.From, s) {
		return false
	}
	from, to := w.NodeOf(p.From), w.Host(p)
	switch p.At {
	case AtInternet:
		return true
	case AtPublic:
		return to != ExitNode
	case AtLAN:
		onOneSwitch := w.Kind(to) != Routed || from%2 == to%2
		return w.SameSite(from, to) && w.Kind(to) != Home && !(p.IPv6 && onOneSwitch)
	}
	return false
}

// exitIsUp reports whether the tunnel from a path's source to ExitNode works, and that node reaches the internet.
func (w *World) exitIsUp(p Path) bool {
	return w.linked(w.NodeOf(p.From), ExitNode) && !w.suffers(ExitNode, LineDown, BlockUDP)
}

// resolverIsBehindDeadExit reports whether a source's queries for outside names may need an exit that does not work.
// Docker sends them to the public resolver from the container's own network namespace, so they use the exit.
// Stellar's DNS server sends them from the host.
func (w *World) resolverIsBehindDeadExit(from Source) bool {
	query := Path{From: from, At: AtInternet}
	return w.Bridged(from) && w.MayUseExit(query) && !w.exitIsUp(query)
}

// mayInterruptExit reports whether an event may interrupt a path because the path passes ExitNode before or after it.
func (w *World) mayInterruptExit(e Event, p Path) bool {
	next := w.After(e)
	if !w.MayUseExit(p) && !next.MayUseExit(p) {
		return false
	}
	switch e.Kind {
	case ToggleExit, Restore, RestoreElsewhere: // Open connections end when the setting changes.
		return true
	case Attach, Detach:
		return e.Container == p.From.Index
	}
	return slices.Contains(w.disturbed(e), ExitNode)
}

// exitFindings returns the findings that `stellar check` may report about the exit.
func (w *World) exitFindings() (may []Finding) {
	if w.Exit.Set && w.Fault.Kind != "" {
		may = append(may, Finding{Code: "exit"})
	}
	return may
}
