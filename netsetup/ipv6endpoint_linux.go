package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

const (
	// localPoll is waitLocal's first polling interval, and the step by which the interval grows. The usual wait is 20 µs.
	localPoll = 10 * time.Microsecond

	reasonNotAttached = "the endpoint gets its IPv6 address when it is attached again"
)

// endpointIPv6 is an endpoint's IPv6 state.
type endpointIPv6 struct {
	addr         netip.Addr // the container's address, which may be from an earlier prefix
	ipv6Obstacle            // why the container lacks the wanted address
	portsStale   bool       // updating the published ports for addr has failed
}

// ipv6Obstacle says why a container lacks its IPv6 address. The zero value means that nothing prevents the address.
type ipv6Obstacle struct {
	reason string
	fix    string // empty unless the container's own settings must change
}

// EndpointIPv6Fix says how to change a container whose own settings prevent its IPv6 address. For any other container
// it returns "".
func (n *Network) EndpointIPv6Fix(o ipam.Owner) string {
	if ep, ok := n.links.table.get(o); ok {
		return ep.ipv6.fix
	}
	return ""
}

// EndpointIPv6 returns the IPv6 address of an owner's interface. If IPv6 is enabled but the interface has no address,
// reason explains why. EndpointIPv6 makes no system call.
func (n *Network) EndpointIPv6(o ipam.Owner) (addr netip.Addr, reason string) {
	return n.links.ipv6Of(o)
}

func (ls *endpointLinks) ipv6Of(o ipam.Owner) (addr netip.Addr, reason string) {
	ep, ok := ls.table.get(o)
	switch status := ls.v6.current(); {
	case !ok:
		return netip.Addr{}, ""
	case !status.Prefix.IsValid():
		return netip.Addr{}, status.Reason
	case status.Prefix.Contains(ep.ipv6.addr):
		return ep.ipv6.addr, ""
	case ep.ipv6.reason == "":
		return netip.Addr{}, reasonNotAttached
	}
	return netip.Addr{}, ep.ipv6.reason
}

// endpoint6 configures IPv6 for one endpoint. The caller must hold ipv6State.endpoints.
type endpoint6 struct {
	links *endpointLinks
	endpoint
	link        nlx.Link // the host's end
	host, guest *nlx.Conn
	fresh       bool // the pair was just made, so there is nothing to remove
}

// sync gives the endpoint its address in the current prefix. If any step fails, it removes the endpoint's whole IPv6
// setup, because a partial setup would make connections hang.
func (e *endpoint6) sync() endpointIPv6 {
	state := e.links.wantIPv6(e.endpoint)
	want, obstacle := state.host.addr, ipv6Obstacle{}
	if want.IsValid() {
		obstacle = e.obstacle()
	}
	if want.IsValid() && obstacle.reason == "" {
		err := e.add(state)
		if err == nil {
			return endpointIPv6{addr: want}
		}
		obstacle.reason = err.Error()
		if errors.Is(err, unix.EACCES) || !e.fresh {
			obstacle = e.explain(err)
		}
		e.fresh = false
	}
	if e.fresh {
		return endpointIPv6{ipv6Obstacle: obstacle}
	}
	link := e.links.wantIPv4(e.endpoint).host.link
	if err := errors.Join(deleteHostEntries(e.host, link, e.ipv6.addr, want), e.prune(guestState{})); err != nil {
		e.links.log.Warn("IPv6 address not removed, will retry", "owner", e.Owner, "err", brief(err))
		if !want.IsValid() {
			return e.ipv6
		}
	}
	return endpointIPv6{ipv6Obstacle: obstacle}
}

// obstacle describes a host-side problem that prevents assigning an IPv6 address. It is zero if there is none.
func (e *endpoint6) obstacle() ipv6Obstacle {
	switch {
	case e.NSID == NSID{}: // An earlier process has attached the endpoint, so its routes are unknown.
		return ipv6Obstacle{reason: reasonNotAttached}
	case !e.Routed:
		return mtuObstacle(min(e.mtu, e.links.node.currentMTU()))
	}
	return mtuObstacle(e.mtu)
}

func mtuObstacle(mtu int) ipv6Obstacle {
	if mtu >= ipv6MinMTU {
		return ipv6Obstacle{}
	}
	return ipv6Obstacle{
		reason: fmt.Sprintf("the MTU is %d, and IPv6 needs %d", mtu, ipv6MinMTU),
		fix:    fmt.Sprintf("recreate the container with an MTU of at least %d", ipv6MinMTU),
	}
}

// guestObstacle is like obstacle, but checks the interface inside the container.
func guestObstacle(l nlx.Link) ipv6Obstacle {
	switch {
	case l.IPv6.Disabled:
		return ipv6Obstacle{
			reason: "IPv6 is disabled in the container (sysctl disable_ipv6)",
			fix:    "recreate the container without the sysctl disable_ipv6",
		}
	case !l.Up():
		return ipv6Obstacle{reason: "the interface is down in the container"}
	}
	return mtuObstacle(l.MTU)
}

// explain returns the reason for a failure of add.
func (e *endpoint6) explain(err error) ipv6Obstacle {
	if l, lookupErr := e.guest.LinkByIndex(e.link.ParentIndex); lookupErr == nil && guestObstacle(l).reason != "" {
		return guestObstacle(l)
	}
	return ipv6Obstacle{reason: err.Error()}
}

// add configures both ends of the link. After it succeeds, the address is usable immediately.
func (e *endpoint6) add(want familyState) error {
	if err := e.addHostEntries(want.host); err != nil {
		return err
	}
	g, addr := want.guest, want.host.addr
	requests := []nlx.Request{
		addIPv6Addr(e.guest, nlx.MarkedAddr{Index: g.index, Addr: addr, Mark: protocol}),
		setNeighbour(e.guest, g.index, g.gateway, g.gatewayMAC, true),
	}
	for _, r := range g.routes {
		requests = append(requests, replaceRoute(e.guest, r.ipv6(g.index)))
	}
	if err := nlx.Sequence(requests...); err != nil {
		return fmt.Errorf("set up %s: %w", e.Ifname, err)
	}
	if !e.fresh {
		if err := e.prune(g); err != nil {
			return err
		}
	}
	if !e.fresh || g.sourceRule {
		if err := syncSourceRule(e.guest, addr, g.index, g.sourceRule); err != nil {
			return fmt.Errorf("IPv6 source rule of %s: %w", e.Ifname, err)
		}
	}
	return waitLocal(e.guest, addr)
}

// prune deletes Stellar's IPv6 addresses and routes from the container's interface, unless want lists them. If want has
// no address, prune also deletes the gateway's neighbour entry and the source routing rule.
func (e *endpoint6) prune(want guestState) error {
	peer := e.link.ParentIndex
	addrs, errAddrs := e.guest.MarkedAddrs(peer, protocol)
	routes, errRoutes := routesOf(e.guest, unix.AF_INET6, peer)
	if err := errors.Join(errAddrs, errRoutes); err != nil {
		return err
	}
	var errs []error
	for _, r := range routes {
		if !slices.Contains(want.routes, r) {
			errs = append(errs, deleteIPv6Route(e.guest, r.ipv6(peer)))
		}
	}
	for _, a := range addrs {
		if a.Addr != want.addr.Addr() {
			errs = append(errs, deleteIPv6Addr(e.guest, a))
		}
	}
	if !want.addr.IsValid() {
		errs = append(errs, deleteIPv6Neighbour(e.guest, peer, IPv6Gateway))
		errs = append(errs, syncSourceRule(e.guest, netip.IPv6Unspecified(), peer, false))
	}
	return errors.Join(errs...)
}

// waitLocal waits until the kernel accepts packets for a new address. The kernel adds the local route asynchronously
// even without duplicate address detection, and a lost SYN-ACK would cost a second.
func waitLocal(c *nlx.Conn, addr netip.Addr) error {
	deadline := time.Now().Add(runningLimit)
	for pause := localPoll; ; pause = min(pause+localPoll, runningPoll) {
		l, err := c.LookupRoute(nlx.Query{Dst: addr})
		if err != nil || l.Err == nil && l.Type == unix.RTN_LOCAL {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("address %s is not usable after %s", addr, runningLimit)
		}
		// Use nanosleep for these short pauses, because time.Sleep takes at least a millisecond in an idle process.
		_ = unix.Nanosleep(new(unix.NsecToTimespec(pause.Nanoseconds())), nil) // a signal only shortens it
	}
}

func (e *endpoint6) addHostEntries(want hostEntries) error {
	var err error
	if settings := e.hostSysctls(); len(settings) > 0 {
		err = e.links.inHost(func() error { return writeSysctls(settings) })
	}
	if err == nil {
		err = addEntries(e.host, want)
	}
	if err != nil {
		return fmt.Errorf("set up %s: %w", e.link.Name, err)
	}
	return nil
}

// hostSysctls returns the sysctls that the host's end of a routed endpoint lacks. Netlink cannot set them.
func (e *endpoint6) hostSysctls() (settings [][2]string) {
	if !e.Routed {
		return nil
	}
	if e.link.IPv6.Disabled {
		settings = enableIPv6(e.link.Name)
	}
	if !e.link.IPv6.ForceForwarding && loadOrZero(&e.links.v6.host).forwarding == forceForwarding {
		settings = append(settings, [2]string{sysctlConf6(e.link.Name, forceForwarding), "1"})
	}
	return settings
}

// enableIPv6 returns the sysctls that enable IPv6 on one of Stellar's links. They also disable the link-local address,
// and make the host ignore router advertisements from containers (CVE-2020-10749).
func enableIPv6(ifname string) [][2]string {
	return [][2]string{{sysctlConf6(ifname, "accept_ra"), "0"}, {sysctlConf6(ifname, "addr_gen_mode"), "1"}, {sysctlConf6(ifname, "disable_ipv6"), "0"}}
}

// deleteHostEntries deletes the route and the neighbour entry for each IPv6 address in addrs. index identifies the host
// interface that has these entries. Zero addresses are skipped.
func deleteHostEntries(c *nlx.Conn, index int, addrs ...netip.Addr) error {
	var errs []error
	for _, a := range addrs {
		if a.IsValid() && index != 0 {
			errs = append(errs, deleteIPv6Route(c, hostRoute(index, a, netip.Addr{}).Netlink()), deleteIPv6Neighbour(c, index, a))
		}
	}
	return errors.Join(errs...)
}

func addIPv6Addr(c *nlx.Conn, a nlx.MarkedAddr) nlx.Request {
	return nlx.Request{Op: "add address " + single(a.Addr).String(), Ignore: unix.EEXIST, Send: func() error { return c.AddrAddIPv6(a) }}
}

func deleteIPv6Addr(c *nlx.Conn, a nlx.MarkedAddr) error {
	return deleteError("address", a.Addr, c.AddrDel(nlx.ByIndex(a.Index), &netlink.Addr{IPNet: nlx.IPNet(single(a.Addr))}))
}

func deleteIPv6Route(c *nlx.Conn, r *netlink.Route) error {
	return deleteError("route", r.Dst, c.RouteDel(r))
}

func deleteIPv6Neighbour(c *nlx.Conn, index int, a netip.Addr) error {
	return deleteError("neighbour", a, c.NeighDel(&netlink.Neigh{LinkIndex: index, IP: a.AsSlice()}))
}

// deleteError adds the object's name to the error of a delete request. It returns nil if the object or its interface is
// gone, or if IPv6 is disabled on the interface.
func deleteError(kind string, object fmt.Stringer, err error) error {
	if ignoreErrno(err, unix.ENOENT, unix.ESRCH, unix.EADDRNOTAVAIL, unix.ENODEV, unix.ENXIO) == nil {
		return nil
	}
	return fmt.Errorf("delete %s %s: %w", kind, object, err)
}

// attachIPv6 configures IPv6 for the endpoint, and returns the resulting state. It sends no netlink request while IPv6 is off.
func (a *attachment) attachIPv6(ep endpoint) endpointIPv6 {
	mayHaveAddr := ep.ipv6.addr.IsValid() || a.t.Adopted && loadOrZero(&a.links.v6.wanted).IsValid()
	needsSync := mayHaveAddr || a.links.v6.endpointPrefix().IsValid()
	if !a.links.hasIPv6 || !needsSync {
		return endpointIPv6{}
	}
	start := time.Now()
	e := endpoint6{links: a.links, endpoint: ep, link: a.hostLink, host: a.host, guest: a.guest, fresh: !a.t.Adopted}
	result := e.sync()
	a.t.Guest += time.Since(start)
	return a.links.applyIPv6(ep, result)
}

// applyIPv6 reacts to an endpoint's new IPv6 state. If the endpoint has an IPv6 address, applyIPv6 opens its published
// ports to IPv6 clients. Otherwise it closes them, and logs once why the endpoint has no address. It returns the state
// to store in the endpoint table.
func (ls *endpointLinks) applyIPv6(ep endpoint, now endpointIPv6) endpointIPv6 {
	err := ls.ports.publisher().SetIPv6(ep.Addr, ls.v6.current().Prefix.Contains(now.addr))
	now.portsStale = err != nil
	if now.portsStale {
		ls.log.Warn("published ports do not follow the IPv6 address, will retry", "owner", ep.Owner, "err", brief(err))
	}
	if now.reason != "" && now.reason != ep.ipv6.reason && now.reason != reasonNotAttached {
		ls.log.Info("endpoint has no IPv6 address", "owner", ep.Owner, "reason", now.reason)
	}
	return now
}
