package main

import (
	"fmt"
	"strings"
)

// exportFormat describes how to write routes in the configuration language of one kind of router.
type exportFormat struct {
	header, footer string
	add            func(exported) string
	// withdraw returns a command that removes the route, and that also succeeds if the route is missing. It is nil if
	// the router replaces all earlier routes when it loads an export.
	withdraw func(exported) string
}

var exportFormats = map[string]exportFormat{
	"iproute2": {
		add: func(r exported) string {
			if !r.Via.IsValid() {
				return fmt.Sprintf("route replace blackhole %s metric 4294967295", r.Destination)
			}
			return fmt.Sprintf("route replace %s via %s", r.Destination, r.Via)
		},
		// Use "route flush", because "route del" would abort the batch if the route is missing.
		withdraw: func(r exported) string {
			if !r.Via.IsValid() {
				return fmt.Sprintf("route flush exact %s type blackhole proto boot", r.Destination)
			}
			return fmt.Sprintf("route flush exact %s via %s proto boot", r.Destination, r.Via)
		},
	},
	"frr": {add: frrRoute, withdraw: func(r exported) string { return "no " + frrRoute(r) }},
	"bird": {
		header: "protocol static stellar {\n  ipv4;\n", footer: "}\n",
		add: func(r exported) string {
			if !r.Via.IsValid() {
				return fmt.Sprintf("  route %s blackhole;", r.Destination)
			}
			return fmt.Sprintf("  route %s via %s;", r.Destination, r.Via)
		},
	},
}

func frrRoute(r exported) string {
	if !r.Via.IsValid() {
		return fmt.Sprintf("ip route %s blackhole 254", r.Destination)
	}
	return fmt.Sprintf("ip route %s %s", r.Destination, r.Via)
}

// text formats an export. It adds new routes before it withdraws old routes, so that a moved subnet always has a route.
// Routes whose gateway may be unreachable come last, because `ip -batch` stops at the first error.
func (f exportFormat) text(e export) string {
	var b strings.Builder
	lines := func(line func(exported) string, list []exported) {
		for _, r := range list {
			b.WriteString(line(r) + "\n")
		}
	}
	lines(f.add, e.routes)
	if f.withdraw != nil {
		lines(f.withdraw, e.withdrawn)
	}
	lines(f.add, e.uncertain)
	return f.header + b.String() + f.footer
}
