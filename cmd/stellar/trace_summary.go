package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
)

// summarizeTrace prints a short form of the trace for a terminal. It shows the path if the path works, and otherwise the
// broken hops. The returned error determines the command's exit code.
func summarizeTrace(w io.Writer, spec api.TraceSpec, t api.Trace) error {
	lines := []string{endLabel(spec.From, t.From) + " → " + endLabel(spec.To, t.To)}
	if t.Cause == nil {
		lines = append(lines, pathLines(t.Hops)...)
	}
	lines = append(lines, problemLines(t)...)
	if t.Cause == nil && t.Unjudged == "" {
		lines = append(lines, verdict(t)+" (-o wide lists them)")
	}
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, printable(line)); err != nil {
			return err
		}
	}
	switch {
	case t.Cause != nil:
		return api.Errorf(api.CodeUnhealthy, "the path is broken at hop %d", t.Cause.Hop).WithHint("-o wide lists all hops")
	case t.Unjudged != "":
		return api.Errorf(api.CodeUnhealthy, "no broken hop found, but not all hops could be checked").WithHint("-o wide lists all hops")
	}
	return nil
}

// endLabel formats the trace's source or destination: the name that the user has typed, the address and the node.
func endLabel(typed string, e api.TraceEnd) string {
	if !e.Address.IsValid() && e.Kind != api.TraceOutside {
		return typed + " on " + e.Node
	}
	switch e.Kind {
	case api.TraceOutside:
		return e.Address.String()
	case api.TraceHost:
		return fmt.Sprintf("node %s (%s)", e.Node, addrCell(e.Address))
	}
	if _, err := api.ParseAddress(typed); err == nil || typed == e.Container || typed == e.String() {
		typed = subjectCell(e.String())
	}
	return fmt.Sprintf("%s (%s) on %s", typed, addrCell(e.Address), e.Node)
}

// pathLines formats the path of a request. It returns one line per node, which lists the interfaces that the request
// passes through. Further lines describe other parts of the path, such as a tunnel.
func pathLines(hops []api.TraceHop) (lines []string) {
	var nodes, notes []string
	interfaces := map[string][]string{}
	for _, h := range hops {
		if note := "  fast path: " + h.Detail; h.What == "fast path" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
		if h.Direction != api.TraceThere || h.State != api.TraceOK {
			continue
		}
		switch h.What {
		case "host end", "bridge", "uplink":
			if interfaces[h.Node] == nil {
				nodes = append(nodes, h.Node)
			}
			interfaces[h.Node] = slices.Compact(append(interfaces[h.Node], h.Subject))
		case "tunnel", "networks", "allowed sources", "probe", "client", trace.WhatPort, trace.WhatPath, trace.WhatProgram, trace.WhatConnection, trace.WhatExternal, trace.WhatExit,
			trace.WhatNetworkMode:
			notes = append(notes, "  "+h.What+": "+h.Detail)
		case "source address":
			if h.Masqueraded {
				notes = append(notes, "  source address: masqueraded")
			}
		}
	}
	for _, node := range nodes {
		lines = append(lines, "  on "+node+": "+strings.Join(interfaces[node], " → "))
	}
	return append(lines, notes...)
}

// problemLines describes each problem once, even if it affects both directions. If a hop is broken, warnings and
// unchecked hops are omitted, because they are usually consequences. A problem of a service is always included.
func problemLines(t api.Trace) (lines []string) {
	seen := map[[3]string]bool{}
	for _, h := range t.Hops {
		key := [3]string{h.Node, h.Code, h.Detail}
		followsFromCause := t.Cause != nil && h.State != api.TraceBroken && h.What != trace.WhatService
		if h.State == api.TraceOK || followsFromCause || seen[key] {
			continue
		}
		seen[key] = true
		direction := "request"
		if h.Direction == api.TraceBack {
			direction = "reply"
		}
		lines = append(lines,
			fmt.Sprintf("%s at hop %d of %d (%s), on node %s: %s %s", h.State, h.Hop, len(t.Hops), direction, h.Node, h.What, subjectCell(h.Subject)),
			fmt.Sprintf("  %s: %s", cmp.Or(h.Code, "reason"), h.Detail))
		if h.Mend != "" {
			lines = append(lines, "  fix: "+h.Mend)
		}
		if caveat := cause.Caveat(h.Caveat).Line(); caveat != "" {
			lines = append(lines, caveat)
		}
	}
	return lines
}
