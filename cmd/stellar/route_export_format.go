package main

import (
	"fmt"
	"strings"
)

// exportFormat is the syntax of a router.
type exportFormat struct {
	header, footer string
	add            func(exported) string
	// withdraw returns a line that succeeds whether or not the router has the route. It is nil
	// where loading an export replaces the whole of the last one.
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
		// "route del" would end the batch where the route is missing.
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

// text adds before it withdraws, so that a moved subnet is never without a route. Uncertain
// routes come last, because ip -batch stops at the first gateway that is off its links.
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
