package netsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
)

// foreignUse describes other programs' NAT rules, IPsec policies and tc filters. The affected packets stay on the
// ordinary path, because the fast path would bypass that processing, often in only one direction.
type foreignUse struct {
	nat     firewall.Ruleset
	targets map[netip.Addr]firewall.DNAT
	ipsec   []netlink.XfrmPolicy
	// links and uplinks describe other programs' qdiscs and filters, keyed by interface index. The links map is for
	// bridges and container interfaces.
	links, uplinks map[int]string
}

// readForeignRules reads NAT rules and IPsec policies. It may run a program, so f.mu is not held.
func (f *fastPath) readForeignRules() (u foreignUse, err error) {
	if !f.cfg.FastPath {
		return u, nil
	}
	if u.nat, err = f.ports.foreignNAT(context.Background(), iptables4); err != nil { // it has its own timeout
		return u, fmt.Errorf("list NAT rules: %w", err)
	}
	u.targets = u.nat.DNATTargets()
	c, err := nlx.Dial(f.hostNS(), unix.NETLINK_XFRM)
	if err != nil {
		return u, ignoreErrno(err, unix.EPROTONOSUPPORT) // the kernel has no IPsec
	}
	defer c.Close()
	if u.ipsec, err = nlx.Dump(func() ([]netlink.XfrmPolicy, error) { return c.XfrmPolicyList(unix.AF_INET) }); err != nil {
		return u, fmt.Errorf("list IPsec policies: %w", err)
	}
	return u, nil
}

// readForeignLinks finds other programs' qdiscs and filters on the containers' links and on the bridges.
func (f *fastPath) readForeignLinks(c *nlx.Conn) error {
	names := map[int]string{f.bridge.ifindex(): f.cfg.Bridge}
	for _, ep := range f.table.all() {
		names[ep.HostIndex] = ep.HostIfname
	}
	docker := f.docker.state.Load()
	for _, b := range docker.bridges {
		names[b.index] = b.name
	}
	for _, p := range docker.ports {
		names[p.HostIndex] = p.HostIfname
	}
	clear(f.foreign.links)
	return f.noteForeignLinks(c, names)
}

// noteForeignLinks records other programs' qdiscs and filters on the given links. names maps each link's index to its name.
func (f *fastPath) noteForeignLinks(c *nlx.Conn, names map[int]string) error {
	qdiscs, err := fastpath.ListQdiscs(c)
	for index, name := range names {
		what, unread := qdiscs.Foreign(c, index, false)
		err = errors.Join(err, unread)
		if what != "" {
			f.foreign.links[index] = name + " has " + what
		}
	}
	return err
}

// ofEndpoint returns the reason why an endpoint cannot use the fast path, or "" if it can. The argument `in` is the
// input interface of the endpoint's packets, as seen by the host's firewall.
func (u foreignUse) ofEndpoint(ep endpoint, in string) string {
	if rule, found := u.targets[ep.Addr]; found {
		return fmt.Sprintf("%s leads to %s", rule, ep.Addr)
	}
	if rule, found := u.nat.Intercepts(in, ep.Addr, ep.Addr); found {
		return fmt.Sprintf("%s translates connections between containers", rule)
	}
	return u.links[ep.HostIndex]
}

// ofDockerPort returns the reason why a container on a Docker bridge cannot use the fast path, or "" if it can.
//
// A DNAT rule that targets the container, as `docker run -p` creates, is no obstacle here, although it is one in
// ofEndpoint. That is safe because the BPF programs leave translated connections to conntrack.
func (u foreignUse) ofDockerPort(p dockerPort) string {
	if rule, found := u.nat.Intercepts(p.Owner.Interface, p.DockerAddr, p.Addr); found {
		return fmt.Sprintf("%s translates connections between containers", rule)
	}
	return cmp.Or(u.links[p.HostIndex], u.links[p.bridge])
}

// ofSubnet returns the reason why traffic with another node's subnet cannot use the fast path, or "" if it can.
func (u foreignUse) ofSubnet(subnet netip.Prefix, bridge int) string {
	for _, a := range slices.SortedFunc(maps.Keys(u.targets), netip.Addr.Compare) {
		if subnet.Contains(a) {
			return fmt.Sprintf("%s leads to %s", u.targets[a], a)
		}
	}
	for _, p := range u.ipsec {
		if p.Dir == netlink.XFRM_DIR_OUT && nlx.Prefix(p.Dst).Overlaps(subnet) {
			return "an IPsec policy covers " + p.Dst.String()
		}
	}
	return u.links[bridge]
}

// exclusions describes the other programs' rules and filters that exclude traffic from the fast path. The result is
// sorted. The caller must hold f.mu.
func (f *fastPath) exclusions() []string {
	reasons := slices.Collect(maps.Values(f.foreign.uplinks))
	for _, ep := range f.table.all() {
		reasons = append(reasons, f.foreignUseOf(ep))
	}
	for _, p := range f.docker.state.Load().ports {
		reasons = append(reasons, f.foreign.ofDockerPort(p))
	}
	for _, s := range f.plain {
		reasons = append(reasons, f.foreign.ofSubnet(s.Prefix, f.bridge.ifindex()))
	}
	slices.Sort(reasons)
	return slices.DeleteFunc(slices.Compact(reasons), func(s string) bool { return s == "" })
}

func (f *fastPath) foreignUseOf(ep endpoint) string {
	if ep.Routed {
		return f.foreign.ofEndpoint(ep, ep.HostIfname)
	}
	return f.foreign.ofEndpoint(ep, f.cfg.Bridge)
}
