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

// cutOff reports whether the current fault may keep a node's agent from reaching other sites or from taking part in
// Raft.
func (w *World) cutOff(node int) bool {
	return w.suffers(node, PowerOff, StopAgent, LineDown) || w.IsServer(node) && w.suffers(node, FullDisk, ReadOnlyDisk)
}

// HasLeader reports whether the nodes that are not cut off are certain to have a leader. With three servers, all three
// vote. With fewer, only the first server votes (docs/cluster.md).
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

// Connected reports whether a node is certain to receive updates of the cluster's state.
func (w *World) Connected(node int) bool { return w.HasLeader() && !w.cutOff(node) }

// relayed reports whether two nodes need the relay: both are behind different NATs (index.md).
func (w *World) relayed(a, b int) bool { return !w.SameSite(a, b) && !w.Dialable(a) && !w.Dialable(b) }

// linked reports whether container traffic flows between two nodes (index.md). It flows even while agents are stopped
// (docs/index.md, "When something is down"). A rebooted node, however, needs a leader to restore its routes
// (internals/reliability.md, "What is not promised").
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

// SitePath returns the path that `route ls` must eventually show between two nodes of one site (index.md), or "" if any
// path is acceptable. Until the nodes have found each other they use the relay, so later events could interrupt their
// traffic.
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

// MayBePlain reports whether container traffic may be unencrypted within a site. Traffic over the internet is always
// encrypted (security.md, "Encryption").
func (w *World) MayBePlain() bool { return !w.Encrypt }

// Finding is a result of `stellar check`. An empty Subject stands for any.
type Finding struct {
	Code, Subject string
}

// Diagnosis is what `stellar check` says on one node.
type Diagnosis struct {
	Node int
	Must Finding   // the required finding, or zero if there is none
	May  []Finding // the only other findings that are allowed
}

// Diagnoses returns what `stellar check` says on each node whose agent runs (causes.md).
func (w *World) Diagnoses() (out []Diagnosis) {
	for _, n := range w.Members(w.On) {
		if w.suffers(n, StopAgent) || w.Old {
			continue
		}
		d := Diagnosis{Node: n, Must: w.cause(n)}
		if w.Dialable(n) && slices.ContainsFunc(w.Networks, func(nw Network) bool { return nw.AllowFrom == "any" }) {
			d.May = append(d.May, Finding{Code: "allow-from"})
		}
		d.May = slices.Concat(d.May, w.consequences(n), w.forwardFindings(n), w.namesakeFindings(), w.exitFindings())
		out = append(out, d)
	}
	return out
}

// faultCodes maps each fault to the finding code that other nodes report about the affected node.
var faultCodes = map[Kind]string{PowerOff: "peer-unreachable", LineDown: "peer-unreachable", StopAgent: "agent-down", BlockUDP: "udp-filtered"}

// localCodes maps faults to the finding codes that only the affected node reports.
var localCodes = map[Kind]string{StopContainerd: "containerd-down", FullDisk: "disk-full", ReadOnlyDisk: "data-dir"}

// cause returns the finding that node n must report for the current fault. Nodes that are unreachable only because
// their relay or server is down get no separate finding.
func (w *World) cause(n int) Finding {
	f := w.Fault
	switch {
	case f.Kind == "":
	case localCodes[f.Kind] != "":
		if n == f.Node {
			return Finding{Code: localCodes[f.Kind]}
		}
	case w.suffers(n, f.Kind) || w.Nodes[n].Nameless: // Accept any subject, because the node may know only the voters' IDs.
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
	if len(w.Members(w.IsServer)) >= 3 && len(w.Members(w.IsServer, w.cutOff)) > 0 { // One of three voters is missing.
		may = append(may, Finding{"quorum", "raft"})
	}
	allReplicasSuffer := !slices.ContainsFunc(w.Containers, func(c Container) bool {
		return c.Replica && w.linked(n, c.Node) && !w.suffers(c.Node, f.Kind)
	})
	if f.Kind != "" && allReplicasSuffer {
		may = append(may, Finding{"service-down", ServiceName})
	}
	if w.suffers(n, LineDown, BlockUDP) {
		may = append(may, Finding{Code: "dns-upstream"})
	}
	if w.Kind(n) == Routed && w.SameSite(n, f.Node) && f.Kind == PowerOff { // A powered-off node looks like a broken router.
		may = append(may, Finding{Code: "router"})
	}
	for _, other := range w.Members() {
		if code := faultCodes[f.Kind]; code != "" && w.suffers(other, f.Kind) != w.suffers(n, f.Kind) {
			may = append(may, Finding{code, w.Nodes[other].Name})
		}
		if w.Nodes[other].Unsynced { // The node has no tunnels yet, even if its agent answers.
			may = append(may, Finding{"peer-unreachable", w.Nodes[other].Name}, Finding{"udp-filtered", w.Nodes[other].Name})
		}
	}
	return may
}
