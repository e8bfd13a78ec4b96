package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/linux/rules"
)

// runningContainer is a network namespace that has processes, together with the endpoints that lead there.
type runningContainer struct {
	ns        *Namespace
	endpoints []Endpoint // at least one
	hostEnds  []nlx.Link // the endpoints' links in the host's namespace
}

// visitContainers calls visit for each running container that has an endpoint, whichever process attached it. It goes
// on past failures, and joins their errors.
func (ls *endpointLinks) visitContainers(host *nlx.Conn, visit func(runningContainer) error) error {
	links, err := host.LinkList()
	if err != nil {
		return err
	}
	byNetNsID := map[int][]nlx.Link{}
	for _, l := range links {
		if _, ok := anyEndpointOf(l); ok && l.NetNsID != nlx.NoNSID {
			byNetNsID[l.NetNsID] = append(byNetNsID[l.NetNsID], l)
		}
	}
	if len(byNetNsID) == 0 {
		return nil
	}
	var errs []error
	for id, path := range host.InhabitedNamespaces(&err) {
		hostEnds := byNetNsID[id]
		if len(hostEnds) == 0 {
			continue
		}
		// The process at path may have exited since the scan, while the container's other processes keep running.
		ns, err := ls.findGuest(host, hostEnds[0], path)
		if ns == nil {
			errs = append(errs, err)
			continue
		}
		c := runningContainer{ns: ns, hostEnds: hostEnds}
		for _, l := range hostEnds {
			ep, _ := anyEndpointOf(l)
			c.endpoints = append(c.endpoints, ep)
		}
		if err := errors.Join(visit(c), ns.Close()); err != nil {
			errs = append(errs, fmt.Errorf("container %s: %w", c.endpoints[0].Owner.ID, err))
		}
	}
	return errors.Join(append(errs, err)...)
}

// anyEndpointOf reads an endpoint from its host link, whether Stellar or Docker has created that link.
func anyEndpointOf(l nlx.Link) (Endpoint, bool) {
	if port, ok := dockerPortOf(l); ok {
		return port.Endpoint, true
	}
	ep, ok := endpointOf(l)
	return ep.Endpoint, ok
}

// ListConnected returns the endpoints that running containers have in connected Docker networks, whichever process
// attached them. Such a container keeps Docker's interface when it loses the endpoint.
func (n *Network) ListConnected() (connected []Endpoint, err error) {
	collect := func(c runningContainer) error {
		if !c.isDocker() {
			return nil
		}
		keeper := rules.New(c.ns.FD())
		defer keeper.Close()
		for _, ep := range c.endpoints {
			translates, err := keeper.HasChain(rules.IPv4, layout.LinkTable(ep.Ifname), layout.LinkRequests)
			if err != nil {
				return err
			}
			if translates {
				connected = append(connected, ep)
			}
		}
		return nil
	}
	if err := n.withConn(func(host *nlx.Conn) error { return n.links.visitContainers(host, collect) }); err != nil {
		return nil, fmt.Errorf("list the endpoints of connected networks: %w", err)
	}
	return connected, nil
}

// cleanContainers removes from each running container what the kernel does not delete together with an interface:
// nftables tables, routing rules, and routes on other interfaces. Call it while the endpoints exist, because they
// identify the containers.
func (n *Network) cleanContainers(ctx context.Context) error {
	return n.withConn(func(host *nlx.Conn) error {
		hostAddrs, err := host.Addrs()
		if err != nil {
			return err
		}
		var dnsServers []netip.Addr // Stellar's DNS server is at one of the host's addresses.
		for _, a := range hostAddrs {
			dnsServers = append(dnsServers, a.Prefix.Addr())
		}
		return n.links.visitContainers(host, func(c runningContainer) error {
			if c.isDocker() {
				c.uncoverResolvConf(ctx, dnsServers)
			}
			return errors.Join(c.removeTables(), c.removeInterfaceRules(), c.removeRouting())
		})
	})
}

func (c runningContainer) isDocker() bool {
	return dockerstate.PlainNamespace(c.endpoints[0].Owner.Namespace) == dockerstate.Namespace
}

// uncoverResolvConf gives the container and its sidecars Docker's resolv.conf back. On Docker's default bridge,
// Stellar's resolv.conf works without Stellar's DNS server only through the table that removeTables deletes.
func (c runningContainer) uncoverResolvConf(ctx context.Context, dnsServers []netip.Addr) {
	mounter := resolvconf.New()
	for _, pid := range c.onePIDPerMountNamespace() {
		process := resolvconf.Container{
			PID: pid, Exited: func() bool { return !inNamespace(pid, c.ns.id) },
			Servers: dnsServers, Fallback: dockerstate.EmbeddedResolver,
		}
		// The call also fails for a process that has exited, and for a program of the host that has entered only the
		// network namespace. Neither has a resolv.conf of Stellar.
		_ = mounter.Withdraw(ctx, process, true)
	}
}

// onePIDPerMountNamespace returns a process for each mount namespace that uses the container's network namespace.
func (c runningContainer) onePIDPerMountNamespace() (pids []int) {
	dirs, _ := filepath.Glob("/proc/[1-9]*") // The pattern is valid.
	seen := map[string]bool{}
	for _, dir := range dirs {
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil || !inNamespace(pid, c.ns.id) {
			continue
		}
		if mounts, err := os.Readlink(dir + "/ns/mnt"); err == nil && !seen[mounts] {
			seen[mounts] = true
			pids = append(pids, pid)
		}
	}
	return pids
}

// removeTables deletes Stellar's nftables tables from the container.
func (c runningContainer) removeTables() error {
	names := []string{dnsrelay.Table}
	for _, ep := range c.endpoints {
		names = append(names, layout.LinkTable(ep.Ifname))
	}
	keeper := rules.New(c.ns.FD())
	defer keeper.Close()
	// Without that chain, a table of this name belongs to an agent that runs inside the container.
	hasResolver, err := keeper.HasChain(rules.IPv4, layout.Table, layout.Resolver)
	if hasResolver {
		names = append(names, layout.Table)
	}
	errs := []error{err}
	for _, name := range names {
		errs = append(errs, keeper.Section(name, func() {}, rules.IPv4).Remove())
	}
	return errors.Join(errs...)
}

// removeInterfaceRules does for each of Stellar's interfaces what a detach does. It must run before removeRouting,
// because it reads the interface's routing rules to find the settings to restore.
func (c runningContainer) removeInterfaceRules() error {
	var errs []error
	for _, l := range c.hostEnds {
		if _, ok := endpointOf(l); ok && c.isDocker() {
			errs = append(errs, removeGuestRules(c.ns, l.ParentIndex))
		}
	}
	return errors.Join(errs...)
}

// removeRouting deletes Stellar's remaining routing rules from the container, and its routes outside the main table.
// Its routes in the main table use Stellar's interfaces, so the kernel deletes them.
func (c runningContainer) removeRouting() error {
	guest, err := nlx.Dial(netns.NsHandle(c.ns.FD()), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer guest.Close()
	rules4, err4 := policyRules(guest, unix.AF_INET)
	rules6, err6 := policyRules(guest, unix.AF_INET6)
	routes, routesErr := guest.RouteTable(unix.RT_TABLE_UNSPEC)
	errs := []error{err4, err6, routesErr}
	for _, r := range slices.Concat(rules4, rules6) {
		if r.Protocol == protocol {
			errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	for _, r := range routes {
		if r.Protocol != protocol || r.Table == unix.RT_TABLE_MAIN {
			continue
		}
		// A listed route carries state flags, such as linkdown, which the kernel refuses in a request.
		key := &netlink.Route{Dst: r.Dst, Table: r.Table, Priority: r.Priority, Type: r.Type, Scope: r.Scope, Protocol: protocol}
		errs = append(errs, nlx.Sequence(deleteRoute(guest, key)))
	}
	return errors.Join(errs...)
}
