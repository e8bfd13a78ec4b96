package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/service/apifinding"
)

// ipv6 reports IPv6 problems if the cluster has IPv6 on. It runs after the IPv4 checks, and omits the problems that
// their findings explain. A host without an IPv6 uplink counts as healthy.
func (j *judgement) ipv6() {
	v := j.f.IPv6
	if !v.Prefix.IsValid() {
		return
	}
	if h := v.Host; h.Code != "" {
		j.warnFix(h.Code, j.f.Node, h.Message, h.Fix())
		return
	}
	for _, c := range v.Lacking {
		if !j.hasError(c.Who) {
			found := apifinding.ForReport(LacksIPv6(c))
			found.Origin = c.Reason
			j.record(found)
		}
	}
	for _, p := range v.only() {
		j.exposed(p)
	}
	j.peers6()
	if v.Links == nil {
		return
	}
	j.kernel6()
	j.defaultRoute6()
	for _, p := range v.IPv4Only {
		j.ipv4Only(p)
	}
	if v.FiltersRead {
		ipv4 := j.f
		j.f.Filters, j.f.Network, j.f.Routes = v.Filters, v.Prefix.Prefix(), nil
		j.filters6(ipv4.fars6())
		j.f = ipv4
	}
}

// hasError reports whether an error about the subject has been found.
func (j *judgement) hasError(subject string) bool {
	return slices.ContainsFunc(j.found, func(f api.CheckFinding) bool { return f.Subject == subject && f.Severity == api.SeverityError })
}

// LacksIPv6 describes a running container without an IPv6 address.
func LacksIPv6(c NoIPv6) cause.Finding {
	return cause.Finding{
		Code: cause.IPv6Container, Subject: c.Who, Message: fmt.Sprintf("container %s has no IPv6 address: %s", cmp.Or(c.Name, c.Who), c.Reason),
		Mend: cmp.Or(c.Fix, cause.FixEndpoint(c.Who)), Severity: cause.Warning,
	}
}

// kernel6 checks the IPv6 sysctls, addresses, routes and neighbour entries that the agent maintains.
func (j *judgement) kernel6() {
	f, v := j.f, j.f.IPv6
	guests := f.guests6()
	for _, name := range f.forwarders6(guests) {
		if on, known := v.Forwarding[name]; known && !on {
			j.error(cause.Forwarding, name, "IPv6 forwarding is off on "+name, cause.FixRestart())
			break // One restart fixes all interfaces.
		}
	}
	for _, p := range v.Peers {
		device, lookedUp := v.Routes[p.sample()]
		expectsTunnel := p.Problem.Code == "" && f.Tunnel != ""
		misrouted := lookedUp && expectsTunnel && device != f.Tunnel
		if misrouted && !j.hasError(p.Name) {
			j.error(cause.RouteMissing, p.Subnet.String(), fmt.Sprintf("the route to %s of node %s is missing, or does not use %s", p.Subnet, p.Name, f.Tunnel),
				f.repair(cause.FixRoutes))
		}
	}
}

// peers6 reports the nodes that are reachable by IPv4 but not by IPv6.
func (j *judgement) peers6() {
	f := j.f
	for _, p := range f.IPv6.Peers {
		i := slices.IndexFunc(f.Peers, func(q Peer) bool { return q.Name == p.Name })
		if p.Problem.Code == "" || i < 0 {
			continue
		}
		failsByIPv4 := f.Peers[i].Silent != "" || j.hasError(p.Name) || f.Peers[i].Monitor.RelayDown
		if failsByIPv4 {
			continue
		}
		from := f.Peers[i].Address.Addr()
		arrivesByIPv4 := from.Is4() && f.Address.Addr().Is4() && len(f.Uplinks) > 0
		if p.ClosedPort != 0 && arrivesByIPv4 {
			handshake := f.toAgent(f.callFrom(from), "udp", p.ClosedPort)
			if d, dropped := f.dropsInput(handshake); dropped {
				p.Problem.Message = fmt.Sprintf("no IPv6 path to node %s: IPv6 needs the WireGuard tunnel, and %s drops its port %d/udp: %s", p.Name, d.Where, p.ClosedPort, d.Rule)
				p.Problem = p.Problem.WithFix(d.Fix)
			}
		}
		j.warnFix(p.Problem.Code, p.Name, p.Problem.Message, p.Problem.Fix())
	}
}

// defaultRoute6 warns if the host has a global IPv6 address but no IPv6 default route. Such a host has probably lost
// the route.
func (j *judgement) defaultRoute6() {
	addr, name := j.f.globalAddress()
	if !addr.IsValid() || j.f.uplink6() != "" {
		return
	}
	why, fix := "", cause.Fix{Text: "check that the router sends advertisements to " + name}
	if j.f.IPv6.IgnoresRA[name] {
		why = fmt.Sprintf("; %s ignores router advertisements, because it forwards and has accept_ra=1", name)
		key := strings.Replace(cause.Sysctl(name, "accept_ra"), "ipv4", "ipv6", 1)
		fix = cause.FixSysctl(key, 2)
		fix.Text += "; the route returns with the next advertisement"
	}
	j.warnFix(cause.DefaultRoute, j.f.Node, fmt.Sprintf("this host has the IPv6 address %s, but no IPv6 default route%s", addr, why), fix)
}

func (j *judgement) ipv4Only(p IPv4Only) {
	fix := fmt.Sprintf("make it listen on [::]:%d", p.Port)
	if p.ServesIPv4() && p.Reach() == publish.Anyone { // Publishing a private port on 0.0.0.0 would open it to everyone.
		fix = fmt.Sprintf("publish the port for IPv4 only, with the label stellar.io/publish=0.0.0.0:%d:%d/%s", p.HostPort+p.Port-p.Container, p.Port, p.ProtocolName())
	}
	j.warn(cause.IPv4Only, p.Who, fmt.Sprintf("%s in container %s listens on IPv4 only at port %d, so IPv6 clients of the published port %s are refused",
		cmp.Or(p.Program, "a program"), p.container(), p.Port, p.Range), fix)
}

// filters6 reports firewall rules that drop IPv6 traffic. It checks three paths:
//   - from one container to another;
//   - from a container to the outside;
//   - from an outside client to a published port.
//
// The caller must first set Facts.Filters and Facts.Network to their IPv6 values.
func (j *judgement) filters6(peers []far) {
	f := j.f
	guests, uplink := f.guests6(), f.uplink6()
	var packets []firewall.Packet
	for i, g := range guests {
		for k, p := range peers {
			if isSampled := i == 0 || k == 0; isSampled {
				packets = append(packets, f.packet(g.device, p.device, g.addr, p.addr), f.packet(p.device, g.device, p.addr, g.addr))
			}
		}
		if i > 0 { // IPv6 is routed even between containers on the same bridge.
			first := guests[0]
			packets = append(packets, f.packet(first.device, g.device, first.addr, g.addr), f.packet(g.device, first.device, g.addr, first.addr))
		}
	}
	j.meetAll(routed, packets, func(p firewall.Packet) string { return fmt.Sprintf("packets from %s to %s", p.Src, p.Dst) })
	if uplink == "" {
		return
	}
	for _, g := range guests { // A chain is reported only once, so these warnings must come after the errors above.
		if f.Masquerade && f.Subnet.Contains(g.Addr) { // Check only the default network, because the others may be internal.
			j.egress6(g, uplink)
		}
		for _, p := range f.IPv6.Published {
			client := map[string]netip.Addr{publish.Anyone: outsider6, publish.Private: neighbour6}[p.Reach()]
			if p.Address == g.Addr && client.IsValid() {
				j.portDropped(p, f.packet(uplink, g.device, client, g.addr), "IPv6 ")
			}
		}
	}
}

// egress6 checks that the firewall forwards and masquerades a container's IPv6 connections to the outside.
func (j *judgement) egress6(g guest6, uplink string) {
	packet := j.f.packet(g.device, uplink, g.addr, outsider6)
	packet.AnyDestination, packet.Protocol, packet.Port = true, "tcp", 443 // Use HTTPS, because other ports may be closed on purpose.
	for _, hook := range routed.hooks {
		for _, d := range j.f.Filters.Judge(hook, packet) {
			if !d.Certain || slices.ContainsFunc(j.found, func(f api.CheckFinding) bool { return f.Subject == d.Where && f.Code == cause.ForwardDrop }) {
				continue
			}
			all := packet
			all.Protocol, all.Port = "", 0
			for _, wider := range j.f.Filters.Judge(hook, all) {
				if wider.Where == d.Where && wider.Rule == d.Rule {
					j.warnFix(cause.ForwardDrop, d.Where, fmt.Sprintf("%s drops containers' IPv6 connections to the outside: %s", d.Where, d.Rule), wider.Fix)
				}
			}
		}
	}
	packet.In = ""
	if len(j.f.Filters.Rewrites(packet)) == 0 && !j.hasError(ownTable) {
		j.error(cause.Masquerade, ownTable, "the IPv6 masquerade rule is missing: containers reach nothing outside the cluster by IPv6", cause.FixRestart())
	}
}
