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

// checkPorts returns an error if a requested host port is already used by another container or by a process on the host.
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
	replaced := map[string]bool{} // the IDs of the containers that this command keeps, replaces or removes
	unknown := false              // true if such a container may have ports that the agent does not list
	selected := where(d.containers, func(k Container) bool {
		isRunTarget := d.oneOff != nil && k.Service() == d.oneOff.Service
		return !k.OneOff() && slices.Contains(d.services, k.Service()) && !isRunTarget
	})
	for _, k := range slices.Concat(selected, d.orphans) {
		replaced[k.ID] = true
		usesNerdctlNetwork := !slices.Equal(k.Networks(), []string{"none"}) && d.plan.Owner(k.Service()) == ""
		if k.HasProcess() && usesNerdctlNetwork {
			unknown = true
		}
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

// publishedPort asks the agent for the host address and port that `compose port` should print. nerdctl may not have the
// answer, because it learns dynamically chosen ports only after a detached start.
//
// If the agent does not know the port, the result is the zero value and the caller falls back to nerdctl.
func (c *Compose) publishedPort(ctx context.Context) (address netip.AddrPort) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	containers, err := c.containers(ctx)
	if err != nil || len(c.line.Args) != 2 {
		return address
	}
	containers = replicasOf(containers, c.line.Args[0])
	index, _ := strconv.Atoi(cmp.Or(c.line.Value("index"), "1")) // An invalid index matches no container.
	target, _ := strconv.Atoi(c.line.Args[1])                    // An invalid number matches no port.
	cl, err := c.env.Dial()
	if err != nil {
		return address
	}
	defer cl.Close()
	endpoints, _ := cl.Endpoints(ctx, "") // The list is empty if the agent is down.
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

// publishes reports whether e publishes a host port that overlaps p.
func publishes(e api.Endpoint, p publish.Port) bool {
	return slices.ContainsFunc(e.Ports, func(have api.PublishedPort) bool {
		offset := int(p.HostPort) - have.HostPort
		inRange := offset >= 0 && offset < max(have.Count, 1)
		return have.Protocol == p.ProtocolName() && inRange && p.Overlaps(p.WithAddress(have.HostAddress))
	})
}
