package scenario

import "slices"

func (w *World) onlyServer() bool { return !w.Reelected && len(w.Members(w.IsServer)) == 1 }

// possible reports whether an event can happen now and has an outcome that the manual specifies.
func (w *World) possible(e Event) bool {
	n, servers := w.Nodes[e.Node], len(w.Members(w.IsServer))
	switch {
	case !n.Member:
		return e.Kind == Join && !n.Gone && w.Fault.Kind == ""
	case w.Fault.Kind != "":
		return w.possibleDuringFault(e)
	}
	switch e.Kind {
	case Join:
		return false
	case Attach, Detach:
		return w.mayChangeNetworks(e)
	case LineDown, BlockUDP:
		return len(w.Members(func(other int) bool { return !w.SameSite(other, e.Node) })) > 0
	case NewLease:
		return w.Kind(e.Node) == Home || w.Kind(e.Node) == Switch
	case RebootElsewhere:
		return w.Kind(e.Node) != Routed
	case NewPublicAddress:
		return w.Kind(e.Node) != Switch && w.Kind(e.Node) != Routed
	case Move:
		return w.Kind(e.Node) == Home && w.Sites[e.Site].Kind == Home && e.Site != n.Site
	case Promote:
		return !n.Server && servers < 3
	case Leave, Remove: // A cluster with two voters cannot lose either of them.
		keepsQuorum := !n.Server || !w.Reelected || servers >= 3
		return e.Node != 0 && len(w.Members()) > 2 && keepsQuorum
	case DamageStore:
		return !n.Server || servers >= 3 || !w.Reelected && (e.Node != 0 || servers == 1)
	case SetAllowFrom:
		return !w.Networks[e.Network].Internal && w.Networks[e.Network].AllowFrom != e.AllowFrom
	case AddLaptop:
		return w.Dialable(e.Node) && (w.Laptop.ID == 0 || w.Laptop.Removed)
	case RemoveLaptop:
		return w.Laptop.ID != 0 && !w.Laptop.Removed
	case MakeBackup:
		return e.Node == 0 && w.onlyServer()
	case Restore, RestoreElsewhere:
		return e.Node == 0 && w.onlyServer() && w.Backup != nil && w.survivorsKnowNetworks() && (e.Kind == Restore || w.Kind(0) != Routed)
	}
	return true
}

// mayChangeNetworks reports whether a container can join or leave a network. The container must keep at least one
// network, and a non-internal one if it publishes ports.
func (w *World) mayChangeNetworks(e Event) bool {
	c := w.Containers[e.Container]
	if c.Client == NerdctlCNI || c.Client == Compose || slices.Contains(c.Networks, e.Network) != (e.Kind == Detach) {
		return false
	}
	if c.Client == DockerBridge && e.Network == 0 {
		return false
	}
	next := w.After(e)
	return len(next.Containers[e.Container].Networks) > 0 && (c.Publish == "" || !next.internal(Source{FromContainer, e.Container}))
}

// possibleDuringFault reports whether an event can happen during a fault. Further faults and membership changes cannot.
func (w *World) possibleDuringFault(e Event) bool {
	if w.suffers(e.Node, PowerOff, StopAgent, StopContainerd) {
		return false
	}
	switch e.Kind {
	case Recreate, RestartAgent, KillAgent, RestartContainerd, FlushFirewall:
		return true
	case Reboot: // Rebooting a second voter would briefly break the quorum.
		return !w.Nodes[e.Node].Server || len(w.Members(w.IsServer, w.cutOff)) == 0
	case ChangeGrant:
		return w.Connected(e.Node)
	}
	return false
}

// survivorsKnowNetworks reports whether each network is in the backup or in use on another node.
func (w *World) survivorsKnowNetworks() bool {
	for i := len(w.Backup.Networks); i < len(w.Networks); i++ {
		if !slices.ContainsFunc(w.realContainers(), func(c Container) bool { return slices.Contains(c.Networks, i) && c.Node != 0 && w.Nodes[c.Node].Member }) {
			return false
		}
	}
	return true
}
