package joining

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/ipam"
)

// rangesTimeout is for how long a join waits for members to say what their hosts use: a
// silent one does not hold it up.
const rangesTimeout = time.Second

// rangesCost is how long the answers are cached, per member: each question costs the leader a
// handshake, and a thousand machines may join in a row.
const rangesCost = 10 * time.Millisecond

// knownRanges are what the members' hosts use, with the name of one of them.
type knownRanges struct {
	mu    sync.Mutex // held while members are asked: joins at the same time share the answers
	hosts map[netip.Prefix]string
	until time.Time
}

// HostRanges implements peerapi.Hosted.
func (a *Admitter) HostRanges(context.Context) ([]netip.Prefix, error) {
	return hostRanges(a.host, a.log), nil
}

// prepare refuses a host that talks to addresses of the cluster's networks, and reserves the ranges
// that members' hosts have begun to use since they joined: Docker takes its networks from the same
// range, and a subnet on top of one would cut it off.
func (a *Admitter) prepare(ctx context.Context, r peerapi.JoinRequest) error {
	var c ipam.Cluster
	a.member.Store.View(func(s *ipam.State) { c, _ = s.Cluster() })
	for _, network := range c.Networks {
		for _, prefix := range network.Prefixes() {
			if err := refuseInUse(r, prefix); err != nil {
				return err
			}
		}
	}
	for p, host := range a.RangesInUse(ctx) {
		for _, network := range c.Networks {
			a.reserveRange(ctx, network, p, host)
		}
	}
	return nil
}

// reservable returns a joining host's ranges without the named networks in which they overlap a node's
// subnet. Such a network is unavailable on that host, which joins nevertheless.
func reservable(s *ipam.State, ranges []netip.Prefix) (out []netip.Prefix) {
	var unavailable []netip.Prefix
	for sub := range s.Subnets() {
		if n, _ := s.Network(sub.Network); !n.First() && sub.State != ipam.SubnetFree && slices.ContainsFunc(ranges, sub.Prefix.Overlaps) {
			unavailable = append(unavailable, n.Prefixes()...)
		}
	}
	for _, r := range ranges {
		out = append(out, without(r, unavailable, r.Addr().BitLen())...)
	}
	return out
}

// refuseInUse refuses a host that speaks with addresses of the network by its default
// route: as a member it would not reach them any more.
func refuseInUse(r peerapi.JoinRequest, network netip.Prefix) error {
	var uses []inuse.Use
	keep := ""
	for _, u := range r.InUse {
		if !network.Contains(u.Addr) || slices.ContainsFunc(r.HostRanges, func(p netip.Prefix) bool { return p.Bits() > network.Bits() && p.Contains(u.Addr) }) {
			continue
		}
		uses = append(uses, inuse.Use{Addr: u.Addr, How: u.How, Live: true})
		if keep == "" {
			keep = u.Keep
		}
	}
	if len(uses) == 0 {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the cluster's network %s would cut %s off from addresses that it uses: %s", network, r.Name, inuse.Text(uses)).
		WithHint("add routes for those addresses on " + r.Name + ", then join again: " + keep)
}

// RangesInUse are the ranges that the hosts of all members use. Members of an older
// version do not know the question. Only servers may ask it: a node gets its own ranges.
func (a *Admitter) RangesInUse(ctx context.Context) map[netip.Prefix]string {
	a.ranges.mu.Lock()
	defer a.ranges.mu.Unlock()
	if time.Now().Before(a.ranges.until) {
		return a.ranges.hosts
	}
	ctx, cancel := context.WithTimeout(ctx, rangesTimeout)
	defer cancel()
	members := 0
	out := map[netip.Prefix]string{}
	for _, r := range hostRanges(a.host, a.log) {
		out[r] = a.id.Name
	}
	if a.member.Node(a.id.ID).Role == ipam.RoleNode {
		return out
	}
	var mu sync.Mutex // guards out
	a.member.EachPeer(func(m ipam.Node) {
		list, err := a.member.Client(m.ID, m.Address).HostRanges(ctx)
		if err != nil {
			a.log.Debug("ranges that a member's host uses are not known", "node", m.Name, "err", err)
		}
		mu.Lock()
		defer mu.Unlock()
		members++
		for _, r := range list {
			out[r] = m.Name
		}
	})
	a.ranges.hosts, a.ranges.until = out, time.Now().Add(time.Duration(members)*rangesCost)
	return out
}

// reserveRange keeps what is free of a host's range from being handed out. What a node
// has already got is left: `stellar check` names it.
func (a *Admitter) reserveRange(ctx context.Context, network ipam.Network, p netip.Prefix, host string) {
	if p.Bits() > network.SubnetBits {
		p = netip.PrefixFrom(p.Addr(), network.SubnetBits).Masked()
	}
	if !slices.ContainsFunc(network.Prefixes(), func(own netip.Prefix) bool { return own.Overlaps(p) && p.Bits() > own.Bits() }) {
		return
	}
	var taken, reserved []netip.Prefix
	a.member.Store.View(func(s *ipam.State) {
		for sub := range s.Subnets() {
			if sub.Network == network.Name && sub.State != ipam.SubnetFree {
				taken = append(taken, sub.Prefix)
			}
		}
		c, _ := s.Cluster()
		for _, other := range c.Networks {
			if network.First() && !other.First() {
				taken = append(taken, other.Prefixes()...)
			}
		}
		for r := range s.AllReservations() {
			if r.Kind == ipam.ReservedOperator && r.Network == network.Name {
				reserved = append(reserved, r.Prefix)
			}
		}
	})
	for _, free := range without(p, taken, network.SubnetBits) {
		if slices.ContainsFunc(reserved, func(r netip.Prefix) bool { return r.Bits() <= free.Bits() && r.Contains(free.Addr()) }) {
			continue
		}
		_, err := a.member.ProposeOnce(ctx, ipam.ReserveAddress{Network: network.Name, Prefix: free, Reason: "used by host " + host})
		if err != nil {
			a.log.Warn("cannot reserve a range that a member's host uses", "range", free, "node", host, "err", err)
			continue
		}
		a.log.Info("range is used by a member's host: its subnets will not be allocated", "range", free, "node", host)
	}
}

// without returns p, cut into as few blocks of at least a subnet as possible, without what
// is taken. Subnets have the length bits.
func without(p netip.Prefix, taken []netip.Prefix, bits int) []netip.Prefix {
	if !slices.ContainsFunc(taken, p.Overlaps) {
		return []netip.Prefix{p}
	}
	if p.Bits() >= bits {
		return nil
	}
	low := netip.PrefixFrom(p.Addr(), p.Bits()+1)
	a := p.Addr().As4()
	a[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	high := netip.PrefixFrom(netip.AddrFrom4(a), p.Bits()+1)
	return append(without(low, taken, bits), without(high, taken, bits)...)
}
