package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
)

// fastPath maintains the BPF maps of package fastpath, which decide what traffic may bypass nftables and conntrack.
//
// The maps must never allow more than the nftables rules do. An endpoint or subnet is therefore removed from the maps
// before its rules change, and added again afterwards. On Stellar's own links, such a change never leaves conntrack
// with just one direction of a connection, because both directions use the same map entries.
//
// Attach succeeds even if the fast path fails. Network.FastPath reports the error, and the next audit tries again.
type fastPath struct {
	*env
	table   *table
	v6      *ipv6State
	filters *filters
	ports   *publishing
	bridge  *bridge
	docker  *dockerBridges

	uplinks atomic.Pointer[[]int] // the links to the next hops, for the watcher

	mu       sync.Mutex         // guards what follows; taken before the locks of the parts above
	path     *fastpath.Datapath // nil unless the programs are loaded
	removed  bool               // an earlier process's filters are gone
	err      error
	filtered map[int]bool // host ends that have the program
	// dockerMACs maps the interface index of a Docker bridge port to its container's MAC address. It contains only
	// ports with the BPF program attached.
	dockerMACs map[int]net.HardwareAddr
	// published lists each endpoint's published ports. Withdrawn ports stay in the list, because conntrack keeps translating
	// their open connections.
	published map[netip.Addr][]uint16
	plain     []PlainSubnet // nil until set or adopted from an earlier process
	blocked   struct{ from, to []netip.Prefix }
	nextHops  map[netip.Addr]nlx.Link // the uplinks that have the program
	foreign   foreignUse
}

// SetPlainSubnets sets the remote subnets that are eligible for the fast path. Call it before changing the route to any
// of them. Until the first call, the list set by the previous agent stays in effect.
func (n *Network) SetPlainSubnets(subnets []PlainSubnet) {
	f := n.fast
	f.mu.Lock()
	same := f.plain != nil && slices.Equal(f.plain, subnets)
	f.plain = append([]PlainSubnet{}, subnets...)
	f.mu.Unlock()
	if !same {
		f.syncUplinks()
	}
}

// FastPath returns the status of the fast path.
func (n *Network) FastPath() FastPathStatus {
	f := n.fast
	f.mu.Lock()
	defer f.mu.Unlock()
	s, err := FastPathStatus{Enabled: f.cfg.FastPath, Loaded: f.path != nil}, f.err
	if s.Loaded {
		stats, unread := f.path.Stats()
		s.Endpoints, s.Subnets, s.Packets, err = stats.Endpoints, stats.Subnets, stats.Packets, errors.Join(err, unread)
		if reasons := f.exclusions(); len(reasons) > 1 {
			s.Excluded = fmt.Sprintf("%s, and %d more", reasons[0], len(reasons)-1)
		} else if len(reasons) == 1 {
			s.Excluded = reasons[0]
		}
	}
	if err != nil {
		s.Reason = brief(err)
	}
	return s
}

// OnFastPath reports whether this node uses the fast path for TCP and UDP traffic between the containers local and
// remote. The result does not apply to published ports. Pass the containers' IPv4 addresses even if ipv6 is true.
func (n *Network) OnFastPath(local, remote netip.Addr, ipv6 bool) bool {
	n.fast.mu.Lock()
	defer n.fast.mu.Unlock()
	bothIPv4 := local.Is4() && remote.Is4()
	return n.fast.path != nil && bothIPv4 && n.fast.path.Connects(local, remote, ipv6)
}

// block excludes subnets from the fast path, because their traffic must use the tunnel. The subnets replace the
// contents of list, which must point to f.blocked.from or f.blocked.to.
func (f *fastPath) block(list *[]netip.Prefix, subnets []netip.Prefix) {
	f.mu.Lock()
	defer f.mu.Unlock()
	same := slices.Equal(*list, subnets)
	*list = slices.Clone(subnets)
	if !same && f.path != nil {
		f.note(f.fill())
	}
}

// sync loads the BPF programs if necessary, attaches them, and updates their maps. If the fast path is off, it removes
// the programs that an earlier process has left.
//
// The endpoint table and the source filter (filters.guard) must already be populated, because the map entries are
// derived from them.
func (f *fastPath) sync() {
	foreign, unread := f.readForeignRules()
	f.mu.Lock()
	defer f.mu.Unlock()
	if unread == nil {
		f.foreign.nat, f.foreign.targets, f.foreign.ipsec = foreign.nat, foreign.targets, foreign.ipsec
	}
	err := f.withConn(func(c *nlx.Conn) (err error) {
		if f.cfg.FastPath && f.path == nil {
			f.path, err = fastpath.Load(c)
		}
		if f.path == nil {
			return errors.Join(err, f.remove(c))
		}
		return errors.Join(unread, f.apply(c))
	})
	f.note(err)
	f.err = err
}

// syncUplinks updates the uplinks' programs and the maps after a route change. Unlike sync, it does not list the
// endpoints' filters.
func (f *fastPath) syncUplinks() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path != nil {
		f.note(errors.Join(f.withConn(f.attachUplinks), f.fill()))
	}
}

// note stores a non-nil error in f.err, where it remains until the next sync. Only the first error is logged.
func (f *fastPath) note(err error) {
	if err == nil {
		return
	}
	if f.err == nil {
		f.log.Warn("the fast path is incomplete, will retry", "err", brief(err))
	}
	f.err = err
}

// apply attaches missing BPF programs, fills the maps, and then detaches the programs that are no longer needed.
func (f *fastPath) apply(c *nlx.Conn) error {
	attached, err := fastpath.Attached(c)
	if err == nil {
		err = f.path.Reread()
	}
	if err != nil { // the maps must follow the rules nevertheless
		return errors.Join(err, f.fill())
	}
	if f.plain == nil {
		for _, s := range f.path.Subnets() {
			f.plain = append(f.plain, PlainSubnet{Prefix: s.Prefix, Via: s.Via})
		}
	}
	errs := []error{f.attachEndpoints(c, attached), f.attachDockerPorts(c, nil), f.readForeignLinks(c), f.attachUplinks(c), f.fill()}
	for index := range attached {
		onEndpoint := f.filtered[index] || f.dockerMACs[index] != nil
		if !onEndpoint && (!f.concerns(index) || f.foreign.uplinks[index] != "") {
			errs = append(errs, detachFastPath(c, index))
		}
	}
	return errors.Join(errs...)
}

// detachFastPath removes a link's BPF program and its empty qdisc. A container's link keeps the qdisc, because
// loopbackFilter uses it.
func detachFastPath(c *nlx.Conn, index int) error {
	if wasFilter, err := fastpath.Detach(c, index); err != nil || !wasFilter {
		return err
	}
	l, err := c.LinkByIndex(index)
	if err != nil || l.Group == linkGroup {
		return ignoreErrno(err, unix.ENODEV)
	}
	return fastpath.RemoveEmptyClsact(c, index)
}

func (f *fastPath) attachEndpoints(c *nlx.Conn, attached map[int]fastpath.ProgramID) (err error) {
	had := f.filtered
	f.filtered = make(map[int]bool, len(had))
	for index := range had { // an attach in progress is not in the table yet
		if attached[index] != 0 {
			f.filtered[index] = true
		}
	}
	for _, ep := range f.table.all() {
		refused := f.path.AttachEndpoint(c, ep.HostIndex, attached[ep.HostIndex])
		f.filtered[ep.HostIndex] = refused == nil
		switch {
		case refused == nil && had[ep.HostIndex] && attached[ep.HostIndex] == 0:
			f.repaired("fast path", ep.HostIfname)
		case refused != nil && !errors.Is(refused, unix.ENODEV) && !ep.leaving:
			err = fmt.Errorf("%s: %w", ep.HostIfname, refused)
		}
	}
	return err
}

// attachUplinks finds the interface of each next hop, and attaches the program to it.
func (f *fastPath) attachUplinks(c *nlx.Conn) (errs error) {
	links, indexes := map[int]nlx.Link{}, []int{}
	excluded := f.foreign.uplinks
	f.nextHops, f.foreign.uplinks = map[netip.Addr]nlx.Link{}, map[int]string{}
	for _, s := range f.plain {
		if _, known := f.nextHops[s.Via]; known || !s.Via.Is4() {
			continue
		}
		route, err := c.LookupNextHop(s.Via)
		errs = errors.Join(errs, err)
		if err != nil || route.Err != nil || route.Via.IsValid() { // not adjacent
			continue
		}
		link, known := links[route.Index]
		if !known {
			link, err = f.attachUplink(c, route.Index, excluded[route.Index] != "")
			links[route.Index], errs = link, errors.Join(errs, err)
		}
		f.nextHops[s.Via] = link
		if !known && (link.Index != 0 || f.foreign.uplinks[route.Index] != "") {
			indexes = append(indexes, route.Index)
		}
	}
	f.uplinks.Store(&indexes)
	return errs
}

// attachUplink attaches the BPF program to an uplink, and returns the link on success. It skips non-Ethernet
// interfaces, and interfaces on which other software filters or shapes traffic.
//
// Set wasExcluded if the previous call skipped the uplink because of such software. The BPF program is then expected to
// be missing, so attaching it is not reported as a repair.
func (f *fastPath) attachUplink(c *nlx.Conn, index int, wasExcluded bool) (nlx.Link, error) {
	l, err := c.LinkByIndex(index)
	if err != nil || l.EncapType != "ether" || l.Group == linkGroup {
		return nlx.Link{}, ignoreErrno(err, unix.ENODEV)
	}
	qdiscs, err := fastpath.ListQdiscs(c)
	what, unread := qdiscs.Foreign(c, index, true)
	if what != "" {
		f.foreign.uplinks[index] = l.Name + " has " + what
	}
	if err = errors.Join(err, unread); err != nil || what != "" {
		return nlx.Link{}, err
	}
	added, err := f.path.AttachUplink(c, index)
	if err != nil {
		return nlx.Link{}, fmt.Errorf("%s: %w", l.Name, err)
	}
	if added && f.concerns(index) && !wasExcluded {
		f.repaired("fast path", l.Name)
	}
	return l, nil
}

// incomplete reports whether the BPF programs are loaded, but a later step has failed and needs a retry. It returns
// false if the programs could not be loaded at all. That failure is retried less often, during the regular full audits
// (see periodicAudit).
func (f *fastPath) incomplete() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.path != nil && f.err != nil
}

// concerns reports whether the fast path must look at a link that has changed.
func (f *fastPath) concerns(index int) bool { return slices.Contains(loadOrZero(&f.uplinks), index) }

// prepareLink attaches the BPF program to a new endpoint's host-side interface.
func (f *fastPath) prepareLink(c *nlx.Conn, index int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == nil {
		return
	}
	err := f.path.AttachEndpoint(c, index, 0)
	f.filtered[index] = err == nil
	f.note(err)
}

// remove detaches all of the fast path's filters, unless that is already done. The kernel then frees the programs and maps.
func (f *fastPath) remove(c *nlx.Conn) error {
	if f.removed {
		return nil
	}
	attached, err := fastpath.Attached(c)
	for index := range attached {
		err = errors.Join(err, detachFastPath(c, index))
	}
	if len(attached) > 0 {
		err = errors.Join(err, f.forgetFlows())
	}
	f.removed = err == nil
	return err
}

// cleanup closes the fast path and detaches its filters, for Network.Cleanup.
func (f *fastPath) cleanup() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removed = false
	return errors.Join(f.closeLocked(), f.withConn(f.remove))
}

func (f *fastPath) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeLocked()
}

func (f *fastPath) closeLocked() error {
	path := f.path
	f.path = nil
	if path == nil {
		return nil
	}
	return path.Close()
}
