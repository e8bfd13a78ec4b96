package nerdctl

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// checkPorts refuses a port that a container outside the services, or a program of the host, has.
func (d *deployment) checkPorts(ctx context.Context, cl *client.Client, ports []compose.Port) error {
	if len(ports) == 0 || d.createOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	endpoints, err := cl.Endpoints(ctx, "")
	if err != nil {
		return err
	}
	replaced := map[string]bool{} // containers that are kept or removed, by id
	unknown := false              // one of them has ports that the agent does not list
	selected := where(d.containers, func(k Container) bool {
		return !k.OneOff() && slices.Contains(d.services, k.Service()) && (d.oneOff == nil || k.Service() != d.oneOff.Service)
	})
	for _, k := range slices.Concat(selected, d.orphans) {
		replaced[k.ID], unknown = true, unknown || k.HasProcess() && !slices.Equal(k.Networks(), []string{"none"}) && d.plan.Owner(k.Service()) == ""
	}
	for _, k := range d.stranded() {
		replaced[k.OwnerID()] = true
	}
	for _, p := range ports {
		holder := ""
		if i := slices.IndexFunc(endpoints, func(e api.Endpoint) bool { return publishes(e, p.Port) && !replaced[e.Container] }); i >= 0 {
			holder = "the container " + cmp.Or(endpoints[i].Name, endpoints[i].Container)
		} else if !unknown && !slices.ContainsFunc(endpoints, func(e api.Endpoint) bool { return publishes(e, p.Port) }) && engine.HostListens(p.Port) {
			holder = "a process on this host"
		}
		if holder != "" {
			return api.Errorf(api.CodeConflict, "service %s: port %d/%s is taken by %s", p.Service, p.HostPort, p.ProtocolName(), holder).
				WithHint("free the port, or publish another one")
		}
	}
	return nil
}

// publishedPort answers `compose port` from the agent: nerdctl learns of a picked port only after
// a detached start. The result is zero if the agent knows none; nerdctl then answers or explains.
func (c *Compose) publishedPort(ctx context.Context) (address netip.AddrPort) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	containers, err := c.containers(ctx)
	if err != nil || len(c.line.Args) != 2 {
		return address
	}
	containers = replicasOf(containers, c.line.Args[0])
	index, _ := strconv.Atoi(cmp.Or(c.line.Value("index"), "1")) // 0 matches nothing
	target, _ := strconv.Atoi(c.line.Args[1])                    // the same
	cl, err := c.env.Dial()
	if err != nil {
		return address
	}
	defer cl.Close()
	endpoints, _ := cl.Endpoints(ctx, "") // none without an agent
	for _, e := range endpoints {
		if index < 1 || index > len(containers) || e.Container != containers[index-1].ID {
			continue
		}
		for _, p := range e.Ports {
			if offset := target - p.ContainerPort; p.Protocol == cmp.Or(c.line.Value("protocol"), "tcp") && offset >= 0 && offset < p.Count {
				return netip.AddrPortFrom(cmp.Or(p.HostAddress, netip.IPv4Unspecified()), uint16(p.HostPort+offset))
			}
		}
	}
	return address
}

// publishes reports whether e has a port of the host that overlaps p.
func publishes(e api.Endpoint, p publish.Port) bool {
	return slices.ContainsFunc(e.Ports, func(have api.PublishedPort) bool {
		offset := int(p.HostPort) - have.HostPort
		return have.Protocol == p.ProtocolName() && offset >= 0 && offset < max(have.Count, 1) && p.Overlaps(p.WithAddress(have.HostAddress))
	})
}
