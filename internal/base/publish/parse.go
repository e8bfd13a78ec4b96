package publish

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// MaxPorts is how many ports a container may publish.
const MaxPorts = 1024

// reserved are ports of TCP that no container gets, with what they are for: whoever publishes
// them locks the operator or the cluster out, whether or not something listens just now.
var reserved = map[uint16]string{22: "SSH", 9640: "Stellar's agents"}

// Parse reads ports as Docker writes them, separated by commas: HOST-PORT:CONTAINER-PORT,
// with an address of the host or the word private before it, and /udp behind it. Both
// ports may be ranges of one length. Without a host port, or with a range of them for one port
// of the container, the result is dynamic. The list is sorted and names each port once. An error
// says what to type instead.
func Parse(text string) ([]Port, error) {
	var list []Port
	for field := range strings.SplitSeq(text, ",") {
		ports, err := parseField(strings.TrimSpace(field))
		if err != nil {
			return nil, err
		}
		if len(list)+len(ports) > MaxPorts {
			return nil, errTooMany
		}
		list = append(list, ports...)
	}
	return Merge(list)
}

var errTooMany = fmt.Errorf("more than %d ports: publish fewer, or let a proxy on the host forward them", MaxPorts)

// Merge joins lists, of which several may name the same port. It returns an error where they
// disagree about one. A port at 0.0.0.0 and the same at :: become one of both families.
func Merge(lists ...[]Port) ([]Port, error) {
	all := joinFamilies(slices.Concat(lists...))
	slices.SortFunc(all, compare)
	all = slices.Compact(all)
	if len(all) > MaxPorts {
		return nil, errTooMany
	}
	for i, p := range all {
		for _, q := range all[i+1:] {
			if q.HostPort != p.HostPort {
				break
			}
			if p.Overlaps(q) {
				return nil, fmt.Errorf("%s and %s use the same host port: remove one of them", p, q)
			}
		}
	}
	return all, nil
}

// joinFamilies gives both families to the ports that the list has for both.
func joinFamilies(list []Port) []Port {
	has := make(map[Port]bool, len(list))
	for _, p := range list {
		has[p] = true
	}
	for i, p := range list {
		with := func(f Family) bool {
			p.Family = f
			return has[p]
		}
		if with(Both) || with(IPv4) && with(IPv6) {
			list[i].Family = Both
		}
	}
	return list
}

func compare(a, b Port) int {
	rank := func(p Port) int {
		if p.Private {
			return 1
		}
		return 0
	}
	// Fixed ports come first, so that those that overlap are adjacent.
	return cmp.Or(cmp.Compare(a.Last, b.Last), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.HostPort, b.HostPort), a.Address().Compare(b.Address()),
		cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Container, b.Container))
}

// Reserved returns what the host's port is reserved for; "" if it is free for containers.
func (p Port) Reserved() string {
	if p.Protocol != unix.IPPROTO_TCP {
		return ""
	}
	return reserved[p.HostPort]
}

// parseField reads what stands between two commas.
func parseField(field string) ([]Port, error) {
	ports, err := ParseUnreserved(field)
	for _, p := range ports {
		if whose := p.Reserved(); whose != "" && !p.Dynamic() {
			return nil, fmt.Errorf("%s: host port %d is reserved for %s: choose another, such as %d:%d", short(field), p.HostPort, whose, p.HostPort+10000, p.Container)
		}
	}
	return ports, err
}

// ParseUnreserved reads one mapping, and leaves it to the caller to refuse the Reserved ports.
func ParseUnreserved(field string) ([]Port, error) {
	if field == "" {
		return nil, errors.New("a port is missing: type HOST-PORT:CONTAINER-PORT, such as 8080:80")
	}
	spec, protocol, named := strings.Cut(field, "/")
	p := Port{Protocol: unix.IPPROTO_TCP}
	switch strings.ToLower(protocol) {
	case "tcp":
	case "udp":
		p.Protocol = unix.IPPROTO_UDP
	default:
		if named {
			return nil, fmt.Errorf("%s: only tcp and udp can be published: type %s/tcp or %s/udp", short(field), short(spec), short(spec))
		}
	}
	parts := strings.Split(spec, ":")
	if n := len(parts) - 2; n > 1 { // an IPv6 address; as in Docker, its brackets are optional
		parts = []string{strings.Join(parts[:n], ":"), parts[n], parts[n+1]}
	}
	if strings.HasPrefix(spec, "[") && (len(parts) < 3 || !strings.HasSuffix(parts[0], "]")) {
		return nil, fmt.Errorf("%s: two ports must follow the address: type [ADDRESS]:HOST-PORT:CONTAINER-PORT, such as [::]:8080:80", short(field))
	}
	if len(parts) == 1 {
		return p.expandDynamic(spec)
	}
	if len(parts) == 3 {
		if err := p.setHost(parts[0]); err != nil {
			return nil, fmt.Errorf("%s: %w", short(field), err)
		}
		parts = parts[1:]
	}
	ports, err := p.expand(parts[0], parts[1])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", short(field), err)
	}
	return ports, nil
}

func (p *Port) setHost(text string) error {
	if p.Private = text == Private; p.Private {
		return nil
	}
	bare := text
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		bare = text[1 : len(text)-1]
	}
	addr, err := netip.ParseAddr(bare)
	addr = addr.Unmap()
	switch {
	case err != nil:
		return fmt.Errorf("%s is not an IP address: type ADDRESS:HOST-PORT:CONTAINER-PORT or HOST-PORT:CONTAINER-PORT", short(text))
	case addr.IsMulticast() || addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("%s cannot be an address of this host: omit it to publish on all addresses", addr.WithZone(""))
	case addr.Is6() && (addr.IsLinkLocalUnicast() || addr.Zone() != ""):
		return fmt.Errorf("%s is link-local, and Linux forwards nothing from its clients: use another address, or [::] for all", short(text))
	}
	*p = p.WithAddress(addr)
	return nil
}

// expand returns the ports of a range, or the single one.
func (p Port) expand(host, container string) ([]Port, error) {
	if container == "" {
		return nil, fmt.Errorf("the container port is missing: type %s:80", cmp.Or(short(host), "8080"))
	}
	if host == "" || host == "0" {
		return p.expandDynamic(container)
	}
	first, last, err := ParseRange(host)
	if err != nil {
		return nil, err
	}
	to, end, err := ParseRange(container)
	if err != nil {
		return nil, err
	}
	if first < last && to == end {
		p.HostPort, p.Last, p.Container = uint16(first), uint16(last), uint16(to)
		return []Port{p}, nil
	}
	if last-first != end-to {
		return nil, fmt.Errorf("port ranges differ in size (%d on the host, %d in the container): type %s:%s", last-first+1, end-to+1, host, host)
	}
	if last-first >= MaxPorts {
		return nil, errTooMany
	}
	ports := make([]Port, 0, last-first+1)
	for i := range last - first + 1 {
		p.HostPort, p.Container = uint16(first+i), uint16(to+i)
		ports = append(ports, p)
	}
	return ports, nil
}

// ParseRange reads 80, or 8000-8010.
func ParseRange(text string) (first, last int, err error) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	for _, side := range []struct {
		text string
		port *int
	}{{from, &first}, {to, &last}} {
		n, err := strconv.ParseUint(side.text, 10, 16)
		if err != nil || n == 0 {
			return 0, 0, fmt.Errorf("%s is not a port: type a number from 1 to 65535, or a range such as 8000-8010", short(side.text))
		}
		*side.port = int(n)
	}
	if last < first {
		return 0, 0, fmt.Errorf("the range %s ends before it begins: type %d-%d", text, last, first)
	}
	return first, last, nil
}

// short is untrusted text, fit for a message.
func short(text string) string {
	const most = 48
	if len(text) > most {
		text = text[:most] + "…"
	}
	quoted := strconv.QuoteToASCII(text)
	if plain := quoted[1 : len(quoted)-1]; plain == text && !strings.Contains(text, " ") {
		return plain
	}
	return quoted
}
