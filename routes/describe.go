package routes

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// describe writes a route as ip(8) does, so that it can be found there.
func describe(r nlx.Route, name func(index int) string) string {
	var b strings.Builder
	if r.Type != unix.RTN_UNICAST {
		b.WriteString(cmp.Or(typeNames[r.Type], "type "+strconv.Itoa(int(r.Type))) + " ")
	}
	b.WriteString(r.Dst.String())
	if r.TOS != 0 {
		fmt.Fprintf(&b, " tos 0x%02x", r.TOS)
	}
	if r.Via.IsValid() {
		fmt.Fprintf(&b, " via %s", r.Via)
	}
	if r.Index != 0 {
		fmt.Fprintf(&b, " dev %s", name(r.Index))
	}
	fmt.Fprintf(&b, " proto %s", cmp.Or(protocolNames[r.Protocol], strconv.Itoa(int(r.Protocol))))
	if r.Metric != 0 {
		fmt.Fprintf(&b, " metric %d", r.Metric)
	}
	return b.String()
}

// typeNames and protocolNames follow iproute2.
var typeNames = map[uint8]string{
	unix.RTN_UNREACHABLE: "unreachable", unix.RTN_BLACKHOLE: "blackhole", unix.RTN_PROHIBIT: "prohibit", unix.RTN_THROW: "throw",
}

var protocolNames = map[uint8]string{
	unix.RTPROT_KERNEL: "kernel", unix.RTPROT_BOOT: "boot", unix.RTPROT_STATIC: "static",
	unix.RTPROT_RA: "ra", unix.RTPROT_ZEBRA: "zebra", unix.RTPROT_BIRD: "bird",
	unix.RTPROT_DHCP: "dhcp", unix.RTPROT_BGP: "bgp", unix.RTPROT_OSPF: "ospf",
}
