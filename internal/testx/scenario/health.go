package scenario

import "slices"

// On reports whether a node is a member that is switched on.
func (w *World) On(node int) bool {
	return w.Nodes[node].Member && !w.suffers(node, PowerOff)
}

// suffers reports whether the current fault is of one of the kinds and affects the node.
func (w *World) suffers(node int, kinds ...Kind) bool {
	f := w.Fault
	if f.Kind == LineDown || f.Kind == BlockUDP {
		return slices.Contains(kinds, f.Kind) && w.SameSite(node, f.Node)
	}
	return slices.Contains(kinds, f.Kind) && node == f.Node
}

// cutOff reports whether a node's agent cannot talk to other sites, or may take no part in Raft.
func (w *World) cutOff(node int) bool {
	return w.suffers(node, PowerOff, StopAgent, LineDown) || w.IsServer(node) && w.suffers(node, FullDisk, ReadOnlyDisk)
}

// HasLeader reports whether the nodes that are not cut off certainly have a leader. Three servers
// vote; with fewer, the first one votes alone (operations/nodes.md).
func (w *World) HasLeader() bool {
	lost := w.Members(w.IsServer, w.cutOff)
	switch {
	case len(lost) == 0:
		return true
	case len(w.Members(w.IsServer)) >= 3:
		return len(lost) == 1
	}
	return !w.Reelected && !slices.Contains(lost, 0)
}

// Connected reports whether a node certainly follows the cluster's state.
func (w *World) Connected(node int) bool { return w.HasLeader() && !w.cutOff(node) }

// relayed reports whether two nodes need the relay: both are behind different NATs (sites.md).
func (w *World) relayed(a, b int) bool { return !w.SameSite(a, b) && !w.Dialable(a) && !w.Dialable(b) }

// linked reports whether containers' packets pass between two nodes (sites.md). Neither needs its
// agent for that (concepts.md, "When something is down"), but after a reboot routes return with
// the leader (reliability.md, "What is not promised").
func (w *World) linked(a, b int) bool {
	up := func(n int) bool { return w.On(n) && !w.Nodes[n].Unsynced }
	tunnels := func(n int) bool { return up(n) && !w.suffers(n, LineDown, BlockUDP) }
	switch {
	case a == b:
		return w.On(a)
	case w.SameSite(a, b):
		return up(a) && up(b)
	case !tunnels(a) || !tunnels(b):
		return false
	case !w.relayed(a, b):
		return true
	}
	// Any dialable node may be the relay, and only a leader can choose another.
	working := len(w.Members(w.Dialable, tunnels))
	return working == len(w.Members(w.Dialable)) || working > 0 && w.HasLeader()
}

// SitePath returns the path that `route ls` shows between two nodes of one site, once they
// have found each other (sites.md); "": any. Until then they depend on the relay, so later events
// may interrupt them.
func (w *World) SitePath(a, b int) string {
	switch {
	case a == b || !w.SameSite(a, b) || w.Old || w.Fault.Kind != "":
		return ""
	case w.Encrypt:
		return "tunnel"
	case w.Kind(a) == Routed:
		return "router"
	}
	return "direct"
}

// MayBePlain reports whether containers' packets may cross a site's switch unencrypted. They
// never cross the internet so (sites.md, "Encryption").
func (w *World) MayBePlain() bool { return !w.Encrypt }

// Finding is a result of `stellar check`. An empty Subject stands for any.
type Finding struct {
	Code, Subject string
}

// Diagnosis is what `stellar check` says on one node.
type Diagnosis struct {
	Node int
	Must Finding   // the cause; zero: there is none
	May  []Finding // its consequences, and warnings; anything else is wrong
}

// Diagnoses returns what `stellar check` says on each node whose agent runs (troubleshooting.md).
func (w *World) Diagnoses() (out []Diagnosis) {
	for _, n := range w.Members(w.On) {
		if w.suffers(n, StopAgent) || w.Old {
			continue
		}
		d := Diagnosis{Node: n, Must: w.cause(n)}
		if w.Dialable(n) && slices.ContainsFunc(w.Networks, func(nw Network) bool { return nw.AllowFrom == "any" }) {
			d.May = append(d.May, Finding{Code: "allow-from"})
		}
		d.May = slices.Concat(d.May, w.consequences(n), w.forwardFindings(n))
		out = append(out, d)
	}
	return out
}

// faultCodes are the codes by which a node reports another that the fault affects.
var faultCodes = map[Kind]string{PowerOff: "peer-unreachable", LineDown: "peer-unreachable", StopAgent: "agent-down", BlockUDP: "udp-filtered"}

// localCodes are those of the faults that only their own node reports.
var localCodes = map[Kind]string{StopContainerd: "containerd-down", FullDisk: "disk-full", ReadOnlyDisk: "data-dir"}

// cause returns the finding by which node n must name the fault. Nodes behind a relay or a server
// that is down get no finding of their own.
func (w *World) cause(n int) Finding {
	f := w.Fault
	switch {
	case f.Kind == "":
	case localCodes[f.Kind] != "":
		if n == f.Node {
			return Finding{Code: localCodes[f.Kind]}
		}
	case w.suffers(n, f.Kind) || w.Nodes[n].Nameless: // it names the silent voters by their ids
		return Finding{Code: faultCodes[f.Kind]}
	default:
		return Finding{faultCodes[f.Kind], w.Nodes[f.Node].Name}
	}
	return Finding{}
}

// consequences returns the other findings that the fault explains on node n.
func (w *World) consequences(n int) (may []Finding) {
	f := w.Fault
	if !w.Connected(n) {
		may = append(may, Finding{Code: "no-leader"})
	}
	if w.suffers(n, LineDown, BlockUDP) {
		may = append(may, Finding{Code: "dns-upstream"})
	}
	if w.Kind(n) == Routed && w.SameSite(n, f.Node) && f.Kind == PowerOff { // it looks the same
		may = append(may, Finding{Code: "router"})
	}
	for _, other := range w.Members() {
		if code := faultCodes[f.Kind]; code != "" && w.suffers(other, f.Kind) != w.suffers(n, f.Kind) {
			may = append(may, Finding{code, w.Nodes[other].Name})
		}
		if w.Nodes[other].Unsynced { // it has no tunnels yet, whether or not its agent can be asked
			may = append(may, Finding{"peer-unreachable", w.Nodes[other].Name}, Finding{"udp-filtered", w.Nodes[other].Name})
		}
	}
	return may
}
