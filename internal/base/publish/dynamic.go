package publish

// FirstDynamic and LastDynamic bound the host ports that Stellar picks for mappings without a host port. The range lies
// above Linux's ephemeral ports, because the kernel, Docker and nerdctl allocate those without knowing about Stellar's
// ports.
const (
	FirstDynamic = 61000
	LastDynamic  = 65535
)

// Dynamic reports whether the host port has yet to be picked from the range HostPort to Last.
func (p Port) Dynamic() bool { return p.Last != 0 }

// At returns p with a fixed host port.
func (p Port) At(hostPort uint16) Port {
	p.HostPort, p.Last = hostPort, 0
	return p
}

// Allows reports whether the fixed port q is a valid choice for the dynamic port p. q may be dual-stack even if p is
// restricted to one IP version, because earlier releases saved ports on 0.0.0.0 as dual-stack.
func (p Port) Allows(q Port) bool {
	if q.Family == Both {
		q.Family = p.Family
	}
	inRange := p.HostPort <= q.HostPort && q.HostPort <= p.Last
	return inRange && p.At(q.HostPort) == q && q.Reserved() == ""
}

// dynamicString formats a dynamic port in the syntax of Parse.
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
	first, last, err := ParseRange(container)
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
