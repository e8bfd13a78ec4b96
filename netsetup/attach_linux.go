package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/nlx"
)

const (
	// generations bounds how many taken names are passed over.
	generations = 16
	// createTries bounds repeats of one request because something was in its way.
	createTries = 8
	// runningLimit bounds the wait for the kernel to act on the carrier. It does so
	// when asked (Linux 6.8) or within a second, but after whoever changes links
	// before it: a slow machine removes a hundred containers' for some seconds.
	runningLimit = 10 * time.Second
	runningPoll  = time.Millisecond
	// firstIndex is the index of the first interface that is made in a namespace.
	firstIndex = 2
)

// endpointLinks attaches, detaches and repairs endpoints.
type endpointLinks struct {
	*env
	gate    *gate
	table   *table
	v6      *ipv6State
	filters *filters
	ports   *publishing
	node    *nodeLinks
	fast    *fastPath

	remove   *batcher[int] // deletes host ends by index
	watching atomic.Bool   // Run receives link notifications
}

// want returns the kernel state that an endpoint must have now.
func (ls *endpointLinks) want(ep endpoint) endpointState {
	exposed := len(ls.ports.publisher().Ports(ep.Addr)) > 0 || ls.ports.forwarding.ports.needsLocalnet(ep.Addr)
	return wantedState(ls.nodeState(), ep, exposed)
}

// wantIPv4 and wantIPv6 are parts of want that do not depend on published ports, which are costly to look up.
func (ls *endpointLinks) wantIPv4(ep endpoint) familyState {
	return wantedState(ls.nodeState(), ep, false).ipv4
}
func (ls *endpointLinks) wantIPv6(ep endpoint) familyState {
	return wantedState(ls.nodeState(), ep, false).ipv6
}

func (ls *endpointLinks) nodeState() nodeState {
	bridge, prefix := ls.node.bridge, ls.v6.endpointPrefix()
	return nodeState{
		networks: ls.filters.networks.Load(), dns: ls.cfg.Gateway, prefix: prefix, hostAddr6: ls.cfg.hostAddr6(prefix),
		bridge: bridge.ifindex(), bridgeMAC: bridge.hardware(), bridgeFiltered: bridge.guarded.Load(),
	}
}

// Attach gives a container its interface. When it returns nil the interface is
// up with its address and route, the host's end is an active port of the bridge or,
// in routed mode, has the host's route to the address, and the first packet passes.
// An owner that is attached already keeps its link; what is wrong with it is put
// right. On an error nothing that this call made stays.
//
// While IPv6 is on it also gets that address, or else IPv4 alone: see EndpointIPv6.
//
// A new attachment takes about twenty netlink requests: no dumps and no processes. A link of
// the owner that leads to another namespace (a task that was restarted faster
// than its old namespace died) is deleted first.
//
// Errors: ErrInvalid, ErrFull, ErrMACTaken, ErrInterfaceExists, ErrDefaultRouteExists,
// ErrRouteExists, ErrHostRoute, ErrNotRunning, ErrNoSubnet, ErrForeignBridge,
// ErrOtherMode, or the kernel's.
func (n *Network) Attach(ctx context.Context, spec Spec) (Endpoint, Timing, error) {
	start := time.Now()
	var t Timing
	var ep Endpoint
	n.TakeOver(spec.Owner, spec.Addr)
	err := n.prepare(ctx)
	switch {
	case err != nil:
	case dockerstate.IsBridgeName(spec.Owner.Interface):
		ep, err = n.attachDocker(ctx, spec, &t)
	default:
		ep, err = n.links.attach(ctx, spec, &t)
	}
	if t.Total = time.Since(start); err != nil {
		return Endpoint{}, t, fmt.Errorf("attach %s: %w", spec.Owner, err)
	}
	return ep, t, nil
}

func (ls *endpointLinks) attach(ctx context.Context, spec Spec, t *Timing) (Endpoint, error) {
	network, err := ls.placementOf(spec.Addr)
	if err != nil {
		return Endpoint{}, err
	}
	spec, err = spec.complete(ls.node.currentMTU())
	if err != nil {
		return Endpoint{}, err
	}
	alias, err := encodeAlias(mark{owner: spec.Owner, addr: spec.Addr, node: ls.cfg.Node.Short(), routed: network.routed && !network.named, named: network.named})
	if err != nil {
		return Endpoint{}, err
	}
	release, err := ls.table.lock(ctx, spec.Owner)
	if err != nil {
		return Endpoint{}, err
	}
	defer release()
	ls.v6.endpoints.RLock()
	defer ls.v6.endpoints.RUnlock()
	host, err := ls.conn()
	if err != nil {
		return Endpoint{}, err
	}
	defer ls.release(host)
	done, err := ls.claimMAC(host, spec, network)
	if err != nil {
		return Endpoint{}, err
	}
	defer done()

	a := attachment{links: ls, spec: spec, alias: alias, host: host, t: t}
	a.routing = routing{
		network: network, defaultRoute: spec.DefaultRoute, multihomed: spec.Multihomed, ownTable: spec.OwnTable, position: spec.Position,
		noDNSRoute: len(spec.Nameservers) > 0 && !slices.Contains(spec.Nameservers, ls.cfg.Gateway),
	}
	mark := time.Now()
	if a.guest, err = nlx.Dial(netns.NsHandle(spec.NS.file.Fd()), unix.NETLINK_ROUTE); err != nil {
		return Endpoint{}, err
	}
	defer a.guest.Close()
	if err := a.observeOtherNetworks(); err != nil {
		return Endpoint{}, err
	}
	t.Open = time.Since(mark)

	if old, ok := ls.table.get(spec.Owner); ok {
		if done, err := a.adopt(old.HostIndex); done || err != nil {
			return a.finish(err)
		}
	} else if limit, reason := network.capacity(); ls.table.len() >= limit && ls.table.within(network) >= limit {
		return Endpoint{}, fmt.Errorf("%w: %d endpoints, %s", ErrFull, limit, reason)
	}
	return a.finish(a.create(ctx))
}

// attachment is one Attach in progress.
type attachment struct {
	links       *endpointLinks
	spec        Spec
	routing     routing
	alias       string
	host, guest *nlx.Conn
	t           *Timing

	name       string // of the host's end
	index      int    // of the host's end
	peer       int    // index of the container's end
	master     int    // the bridge that the pair was made for
	foundGuest nlx.Link
	hostLink   nlx.Link // as it was made or found
	downs      uint32   // see endpoint.downs

	dockerAddr netip.Prefix // Endpoint.ConnectedAddr, with the length of its subnet
	hostAddr   netip.Addr   // Endpoint.HostAddr
	hostAddrs  []nlx.Addr   // all addresses of the host; set only for a secondary or connected interface
}

// finish adds IPv6 and enters the endpoint into the table.
func (a *attachment) finish(err error) (Endpoint, error) {
	if err != nil {
		return Endpoint{}, err
	}
	ep := a.endpoint()
	if old, ok := a.links.table.at(a.index); ok {
		ep.hardened, ep.ipv6 = old.hardened, old.ipv6
	}
	ep.ipv6 = a.attachIPv6(ep)
	if err := a.addDockerResolver(); err != nil { // the servers of resolv.conf still answer
		a.links.log.Warn("no DNS server at 127.0.0.11", "container", a.spec.Owner, "err", err)
	}
	if err := a.syncTranslation(); err != nil { // Servers that listen on 0.0.0.0 still answer, and `stellar check` reports a missing table.
		a.links.log.Warn("cannot translate between the container's Stellar and Docker addresses", "container", a.spec.Owner, "err", err)
	}
	a.links.table.put(ep)
	if !ep.Routed && a.links.node.bridge.ifindex() != a.master { // the bridge was recreated before the table had the endpoint
		want := a.links.want(ep)
		if err := errors.Join(applyFixes(planLink(a.host, a.hostLink, want.link)), addEntries(a.host, want.ipv4.host)); err != nil {
			return Endpoint{}, fmt.Errorf("move %s to the new bridge: %w", a.name, err)
		}
	}
	if err := errors.Join(a.links.expose(ep), a.links.fast.refresh(ep.Addr, nil)); err != nil {
		return Endpoint{}, err
	}
	if err := a.links.announceMAC(ep.Endpoint); err != nil { // the neighbours' entries expire
		a.links.log.Warn("cannot announce the MAC address", "container", a.spec.Owner, "err", err)
	}
	return ep.Endpoint, nil
}

// endpoint is the endpoint as the table has it.
func (a *attachment) endpoint() endpoint {
	return endpoint{
		Endpoint: Endpoint{
			Owner: a.spec.Owner, Node: a.links.cfg.Node.Short(), Addr: a.spec.Addr, MAC: a.spec.MAC,
			Ifname: a.spec.Ifname, HostIfname: a.name, HostIndex: a.index, NSID: a.spec.NS.id, Up: true,
			Apart: a.routing.network.named, Routed: a.routing.network.routed, Connected: a.spec.Connected, ConnectedAddr: a.dockerAddr.Addr(),
			NoDNSRoute: a.routing.noDNSRoute, Secondary: a.spec.Secondary, HostAddr: a.hostAddr,
		},
		alias: a.alias, mtu: a.spec.MTU, pid: a.spec.NS.pid, downs: a.downs, routing: a.routing,
		guest: guestLink{a.hostLink.NetNsID, a.peer}, nsPath: a.spec.NS.file.Name(),
	}
}

// changesRole reports whether the default route moves between the container's endpoints.
func (a *attachment) changesRole() bool {
	old, ok := a.links.table.get(a.spec.Owner)
	return ok && (old.routing.multihomed || a.spec.Multihomed) && old.routing.defaultRoute != a.spec.DefaultRoute
}

// create makes a new pair and configures it.
func (a *attachment) create(ctx context.Context) error {
	adopted, err := a.link(ctx)
	if err != nil || adopted {
		return err
	}
	if err := a.configure(); err != nil {
		// A half-configured endpoint must not look like one to the next Attach.
		return errors.Join(err, a.links.removeLink(a.index))
	}
	return nil
}

// link makes the pair, under the first name that is free or can be freed.
// adopted: a finished one of this owner was found instead.
func (a *attachment) link(ctx context.Context) (adopted bool, err error) {
	mark := time.Now()
	defer func() { a.t.Link = time.Since(mark) }()
	generation := 0
	for range createTries + generations {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		a.name = hostName(a.spec.Owner, generation)
		err := a.createVeth()
		switch {
		case err == nil:
			return false, nil
		case errors.Is(err, unix.EXFULL):
			return false, fmt.Errorf("%w: %w", ErrFull, err)
		case errors.Is(err, unix.EEXIST):
			next, adopted, err := a.taken()
			if adopted || err != nil {
				return adopted, err
			}
			if next {
				generation++
			}
		case !a.routing.network.routed && ignoreErrno(err, unix.ENODEV, unix.EINVAL) == nil:
			// The bridge may have been deleted; a new one has another index.
			if errSync := a.links.node.sync(ctx); errSync != nil {
				return false, errors.Join(err, errSync)
			}
			if a.links.node.bridge.ifindex() != a.master {
				continue
			}
			fallthrough
		default:
			return false, fmt.Errorf("create veth pair: %w", err)
		}
	}
	return false, fmt.Errorf("create veth pair: no free name after %s", a.name)
}

// createVeth creates the pair, with the peer in the container's namespace, and adds the host's
// end to the bridge, if there is one. If that fails, the pair is deleted.
func (a *attachment) createVeth() error {
	want := a.links.want(a.endpoint()).link
	a.master = want.master
	if err := a.addVeth(want); err != nil {
		return feature.Veth.LinkError(err)
	}
	l, err := a.host.LinkByName(a.name)
	if err != nil {
		return err
	}
	a.index, a.peer, a.hostLink = l.Index, l.ParentIndex, l
	if a.master == 0 {
		return nil
	}
	// LinkAdd would set the master by a second request, too, and leave the pair if that failed.
	if err = failpoint.Err(failpoint.NetVeth); err == nil {
		err = nlx.Sequence(setMaster(a.host, a.index, a.master))
	}
	if err != nil {
		return errors.Join(err, a.links.removeLink(a.index))
	}
	a.hostLink.MasterIndex = a.master
	return nil
}

// taken finds out what is in the way of the pair: a link of the host with our
// name, or an interface of the container.
func (a *attachment) taken() (next, adopted bool, err error) {
	l, err := a.host.LinkByName(a.name)
	if errors.Is(err, unix.ENODEV) {
		if _, err := a.guest.LinkByName(a.spec.Ifname); err == nil {
			return false, false, fmt.Errorf("%w: %s", ErrInterfaceExists, a.spec.Ifname)
		} else if !errors.Is(err, unix.ENODEV) {
			return false, false, err
		}
		return false, false, nil // it has just gone: once more
	}
	if err != nil {
		return false, false, err
	}
	m, ours := parseAlias(l.Alias)
	switch {
	case l.Kind == "veth" && ours && m.owner == a.spec.Owner:
		adopted, err := a.adopt(l.Index)
		return false, adopted, err
	case incomplete(l):
		// Ours, from a process that died before it wrote the alias.
		return false, false, a.links.removeLink(l.Index)
	}
	return true, false, nil
}

// configure repairs the new pair, which has nothing yet. A later process deletes a link without an alias
// and repairs one with it, so the steps that adopt does not repeat come before planLink.
func (a *attachment) configure() error {
	if err := failpoint.Err(failpoint.NetLink); err != nil {
		return err
	}
	mark := time.Now()
	if err := a.admit(); err != nil {
		return err
	}
	a.t.Guard = time.Since(mark)
	mark = time.Now()
	state := a.links.nodeState()
	state.bridge = a.master                         // finish follows a newer one
	want := wantedState(state, a.endpoint(), false) // finish exposes published ports
	var first fix
	if a.noIPv6() {
		first.requests = append(first.requests, disableLinkLocal(a.host, a.index))
	}
	if want.link.loopback {
		first.requests = append(first.requests, loopbackFilter(a.host, a.index)...)
	}
	a.links.fast.prepareLink(a.host, a.index)
	entries, _ := planEntries(a.host, foundEntries{}, want.ipv4.host) // only a route that was found is an error
	if err := applyFixes(slices.Concat([]fix{first}, planLink(a.host, a.hostLink, want.link), entries)); err != nil {
		if a.routing.network.routed {
			a.links.node.gateway.refused(err)
			if errors.Is(err, unix.EEXIST) { // only the route can exist
				err = fmt.Errorf("%w: %s", ErrHostRoute, a.spec.Addr)
			}
		}
		return fmt.Errorf("set up %s: %w", a.name, err)
	}
	a.t.Host = time.Since(mark)
	if err := failpoint.Err(failpoint.NetAlias); err != nil {
		return err
	}
	return a.inside(want.ipv4.guest)
}
