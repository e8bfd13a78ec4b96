package publish

// The host ports of mappings that name none. They are above Linux's ephemeral ports, from which
// the kernel, Docker and nerdctl allocate without seeing Stellar's ports.
const (
	FirstDynamic = 61000
	LastDynamic  = 65535
)

// Dynamic reports whether the host port is still to be picked, from HostPort to Last.
func (p Port) Dynamic() bool { return p.Last != 0 }

// At returns p with a fixed host port.
func (p Port) At(hostPort uint16) Port {
	p.HostPort, p.Last = hostPort, 0
	return p
}

// Allows reports whether the fixed port q satisfies the dynamic port p. A port of both families
// does so for one, because earlier releases saved 0.0.0.0 that way.
func (p Port) Allows(q Port) bool {
	if q.Family == Both {
		q.Family = p.Family
	}
	return p.HostPort <= q.HostPort && q.HostPort <= p.Last && p.At(q.HostPort) == q &&
		q.Reserved() == ""
}

// dynamicString is String for a dynamic port.
func (p Port) dynamicString() string {
	container := span(p.Container, 1) + "/" + p.ProtocolName()
	switch {
	case p.HostPort != FirstDynamic || p.Last != LastDynamic:
		return p.place() + span(p.HostPort, int(p.Last-p.HostPort)+1) + ":" + container
	case p.place() != "":
		return p.place() + ":" + container
	}
	return container
}

// expandDynamic returns one dynamic port for each of the container's ports.
func (p Port) expandDynamic(container string) ([]Port, error) {
	first, last, err := parseRange(container)
	if err != nil {
		return nil, err
	}
	if last-first >= MaxPorts {
		return nil, errTooMany
	}
	p.HostPort, p.Last = FirstDynamic, LastDynamic
	ports := make([]Port, 0, last-first+1)
	for port := first; port <= last; port++ {
		p.Container = uint16(port)
		ports = append(ports, p)
	}
	return ports, nil
}
