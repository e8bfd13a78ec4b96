package trace

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// A container of a connected network has Docker's interface, usually eth0, and Stellar's beside it. Only Docker's interface
// carries the traffic of its neighbours, and only Stellar's interface carries the traffic of other machines. This file
// explains the programs that are bound to one of the two interfaces.

// whatCapture labels the hop about a program that captures packets in a container.
const whatCapture = "capture"

// BoundListener returns the hop for a port whose sockets are all bound to other interfaces than ifname, on which the traced
// packets arrive. devices names the interface of each socket, with "" for a socket that is bound to none. The result is nil
// if a socket takes the packets, or if there is none.
//
// isNeighbour means that the source shares a Docker network with the container. Its programs then use Docker's address, while
// the trace has used Stellar's.
func BoundListener(f *Facts, ifname string, devices []string, isNeighbour bool) *api.TraceHop {
	if len(devices) == 0 || slices.Contains(devices, "") || slices.Contains(devices, ifname) {
		return nil
	}
	const fix = "configure the program to listen on all interfaces"
	bound := "the program listens only on the interface " + listDevices(devices)
	v := broken(cause.PortClosed, fix, "%s, but this connection arrives on %s", bound, ifname)
	if isNeighbour && slices.ContainsFunc(devices, func(device string) bool { return device != "lo" }) {
		v = warning(cause.PortClosed, fix, "%s, so it answers its neighbours at Docker's address, but not other machines, whose connections arrive on %s", bound, ifname)
	}
	return new(v.hop(f.Node, WhatConnection, fmt.Sprint(f.Port)))
}

// MissedByCapture returns a warning if programs of the container capture packets, but none of them on ifname, which the traced
// packets pass. devices names the interface of each capture, with "" for one on all interfaces.
func MissedByCapture(f *Facts, ifname string, devices []string) []api.TraceHop {
	if len(devices) == 0 || slices.Contains(devices, "") || slices.Contains(devices, ifname) {
		return nil
	}
	v := warning("", "let the program capture on the interface any, or on "+ifname+" too",
		"a program in the container captures on %s, and misses these packets, which pass %s", listDevices(devices), ifname)
	return []api.TraceHop{v.hop(f.Node, whatCapture, f.Local.String())}
}

func listDevices(devices []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(devices))), " and ")
}
