package compose

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// A port that served only a LAN becomes public when its service moves to a node that the internet reaches. So in a split
// project, the user must confirm before a service first publishes at all addresses of such a node.

// wildcardPorts returns the ports that a service publishes to any client at all addresses of its machine.
func (p *Plan) wildcardPorts(service string) []PortConfig {
	s := p.services[service]
	omitsPorts := s.Run != nil && !s.Run.ServicePorts
	isInternal := len(s.Networks) > 0 && !slices.ContainsFunc(s.Networks, func(n *Network) bool { return !n.Internal })
	if omitsPorts || isInternal || s.Config.NetworkMode == workload.ModeHost {
		return nil
	}
	ports := filter(s.Config.Ports, func(port PortConfig) bool { return port.HostIP == "" || port.address().IsUnspecified() })
	labelled, _ := publish.Parse(s.Setting(labels.Publish)) // checkLabels reports an invalid label.
	for _, port := range labelled {
		if port.Private || port.Host.IsValid() {
			continue
		}
		config := PortConfig{Target: int(port.Container), Protocol: port.ProtocolName()}
		if port.Family != publish.Both {
			config.HostIP = port.Address().String()
		}
		if !port.Dynamic() {
			config.Published = strconv.Itoa(int(port.HostPort))
		}
		ports = append(ports, config)
	}
	return ports
}

// address returns the port's host address, or the zero Addr for all addresses of both IP versions.
func (p PortConfig) address() netip.Addr {
	addr, _ := netip.ParseAddr(strings.Trim(p.HostIP, "[]")) // The engine has validated a non-empty address.
	return addr
}

// publishedBefore returns the services that have published at all addresses of this machine, or may have. Call it before
// decide, which changes the record.
func (c *Cluster) publishedBefore(ctx context.Context) ([]string, error) {
	own := c.Local.own
	if own.Source == nil { // `stellar compose` has not run here. The record may come from a replaced machine.
		if len(own.Services) == 0 {
			return nil, nil
		}
		return c.Services(ctx)
	}
	return without(union(own.Services, own.Removed), own.Source.Unpublished), nil
}

// unpublishedAfter returns the value of api.ProjectSource.Unpublished once the command has started the given services.
// publishedBefore is the result of that method.
func (c *Cluster) unpublishedAfter(started, publishedBefore []string) []string {
	return filter(union(c.Local.own.Services, c.Local.own.Removed), func(service string) bool {
		if slices.Contains(started, service) && c.Plan.services[service].Run == nil {
			return len(c.Plan.wildcardPorts(service)) == 0
		}
		return !slices.Contains(publishedBefore, service)
	})
}

// announcePublicPorts tells the user which ports of the given services the command opens to the internet, and lets Approve
// ask about them. If the agent does not answer, every port at all addresses counts.
func (c *Cluster) announcePublicPorts(ctx context.Context, cl *client.Client, services []string) {
	services = filter(services, func(service string) bool { return len(c.Plan.wildcardPorts(service)) > 0 })
	mayBeSplit := c.Local.Split() || c.Local.offline && c.Line.Switch("join")
	if len(services) == 0 || !mayBeSplit {
		return
	}
	addresses, publishing, err := c.readPublicView(ctx, cl)
	for _, service := range without(services, publishing) {
		ports := c.Plan.wildcardPorts(service)
		reach := "the agent does not say whether the internet reaches this machine"
		if err == nil {
			ports = filter(ports, func(port PortConfig) bool { return port.openAt(addresses).IsValid() })
			if len(ports) == 0 {
				continue
			}
			reach = "the internet reaches this machine at " + ports[0].openAt(addresses).String()
		}
		c.Env.Say("Service %s publishes %s at all addresses, and %s. ufw does not close a published port. To keep the service private, delete its ports, or publish them at 127.0.0.1, as in %q.",
			service, describePorts(ports), reach, ports[0].atLoopback())
		c.pending.actions = append(c.pending.actions, fmt.Sprintf("open %s of %s to the internet", describePorts(ports), service))
	}
}

// readPublicView returns this node's part of `stellar port ls --public`: the public addresses at which the engine can
// publish, and the project's services that are public already. It needs no leader.
func (c *Cluster) readPublicView(ctx context.Context, cl *client.Client) (addresses []netip.Addr, publishing []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	status, err := cl.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	view, err := cl.PublicPorts(ctx)
	for _, node := range view.Nodes {
		if node.Name == status.Node {
			addresses = node.Addresses
		}
	}
	for _, port := range view.Items {
		if port.Node == status.Node && port.Kind == api.PublicPublished {
			publishing = append(publishing, c.Plan.ServiceOf(port.Target))
		}
	}
	if publishesIPv6 := c.Namespace == dockerstate.Namespace || status.IPv6Prefix.IsValid(); !publishesIPv6 {
		addresses = filter(addresses, netip.Addr.Is4)
	}
	return addresses, publishing, err
}

// openAt returns the first of the addresses at which a wildcard port is open, or the zero Addr.
func (p PortConfig) openAt(addresses []netip.Addr) netip.Addr {
	for _, addr := range addresses {
		if p.HostIP == "" || p.address().Is4() == addr.Is4() {
			return addr
		}
	}
	return netip.Addr{}
}

// atLoopback returns the entry of `ports` that publishes the port only to the machine itself.
func (p PortConfig) atLoopback() string {
	return fmt.Sprintf("127.0.0.1:%s:%d/%s", p.Published, p.Target, cmp.Or(p.Protocol, "tcp"))
}

// maxDescribedPorts keeps the question short for a range, which the engines list port by port.
const maxDescribedPorts = 5

// describePorts lists the host ports, as in "80/tcp, 443/tcp".
func describePorts(ports []PortConfig) string {
	var names []string
	for _, p := range ports {
		hostPort := p.Published
		if hostPort == "" || hostPort == "0" {
			hostPort = "a random port for " + strconv.Itoa(p.Target)
		}
		names = append(names, hostPort+"/"+cmp.Or(p.Protocol, "tcp"))
	}
	if more := len(names) - maxDescribedPorts; more > 0 {
		names = append(names[:maxDescribedPorts], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
