package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// dockerBridges joins managed Docker bridges to their Stellar networks. It derives its state from the host's links. A
// bridge's name and address identify its network, and a port's alias holds the container's lease.
type dockerBridges struct {
	*env
	filters    *filters
	forwarding *forwarding
	state      atomic.Pointer[dockerState] // as last observed; never nil
	changed    atomic.Bool                 // the bridges have changed since the last Network.syncDocker
	failed     atomic.Bool                 // the last call of writeRules has failed

	mu         sync.Mutex                // guards what follows, and one sync
	translated map[netip.Addr]netip.Addr // Docker's address for each lease that the rules translate
	custom     []string                  // the last result of dockerState.customBridges
	synced     bool                      // this process has called writeRules
}

func newDockerBridges(fw *forwarding) *dockerBridges {
	d := &dockerBridges{env: fw.env, filters: fw.filters, forwarding: fw}
	d.state.Store(&dockerState{})
	return d
}

// DockerNetwork returns the Stellar network to which a Docker network belongs, or "" if there is none.
//
// To attach a container of that Docker network, set Spec.Owner.Interface to dockerstate.BridgeName(name). Attach then
// uses the link that Docker has created.
func (n *Network) DockerNetwork(ctx context.Context, name string) (network string, err error) {
	bridge := dockerstate.BridgeName(name)
	if s := n.docker.state.Load(); !slices.Contains(s.orphans, bridge) {
		if b, ok := s.bridge(bridge); ok {
			return b.network.Name, nil
		}
		err = n.withConn(func(c *nlx.Conn) error { _, err := c.LinkByName(bridge); return err })
		if err != nil {
			return "", ignoreErrno(err, unix.ENODEV)
		}
		err = n.syncDocker(ctx) // the notification about the bridge is still on its way
	}
	b, _ := n.docker.state.Load().bridge(bridge)
	return b.network.Name, err
}

// DockerBridges maps the name of each managed Docker bridge to its Stellar network, or to "" if the bridge is orphaned.
// It makes no system call.
func (n *Network) DockerBridges() map[string]string {
	s, networks := n.docker.state.Load(), map[string]string{}
	for _, name := range s.orphans {
		networks[name] = ""
	}
	for _, b := range s.bridges {
		networks[b.name] = b.network.Name
	}
	return networks
}

// SetDiscoveryPins replaces the discovery pins. A pin ties a Docker address to one bridge port. This prevents a
// discovery client from reaching the wrong container after Docker reassigns the address.
//
// SetDiscoveryPins retains the slice. It does nothing before Ensure or after Close.
func (n *Network) SetDiscoveryPins(pins []noderules.DiscoveryPin) error {
	return n.filters.rules.Update(func(node *noderules.Node) { node.DiscoveryPins = pins })
}

// syncDocker calls dockerBridges.sync and updates the fast path. If the bridges have changed, it also updates the routes
// and iptables.
func (n *Network) syncDocker(ctx context.Context) error {
	err := n.docker.sync(ctx)
	n.fast.syncDocker()
	if !n.docker.changed.Swap(false) {
		return err
	}
	defer n.cfg.OnDockerBridges()
	return errors.Join(err, n.node.sync(ctx), n.iptables.sync(ctx)) // the next audit repeats both
}

// sync reads the host's links, and updates the rules, routes and bridge settings to match. It writes nothing until
// SetNetworks has been called, so that the previous agent's rules stay in force.
func (d *dockerBridges) sync(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.withConn(func(c *nlx.Conn) error {
		links, linkErr := c.LinkList()
		addrs, err := c.Addrs()
		if err := errors.Join(linkErr, err); err != nil {
			return err
		}
		told, networks := d.filters.networksSet.Load(), d.filters.networks.Load()
		s := observeDocker(links, addrs, networks, d.custom)
		d.custom = s.customBridges()
		before := d.state.Swap(s)
		if !before.sameBridges(s) {
			d.changed.Store(true)
		}
		if !told || !d.filters.rules.Started() {
			return nil
		}
		if len(s.ports)+len(before.ports) == 0 && len(s.bridges) == 0 && d.synced {
			return d.writeRules(s, networks)
		}
		return errors.Join(d.writeRules(s, networks), syncLeaseRoutes(c, s), d.answerARP(s, links), enableHairpin(c, links))
	})
	if err != nil {
		return fmt.Errorf("networks of Docker: %w", err)
	}
	return nil
}

// writeRules updates the nftables rules for Docker's bridges. These rules translate each container's Stellar address to
// its Docker address. If such a mapping has changed or disappeared, the Stellar address becomes stale.
func (d *dockerBridges) writeRules(s *dockerState, networks *networkList) (err error) {
	d.synced = true
	docker := s.describe(networks, d.forwarding.uplinkNames())
	translated := map[netip.Addr]netip.Addr{}
	for _, l := range docker.Leases {
		translated[l.Addr] = l.DockerAddr
	}
	hasOwnBridges, hasGuests := len(s.bridges)+len(s.orphans) > 0, len(s.all) > 0 && len(docker.NoGuests) > 0
	if !hasOwnBridges && !hasGuests {
		docker = nil
	}
	err = d.filters.rules.UpdateSets(func(node *noderules.Node) { node.Docker, node.Lookalikes = docker, s.lookalikes })
	d.failed.Store(err != nil)
	if err != nil {
		return err
	}
	for lease, dockerAddr := range d.translated {
		if translated[lease] != dockerAddr {
			d.filters.table.markStale(lease, &staleAddr{translated: true, dockerAddr: dockerAddr})
		}
	}
	d.translated = translated
	return nil
}

// syncLeaseRoutes maintains a route on lo for each leased address that NAT translates to a Docker address.
//
// No packet follows these routes, because NAT changes the destination, but they must exist for two reasons. First, a
// connection from the host needs a route before NAT applies. Second, proxy ARP answers only for addresses that are
// routed through another interface.
func syncLeaseRoutes(c *nlx.Conn, s *dockerState) error {
	wanted := map[netip.Prefix]nlx.Route{}
	for _, p := range s.ports {
		if p.bridge != 0 {
			b, _ := s.bridge(p.Owner.Interface)
			wanted[single(p.Addr)] = hostRoute(loIndex, p.Addr, b.gateway())
		}
	}
	routes, err := c.Routes()
	if err != nil {
		return err
	}
	var requests []nlx.Request
	for _, r := range routes {
		oursOnLoopback := r.Protocol == protocol && r.Index == loIndex && r.Type == unix.RTN_UNICAST
		switch {
		case !oursOnLoopback || !r.Dst.IsSingleIP():
		case r == wanted[r.Dst]:
			delete(wanted, r.Dst)
		default:
			requests = append(requests, deleteRoute(c, r.Netlink()))
		}
	}
	for _, r := range wanted {
		requests = append(requests, addRoute(c, r.Netlink(), nil))
	}
	return nlx.Sequence(requests...)
}

// answerARP enables proxy ARP without delay on each managed bridge, so that the host answers for the network's addresses
// that are not on that bridge.
func (d *dockerBridges) answerARP(s *dockerState, links []nlx.Link) error {
	var errs []error
	for _, l := range links {
		if _, ok := s.bridge(l.Name); ok && l.IPv4[nlx.ConfProxyARP] == 0 {
			errs = append(errs, d.setProxyARP(l.Name, "1"))
		}
	}
	return errors.Join(errs...)
}

// enableHairpin enables hairpin mode on the endpoints' Docker bridge ports, so that a container can reach its own
// Stellar address. With br_netfilter, such a packet enters and leaves the bridge through the same port.
//
// Cleanup does not disable hairpin mode, because Docker itself needs it when userland-proxy is false.
func enableHairpin(c *nlx.Conn, links []nlx.Link) error {
	var errs []error
	for _, l := range links {
		if _, ok := dockerPortOf(l); !ok || l.Port.Hairpin {
			continue
		}
		l.Port.Hairpin = true
		// Docker may have deleted the link meanwhile, or taken it from the bridge.
		if err := c.LinkSetBridgePort(l.Index, l.Port); ignoreErrno(err, unix.ENODEV, unix.EOPNOTSUPP) != nil {
			errs = append(errs, fmt.Errorf("set hairpin mode on %s: %w", l.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (d *dockerBridges) setProxyARP(bridge, value string) error {
	return d.inHost(func() error {
		_, delayErr := setSysctl(sysctlRoot+"ipv4/neigh/"+bridge+"/proxy_delay", "0")
		_, err := setSysctl(sysctlConf4(bridge, "proxy_arp"), value)
		return errors.Join(ignoreAbsent(delayErr), ignoreAbsent(err))
	})
}

// cleanup removes Stellar's routes, aliases and proxy ARP from Docker's bridges.
func (d *dockerBridges) cleanup() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.translated, d.synced = nil, false
	d.state.Store(&dockerState{})
	return d.withConn(func(c *nlx.Conn) error {
		links, err := c.LinkList()
		errs := []error{err, syncLeaseRoutes(c, &dockerState{})}
		for _, l := range links {
			if _, ok := dockerPortOf(l); ok {
				errs = append(errs, ignoreErrno(nlx.Sequence(setAlias(c, l.Index, "")), unix.ENODEV))
			} else if isBridge(l) && dockerstate.IsBridgeName(l.Name) {
				errs = append(errs, d.setProxyARP(l.Name, "0"))
			}
		}
		return errors.Join(errs...)
	})
}

// concerns reports whether a change of the link may change the rules. It makes no system call.
func (d *dockerBridges) concerns(l nlx.Link) bool {
	s := d.state.Load()
	revealsBridge := isDockerPort(l) && !s.isDockerBridge(l.MasterIndex)
	return strings.HasPrefix(l.Name, noderules.ManagedBridgePrefix) || s.hasLink(l.Index) || revealsBridge
}

// BlockedGuest reports whether src belongs to one of Docker's bridges that NetworkSpec.NoGuests keeps from connecting to dst.
// If so, it returns the name of that bridge. Otherwise it returns "".
func (n *Network) BlockedGuest(src, dst netip.Addr) (bridge string, err error) {
	if !n.filters.networks.Load().of(dst).NoGuests {
		return "", nil
	}
	var addrs []nlx.Addr
	if err := n.withConn(func(c *nlx.Conn) (err error) { addrs, err = c.Addrs(); return err }); err != nil {
		return "", fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, b := range n.docker.state.Load().all {
		hasSource := slices.ContainsFunc(addrs, func(a nlx.Addr) bool { return a.Index == b.index && a.Prefix.Contains(src) && a.Prefix.Addr() != src })
		if hasSource && !dockerstate.IsBridgeName(b.name) && !slices.Contains(n.forwarding.uplinkNames(), b.name) {
			return b.name, nil
		}
	}
	return "", nil
}
