package external

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
)

// maxRanges limits the port ranges of one service. Each range costs a rule and a probe.
const maxRanges = 64

const hintPorts = "type ports and ranges with an optional /udp, such as --port 80,8000-8010,5683/udp"

// PortRange is a range of TCP or UDP ports, including both ends.
type PortRange struct {
	Protocol    uint8 // unix.IPPROTO_TCP or unix.IPPROTO_UDP
	First, Last uint16
}

// String returns the range as in "80/tcp" or "8000-8010/udp".
func (r PortRange) String() string {
	protocol := "tcp"
	if r.Protocol == unix.IPPROTO_UDP {
		protocol = "udp"
	}
	if r.First == r.Last {
		return fmt.Sprintf("%d/%s", r.First, protocol)
	}
	return fmt.Sprintf("%d-%d/%s", r.First, r.Last, protocol)
}

// MarshalText implements encoding.TextMarshaler.
func (r PortRange) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *PortRange) UnmarshalText(text []byte) (err error) {
	*r, err = parsePortRange(string(text))
	return err
}

// Ports is a list of ranges that do not overlap, sorted by protocol and port.
type Ports []PortRange

// ParsePorts reads items of the form PORT[-PORT][/tcp|/udp], and merges those that overlap. Each element of the list
// may hold several items, separated by commas. The error has the code api.CodeInvalid.
func ParsePorts(list []string) (Ports, error) {
	if len(list) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "an external service needs at least one port").WithHint(hintPorts)
	}
	var typed Ports
	for item := range strings.SplitSeq(strings.Join(list, ","), ",") {
		r, err := parsePortRange(item)
		if err != nil {
			return nil, err
		}
		typed = append(typed, r)
	}
	ports := typed.merged()
	if len(ports) > maxRanges {
		return nil, api.Errorf(api.CodeInvalid, "too many ports and ranges: %d (maximum %d)", len(ports), maxRanges).WithHint("join neighbouring ports into a range, such as 8000-8010")
	}
	return ports, nil
}

func parsePortRange(text string) (PortRange, error) {
	invalid := func(reason string) (PortRange, error) {
		return PortRange{}, api.Errorf(api.CodeInvalid, "invalid port: %s: %s", reason, input.Quote(text)).WithHint(hintPorts)
	}
	span, protocol, hasProtocol := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "/")
	r := PortRange{Protocol: unix.IPPROTO_TCP}
	switch {
	case protocol == "udp":
		r.Protocol = unix.IPPROTO_UDP
	case hasProtocol && protocol != "tcp":
		return invalid("the protocol is neither tcp nor udp")
	}
	if strings.Contains(span, ":") {
		return invalid("an external service keeps its port numbers")
	}
	firstText, lastText, isRange := strings.Cut(span, "-")
	if !isRange {
		lastText = firstText
	}
	first, firstErr := strconv.ParseUint(firstText, 10, 16)
	last, lastErr := strconv.ParseUint(lastText, 10, 16)
	if firstErr != nil || lastErr != nil || first == 0 {
		return invalid("a port is a number from 1 to 65535")
	}
	if last < first {
		return invalid("the range ends before it begins")
	}
	r.First, r.Last = uint16(first), uint16(last)
	return r, nil
}

// merged returns the ranges in order, with overlapping ranges joined. Neighbouring ranges stay apart, so that each is
// probed.
func (p Ports) merged() (out Ports) {
	order := func(a, b PortRange) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.First, b.First))
	}
	for _, r := range slices.SortedFunc(slices.Values(p), order) {
		last := len(out) - 1
		if last >= 0 && out[last:].Contains(r.Protocol, r.First) {
			out[last].Last = max(out[last].Last, r.Last)
			continue
		}
		out = append(out, r)
	}
	return out
}

// Contains reports whether a port is in one of the ranges.
func (p Ports) Contains(protocol uint8, port uint16) bool {
	return slices.ContainsFunc(p, func(r PortRange) bool { return r.Protocol == protocol && r.First <= port && port <= r.Last })
}

// With returns the ports together with a further range.
func (p Ports) With(r PortRange) Ports { return append(slices.Clone(p), r).merged() }

// Strings returns each range as PortRange.String does.
func (p Ports) Strings() []string {
	list := make([]string, len(p))
	for i, r := range p {
		list[i] = r.String()
	}
	return list
}

// String returns the ports as the value of --port, such as "80,5683/udp".
func (p Ports) String() string { return strings.ReplaceAll(strings.Join(p.Strings(), ","), "/tcp", "") }
