package externalcheck

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/external"
)

// Inspector inspects the external services of one node.
type Inspector struct {
	External  *external.Keeper
	Directory *directory.Directory
	Node      string // the node's name
	// Firewall returns the host's packet filters. It is called concurrently, and only if a probe has not passed.
	Firewall func() firewall.Ruleset
}

// Inspect returns the faults of the given ports of a service, each once. It probes the first port of each TCP range,
// and blocks for up to three seconds, besides the time that Firewall takes.
func (in Inspector) Inspect(ctx context.Context, s external.Service, ports external.Ports) []cause.Finding {
	status := in.External.Status(s)
	common := facts{node: in.Node, service: s, lease: status.Lease, destination: status.Destination}
	if status.Problem != nil {
		return []cause.Finding{common.detached(status.Problem)}
	}
	device := sync.OnceValue(func() lan.Neighbour {
		neighbour, _ := lan.Lookup(ctx, s.Device) // After an error, the device counts as being behind a router.
		return neighbour
	})
	results := make([]cause.Finding, len(ports))
	var tasks sync.WaitGroup
	for i, r := range ports {
		f := common
		f.ports = r
		tasks.Go(func() { results[i] = in.inspectRange(ctx, f, device) })
	}
	tasks.Wait()
	var found []cause.Finding
	for _, finding := range results {
		if finding.Code != "" && !slices.Contains(found, finding) {
			found = append(found, finding)
		}
	}
	return found
}

func (in Inspector) inspectRange(ctx context.Context, f facts, device func() lan.Neighbour) cause.Finding {
	if !f.isListed() {
		return f.unlisted()
	}
	if f.ports.Protocol == unix.IPPROTO_TCP {
		result := in.External.Probe(ctx, f.service, f.ports.First)
		if result.Outcome == probe.NotSent {
			return f.finding(cause.NotProbed, f.service.AddCommand(), "port %s cannot be probed: %v", f.ports, result.Err)
		}
		if result.OK() {
			return cause.Finding{}
		}
		f.refused, f.silent = result.Outcome == probe.Refused, result.IsLost()
	}
	switch {
	case !f.service.OnHost():
		f.device, f.drop = device(), in.firewallDrop(f, "forward")
		if f.device.IsSilent() {
			f.macvlan = ExplainMacvlan(ctx, in.Directory, in.Node, f.service.Device, f.service.Network)
		}
	case !in.isPublished(f):
		bound, err := boundSockets(f.ports)
		f.bound, f.knowsSockets, f.drop = bound, err == nil, in.firewallDrop(f, "input")
	}
	return f.evaluate()
}

// boundSockets returns the host's sockets at the first port of a range.
func boundSockets(r external.PortRange) ([]netip.AddrPort, error) {
	host, err := nsx.Current()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	sockets, err := procfs.BoundSockets(int(host.Fd()), protocolName(r))
	return slices.DeleteFunc(sockets, func(s netip.AddrPort) bool { return s.Port() != r.First }), err
}

// isPublished reports whether NAT leads the host's port to a container. Such a port needs neither a socket on the host
// nor a rule in its input chain.
func (in Inspector) isPublished(f facts) bool {
	servesService := func(p publish.Port) bool {
		return p.Protocol == f.ports.Protocol && p.HostPort == f.ports.First && !p.Host.IsValid()
	}
	publishers := in.Directory.EndpointsWith(func(e *directory.Endpoint) bool { return slices.ContainsFunc(e.Ports, servesService) })
	if len(publishers) > 0 {
		return true
	}
	arrival, _ := egress.HostRoute(f.lease) // `stellar check` reports a missing route.
	call := firewall.Call{In: arrival.Link, Addr: f.destination, Protocol: protocolName(f.ports), Port: f.ports.First}
	_, isTranslated := in.Firewall().ForeignDNAT(call, firewall.Container{})
	return isTranslated
}

// firewallDrop returns the first rule that is certain to drop the service's packets, in prerouting or at the given
// hook. Its fix admits only the service's lease, and only to the inspected ports.
func (in Inspector) firewallDrop(f facts, hook string) *firewall.Finding {
	arrival, err := egress.HostRoute(f.lease)
	if err != nil { // `stellar check` reports a missing route.
		return nil
	}
	packet := firewall.Packet{
		In: arrival.Link, Src: f.lease, Dst: f.destination, Groups: map[string]uint32{arrival.Link: arrival.Group},
		Protocol: protocolName(f.ports), Port: f.ports.First, LastPort: f.ports.Last,
		FixedAddresses: true, // The service keeps its lease.
	}
	routed := packet
	if departure, err := egress.HostRoute(f.destination); err == nil && hook == "forward" {
		routed.Out, routed.Groups[departure.Link] = departure.Link, departure.Group
	}
	rules := in.Firewall()
	drops := append(rules.Judge(firewall.Hook{Family: "ip", Name: "prerouting"}, packet), rules.Judge(firewall.Hook{Family: "ip", Name: hook}, routed)...)
	if i := slices.IndexFunc(drops, func(d firewall.Finding) bool { return d.Certain }); i >= 0 {
		return &drops[i]
	}
	return nil
}
