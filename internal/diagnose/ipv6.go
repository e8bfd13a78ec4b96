package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// minIPv6MTU is the least MTU that IPv6 allows (RFC 8200).
const minIPv6MTU = 1280

var errIPv6Off = api.Errorf(api.CodeConflict, "IPv6 is off in this cluster").WithHint("turn it on with `stellar cluster set ipv6=on`")

// enableKernelIPv6 is the fix for a kernel that was booted without IPv6. No sysctl can enable IPv6 on such a kernel.
const enableKernelIPv6 = "remove ipv6.disable=1 from the kernel command line, and reboot"

func errNoSubnet(name string) error {
	return api.Errorf(api.CodeInvalid, "%s has no IPv6 address in the cluster: only containers and nodes with a subnet have one", name).WithHint("leave out -6, or give an IPv6 address")
}

// prefix returns the cluster's IPv6 prefix, or zero while IPv6 is off. Until the node has received the cluster's state,
// it returns the prefix that is configured on the host.
func (p *parts) prefix() (prefix ula.Prefix) {
	p.View(func(s *ipam.State) { prefix = ula.From(cmp.Or(s.IPv6(), p.Net.IPv6().Prefix)) })
	return prefix
}

// usesIPv6 reports whether a ping or trace should use IPv6. It should if the user has asked for IPv6 or has typed an
// IPv6 address. Combining that with an IPv4 address is an error.
func usesIPv6(asked bool, ends ...string) (bool, error) {
	var v4 string
	for _, end := range ends {
		if a, err := api.ParseAddress(end); err == nil && a.Is4() {
			v4 = end
		} else if err == nil {
			asked = true
		}
	}
	if asked && v4 != "" {
		return false, api.Errorf(api.CodeInvalid, "cannot use the IPv4 address %s with IPv6", v4).WithHint("use names, or addresses of one family")
	}
	return asked, nil
}

// hostProblem explains why the cluster's IPv6 prefix is not set up on this host. It returns zero if the prefix is set
// up.
func hostProblem(s netsetup.IPv6Status, prefix ula.Prefix) cause.Finding {
	f := cause.Finding{Code: cause.IPv6Host, Mend: hint.AgentLog().String() + "; the agent retries by itself"}
	switch {
	case s.Disabled:
		f.Message = s.Reason + ": its containers have IPv4 only"
		f.Mend = hint.AsRoot("sysctl -w net.ipv6.conf.all.disable_ipv6=0").String()
		f.Caveat = cause.Caveat{Until: cause.Reboot, Keep: "remove that setting from /etc/sysctl.d"}
		if _, err := os.Stat("/proc/sys/net/ipv6"); err != nil {
			f = f.WithFix(cause.Fix{Text: enableKernelIPv6})
		}
	case s.Reason != "":
		f.Message = "the agent cannot set up IPv6 (IPv4 is not affected): " + s.Reason
	case s.Prefix != prefix.Prefix():
		f.Message = fmt.Sprintf("the agent has not set up the IPv6 prefix %s yet", prefix)
	default:
		return cause.Finding{}
	}
	return f
}

// endpointProblem explains why an endpoint has no IPv6 address. It returns a zero Finding if the endpoint has one. It
// also does so if the endpoint is down, because no address is expected then.
func endpointProblem(e agent.Endpoint) cause.Finding {
	if !isUp(e) || e.IPv6Address.IsValid() {
		return cause.Finding{}
	}
	return check.LacksIPv6(check.NoIPv6{Who: e.Key.String(), Name: e.Name, Fix: e.IPv6Fix, Reason: cmp.Or(e.IPv6Reason, "the agent has not added it yet")})
}

// ipv6Peer describes the IPv6 path to a peer. If the peer is unreachable over IPv6, the result includes the reason.
//
// The planned argument lists the paths that the cluster's state allows, regardless of handshakes and measured MTUs. The
// port argument is the tunnel's UDP port.
func ipv6Peer(r routes.Peer, planned []routes.Peer, port uint16) check.IPv6Peer {
	out := check.IPv6Peer{Name: r.Node}
	if byTunnel(r.IPv6.Path) {
		return out
	}
	out.Problem = cause.Finding{Code: cause.IPv6Peer, Subject: r.Node, Message: fmt.Sprintf("no IPv6 path to node %s: %s", r.Node, cmp.Or(r.IPv6.Why, "it has no route yet"))}
	switch possible := slices.ContainsFunc(planned, func(q routes.Peer) bool { return q.Node == r.Node && byTunnel(q.IPv6.Path) }); {
	case !possible:
		out.Problem.Mend = "IPv6 between nodes needs a tunnel: stellar check --all-nodes shows what each node lacks"
	case r.MTU != 0 && r.MTU < minIPv6MTU:
		out.Problem.Mend = fmt.Sprintf("raise the MTU between the nodes to at least %d: IPv6 needs %d, and WireGuard adds up to %d", minIPv6MTU+wireGuardOverhead, minIPv6MTU, wireGuardOverhead)
	default:
		out.ClosedPort = port
		out.Problem.Mend = fmt.Sprintf("open %d/udp in the firewalls of both nodes and between them", out.ClosedPort)
	}
	return out
}

// wireGuardOverhead is the number of bytes that WireGuard adds to a packet over an IPv6 uplink. Over IPv4 it adds 60.
const wireGuardOverhead = 80

// ipv6Peers returns the IPv6 paths to the other nodes.
func (b *Backend) ipv6Peers(p *parts) (out []check.IPv6Peer) {
	w := p.Routes.Wants()
	p.View(func(s *ipam.State) {
		planned, seen := routes.PeersOf(s, b.id.ID), map[string]bool{}
		for _, r := range w.Peers {
			if !r.Client && !r.Quarantined && !seen[r.Node] {
				seen[r.Node], out = true, append(out, ipv6Peer(r, planned, cmp.Or(b.cfg.Tunnel.Port, p.Address().Port())))
			}
		}
	})
	return out
}

// knownIPv6 returns the IPv6 facts that come from the running agent.
func (b *Backend) knownIPv6(p *parts) check.IPv6 {
	v := check.IPv6{Prefix: p.prefix()}
	if !v.Prefix.IsValid() {
		return v
	}
	v.Host, v.Peers = hostProblem(p.Net.IPv6(), v.Prefix), b.ipv6Peers(p)
	for _, e := range p.Directory.Endpoints() {
		if !isUp(e) || e.State == agent.StateShared {
			continue
		}
		if e.IPv6Reason != "" {
			v.Lacking = append(v.Lacking, check.NoIPv6{Who: e.Key.String(), Name: e.Name, Fix: e.IPv6Fix, Reason: e.IPv6Reason})
		}
		for _, r := range publish.Ranges(p.Net.IPv6Ports(e.Address)) {
			v.Published = append(v.Published, check.Published{Who: e.Key.String(), Name: e.Name, Address: e.Address, HostIfname: e.HostIfname, Range: r})
		}
	}
	return v
}

// offlineIPv6 returns the IPv6 facts that are available while the agent is down.
func offlineIPv6(s *ipam.State) check.IPv6 {
	v := check.IPv6{Prefix: ula.From(s.IPv6())}
	if v.Prefix.IsValid() && check.IPv6Disabled() {
		v.Host = hostProblem(netsetup.IPv6Status{Disabled: true, Reason: "the host has IPv6 disabled"}, v.Prefix)
	}
	return v
}

// pingTarget returns the IPv6 address to ping. `typed` is the user's argument, and `to` is the container or node to
// which it resolved.
func pingTarget(prefix ula.Prefix, typed string, to entry) (netip.Addr, error) {
	if a, err := api.ParseAddress(typed); err == nil {
		return a, nil
	}
	if prefix.IsValid() && to.ref == (api.EndpointRef{}) && !to.subnetAddress.IsValid() {
		return netip.Addr{}, errNoSubnet(typed)
	}
	if a := prefix.Addr(cmp.Or(to.subnetAddress, to.address)); a.IsValid() {
		return a, nil
	}
	return netip.Addr{}, errIPv6Off
}

// requireIPv6 returns an error if the container is known to have no IPv6 address. It returns nil if the container's
// node does not answer, so that the ping is still attempted.
func (b *Backend) requireIPv6(ctx context.Context, p *parts, at entry) error {
	var problem cause.Finding
	switch {
	case at.ref == (api.EndpointRef{}):
	case !p.prefix().IsValid():
		return errIPv6Off
	case at.node == b.id.ID:
		if e, ok := p.findEndpoint(at.ref); ok {
			problem = endpointProblem(e)
		}
	default:
		ctx, cancel := context.WithTimeout(ctx, nowTimeout)
		defer cancel()
		if c, err := p.Relay(ctx, at.node, at.nodeAddress); err == nil {
			if e, err := c.Endpoint(ctx, at.ref); err == nil && e.IPv6Reason != "" {
				problem = check.LacksIPv6(check.NoIPv6{Who: at.name, Name: e.Name, Reason: e.IPv6Reason})
			}
		}
	}
	if problem.Code == "" {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s", problem.Message).WithHint("`stellar check` on node " + p.NameOf(at.node) + " shows the fix")
}
