package zone

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/namedport"
)

// probePortName is the SRV name for the port of stellar.io/ready, unless stellar.io/ports declares that name.
const probePortName = "http"

// srvName is a name of the form _PORT._PROTOCOL.NAME.
type srvName struct {
	port     string // a number or a declared name, without the underscore
	protocol string // namedport.TCP or namedport.UDP
	name     string
}

// parseSRVName splits a lower-case name of the form _PORT._tcp.NAME or _PORT._udp.NAME.
func parseSRVName(full string) (_ srvName, ok bool) {
	if !strings.HasPrefix(full, "_") {
		return srvName{}, false
	}
	port, rest, _ := strings.Cut(full[1:], ".")
	protocol, name, ok := cutProtocol(rest)
	return srvName{port: port, protocol: protocol, name: name}, ok
}

// cutProtocol splits a name of the form _tcp.NAME or _udp.NAME.
func cutProtocol(full string) (protocol, name string, ok bool) {
	if name, ok := strings.CutPrefix(full, "_tcp."); ok {
		return namedport.TCP, name, true
	}
	if name, ok := strings.CutPrefix(full, "_udp."); ok {
		return namedport.UDP, name, true
	}
	return "", full, false
}

// cutPortPrefix splits an SRV prefix, such as "_80._tcp." or "_udp.", from a name. The prefix is empty if there is none.
func cutPortPrefix(full string) (prefix, name string) {
	if srv, ok := parseSRVName(full); ok {
		name = srv.name
	} else {
		_, name, _ = cutProtocol(full)
	}
	return full[:len(full)-len(name)], name
}

// portOf returns the port that the SRV name stands for in the container h, or 0 if h has no such port.
func (s srvName) portOf(h *Host) uint16 {
	if port := h.Ports.Lookup(s.port, s.protocol); port != 0 {
		return port
	}
	if s.port == probePortName && s.protocol == namedport.TCP {
		return h.Port
	}
	return 0
}

// addSRV answers an SRV query with one record for each address of the name that has the port. The caller has locked z.
func (z *Zone) addSRV(out *Answer, owner, full string, addrs []netip.Addr, v *view) {
	srv, ok := parseSRVName(full)
	if !ok {
		return
	}
	number, err := strconv.ParseUint(srv.port, 10, 16)
	isNumber := err == nil
	for _, a := range z.rotated(addrs) {
		h, port := z.hosts.get(a), uint16(number)
		if !isNumber {
			port = srv.portOf(&h)
		}
		if h.Name == "" || port == 0 {
			continue
		}
		target := z.srvTarget(&h, v)
		out.RRs = append(out.RRs, &dns.SRV{Hdr: header(owner, dns.TypeSRV), Weight: 1, Port: port, Target: target})
		out.Extra = append(out.Extra, &dns.A{Hdr: header(target, dns.TypeA), A: a.AsSlice()})
		out.Extra = append(out.Extra, addressRecords(target, dns.TypeAAAA, []netip.Addr{z.aaaaOf(h, v.client)})...)
	}
}

// srvTarget returns the name by which an SRV record leads to a container. Clients such as etcd store that name and pass it
// to their peers. So it is the container's own name, which outlasts its address, unless another container of its namespace
// has that name too, or the name means something else to the client. The caller has locked z.
func (z *Zone) srvTarget(h *Host, v *view) string {
	own := HostName(h.Name, h.Network)
	isNamesake := func(a netip.Addr) bool { return a != h.Addr && z.hosts.get(a).Namespace() == h.Namespace() }
	if slices.ContainsFunc(z.hostAddrs(own), isNamesake) || !z.meansExactly(own, []netip.Addr{h.Addr}, v) {
		return HostName(AddrLabel(h.Addr), h.Network)
	}
	return own
}
