package publish

import (
	"slices"
	"strconv"
	"strings"
)

// Range is ports that follow each other, on the host and in the container.
type Range struct {
	Port      // the first
	Count int // at least 1
}

// Ranges returns the ports as the fewest ranges.
func Ranges(ports []Port) []Range {
	var out []Range
	for _, p := range slices.SortedFunc(slices.Values(ports), byPlace) {
		if n := len(out) - 1; n >= 0 && !p.Dynamic() && out[n].at(out[n].Count) == p {
			out[n].Count++
			continue
		}
		out = append(out, Range{p, 1})
	}
	return out
}

// byPlace puts the ports of one address together.
func byPlace(a, b Port) int {
	if c := a.Address().Compare(b.Address()); c != 0 {
		return c
	}
	return compare(a, b)
}

// at returns the port that is i places after the first.
func (r Range) at(i int) Port {
	r.HostPort += uint16(i)
	r.Container += uint16(i)
	return r.Port
}

// Ports returns the ports of the range.
func (r Range) Ports() (ports []Port) {
	for i := range r.Count {
		ports = append(ports, r.at(i))
	}
	return ports
}

// String is the range as Parse reads it, always with the protocol.
func (r Range) String() string {
	if r.Dynamic() {
		return r.dynamicString()
	}
	host, container := span(r.HostPort, r.Count), span(r.Container, r.Count)
	return r.place() + host + ":" + container + "/" + r.ProtocolName()
}

func span(first uint16, count int) string {
	text := strconv.Itoa(int(first))
	if count > 1 {
		text += "-" + strconv.Itoa(int(first)+count-1)
	}
	return text
}

// Text joins ports as Parse reads them.
func Text(ports []Port) string {
	var list []string
	for _, r := range Ranges(ports) {
		list = append(list, r.String())
	}
	return strings.Join(list, ",")
}

// Warning says why the port is published for nobody; "" if it is. ipv6: the container has an IPv6
// address.
func (r Range) Warning(ipv6 bool) string {
	switch {
	case r.ServesIPv4():
		return ""
	case !r.ServesIPv6():
		return "port " + r.String() + " is not published: Linux cannot forward from ::1; use 127.0.0.1"
	case !ipv6:
		return "port " + r.String() + " is not published until the container has an IPv6 address (`stellar cluster set ipv6=on`)"
	}
	return ""
}

// Warnings returns those of the mappings, each as Parse reads it. An invalid mapping has none.
func Warnings(mappings []string, ipv6 bool) (warnings []string) {
	for _, field := range strings.Split(strings.Join(mappings, ","), ",") {
		ports, _ := parseField(strings.TrimSpace(field)) // Parse reports the error
		for _, r := range Ranges(ports) {
			if w := r.Warning(ipv6); w != "" {
				warnings = append(warnings, w)
				break
			}
		}
	}
	return warnings
}

// Describe lists the ports for people, and marks the private and the host-only ports.
func Describe(ports []Port) string {
	var list []string
	for _, r := range Ranges(ports) {
		text := strings.TrimPrefix(r.String(), Private+":")
		if r.Reach() != Anyone {
			text += " (" + r.Reach() + ")"
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}
