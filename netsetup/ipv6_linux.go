package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// IPv6Status says how far this node follows SetIPv6.
type IPv6Status struct {
	// Prefix is the one in which endpoints get addresses; zero: they get none.
	Prefix netip.Prefix
	// Disabled: IPv6 is asked for, and the host has it disabled or its kernel lacks it.
	Disabled bool
	// Reason says why IPv6 is asked for and not, or not completely, in force.
	Reason string
	// Forwarding is the sysctl by which Stellar has made the host forward: "force_forwarding" or
	// "all.forwarding". It is empty where the host forwards anyway.
	Forwarding string
}

// ipv6State is what is asked for, and how far the kernel has it. It is set up in the order rules,
// host, endpoints (status), and taken down in reverse.
type ipv6State struct {
	wanted atomic.Pointer[ula.Prefix] // nil: neither set nor read from the kernel yet
	rules  atomic.Pointer[ula.Prefix] // see rulesPrefix
	host   atomic.Pointer[ipv6Host]   // nil: the host is not set up; changed under syncMu
	status atomic.Pointer[IPv6Status]

	canForce bool // the kernel has force_forwarding

	// endpoints orders changes of endpoints' IPv6. Attach and Forget hold it for reading; a change of
	// the status and a repair hold it for writing. It is not taken under syncMu.
	endpoints sync.RWMutex
}

func newIPv6State() *ipv6State {
	return &ipv6State{canForce: exists(sysctlConf6("all", forceForwarding))}
}

// ipv6Switch switches IPv6 on and off. The other parts only read ipv6State.
type ipv6Switch struct {
	*env
	table      *table
	v6         *ipv6State
	filters    *filters
	forwarding *forwarding
	iptables   *iptables
	ports      *publishing
	bridge     *bridge
	links      *endpointLinks

	mu         sync.Mutex // one sync at a time; guards the rest
	recalled   bool       // recall is done
	rulesStale bool       // the tables may not be those for rulesPrefix
}

func loadOrZero[T any](p *atomic.Pointer[T]) (v T) {
	if stored := p.Load(); stored != nil {
		v = *stored
	}
	return v
}

// rulesPrefix returns the prefix for which the tables are generated; zero: they drop containers' IPv6.
func (v *ipv6State) rulesPrefix() ula.Prefix { return loadOrZero(&v.rules) }

// endpointPrefix returns the prefix in which endpoints get addresses.
func (v *ipv6State) endpointPrefix() ula.Prefix { return ula.From(v.current().Prefix) }

func (v *ipv6State) current() IPv6Status { return loadOrZero(&v.status) }

// IPv6 returns the node's IPv6 status.
func (n *Network) IPv6() IPv6Status { return n.v6.current() }

// SetIPv6 gives the node and its endpoints addresses in a unique local /96, or with the zero
// Prefix takes them away. IPv4 is not affected, also not by an error.
//
// It is idempotent. What an earlier process has set up stays until the first call, which may
// come before Ensure: then Ensure applies it. After an error that is not ErrInvalid, Run tries
// again. A host that has IPv6 disabled is no error; IPv6 reports it.
func (n *Network) SetIPv6(ctx context.Context, prefix netip.Prefix) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	p := ula.From(prefix)
	if p.Prefix() != prefix {
		return fmt.Errorf("%w: IPv6 prefix %s is no unique local /%d", ErrInvalid, prefix, ula.Bits)
	}
	if old := n.v6.wanted.Swap(&p); old != nil && *old == p && n.v6.current().Prefix == prefix && n.v6.current().Reason == "" {
		return nil
	}
	defer n.fast.refill()
	err := n.filters.rules.Update(func(node *noderules.Node) { node.ClusterIPv6 = p.IsValid() })
	return errors.Join(err, n.ipv6.sync(ctx))
}

// sync brings the kernel to what SetIPv6 was told, or repairs it. With IPv6 off it sends no request.
func (sw *ipv6Switch) sync(ctx context.Context) error {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if !sw.ensured.Load() {
		return nil
	}
	var status IPv6Status
	want := loadOrZero(&sw.v6.wanted)
	if want.IsValid() {
		if status.Reason = sw.disabledReason(); status.Reason != "" {
			want, status.Disabled = ula.Prefix{}, true
		}
	}
	var err error
	_, blocked := sw.filters.keeper.IPv6() // the kernel has refused a change of the tables because of IPv6
	if have := sw.v6.rulesPrefix(); have.IsValid() && (have != want || blocked != nil) {
		err = sw.stop(ctx, have)
	}
	if err == nil && (sw.rulesStale || want != sw.v6.rulesPrefix()) {
		err = sw.setRulesPrefix(ctx, want)
	}
	if err == nil && want.IsValid() {
		err = sw.start(ctx, want)
	}
	if status.Prefix = sw.v6.current().Prefix; status.Prefix.IsValid() {
		status.Forwarding = loadOrZero(&sw.v6.host).forwarding
	}
	if err != nil && want.IsValid() {
		// An interrupted listing or a shutdown says nothing about a prefix that is in force.
		if passing := errors.Is(err, netlink.ErrDumpInterrupted) || ctx.Err() != nil; !passing || status.Prefix != want.Prefix() {
			status.Reason = "IPv6 setup failed: " + brief(err)
		}
	}
	sw.setStatus(status)
	return err
}

// setRulesPrefix makes the tables hold for a prefix. If the kernel refuses that, they are written
// without IPv6 again. sw.mu is held.
func (sw *ipv6Switch) setRulesPrefix(ctx context.Context, p ula.Prefix) error {
	sw.v6.rules.Store(&p)
	err := sw.syncRules(ctx)
	sw.rulesStale = err != nil
	if err != nil && p.IsValid() {
		return errors.Join(err, sw.setRulesPrefix(ctx, ula.Prefix{}))
	}
	return err
}

// start sets up the host and then the endpoints, or repairs the host. The tables hold for the
// prefix. sw.mu is held.
func (sw *ipv6Switch) start(ctx context.Context, p ula.Prefix) error {
	var changed bool
	err := sw.shared(ctx, func(c *nlx.Conn) (err error) {
		changed, err = sw.syncHost(c, p)
		return err
	})
	if err != nil || !changed && sw.v6.endpointPrefix() == p {
		return err
	}
	sw.setStatus(IPv6Status{Prefix: p.Prefix(), Forwarding: loadOrZero(&sw.v6.host).forwarding})
	return sw.links.repairAllIPv6(ctx)
}

// stop undoes start in reverse order, and then the tables. sw.mu is held.
func (sw *ipv6Switch) stop(ctx context.Context, p ula.Prefix) error {
	sw.setStatus(IPv6Status{})
	if err := sw.links.repairAllIPv6(ctx); err != nil { // no reason to keep the host open; the audit tries again
		sw.log.Warn("endpoints keep their IPv6 addresses, will retry", "err", brief(err))
	}
	if err := sw.shared(ctx, sw.removeHost); err != nil {
		return err
	}
	// Forget does not cover IPv6 while it is off, and the addresses may come back with other owners.
	if err := sw.forgetFlowsIn(p.Prefix()); err != nil {
		sw.log.Warn("IPv6 connections may linger", "err", err)
	}
	return sw.setRulesPrefix(ctx, ula.Prefix{})
}

// setStatus publishes a status. When it returns, no Attach uses an earlier prefix any more, and
// the table has the endpoints of those that did. sw.mu is held.
func (sw *ipv6Switch) setStatus(s IPv6Status) {
	before := sw.v6.current()
	if s == before {
		return
	}
	sw.v6.endpoints.Lock()
	sw.v6.status.Store(&s)
	sw.v6.endpoints.Unlock()
	switch {
	case s.Disabled:
		sw.log.Warn("containers on this node get no IPv6 addresses", "reason", s.Reason)
	case s.Prefix != before.Prefix:
		sw.log.Info("IPv6 switched", "prefix", ula.From(s.Prefix).String())
	}
	sw.cfg.OnIPv6Status()
	if !s.Prefix.IsValid() && s.Reason != before.Reason || !before.Prefix.IsValid() && before.Reason != "" {
		for _, ep := range sw.table.all() { // each shows the node's reason
			sw.cfg.OnIPv6Endpoint(ep.Owner)
		}
	}
}

func (sw *ipv6Switch) forgetFlowsIn(prefix netip.Prefix) error {
	c, err := nlx.Dial(sw.hostNS(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	c.IncludeIPv6()
	_, err = c.DeleteFlowsIf(func(f nlx.Flow) bool { return prefix.Contains(f.Src.Addr()) || prefix.Contains(f.ReplySrc.Addr()) })
	return err
}
