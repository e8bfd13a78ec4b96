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

// IPv6Status describes the result of SetIPv6 on this node.
type IPv6Status struct {
	// Prefix is the range from which endpoints get IPv6 addresses. It is zero if they get none.
	Prefix netip.Prefix
	// Disabled is true if IPv6 is requested, but is disabled on the host or unsupported by its kernel.
	Disabled bool
	// Reason explains why IPv6 does not work, or works only partly, although it is requested.
	Reason string
	// Forwarding is the sysctl that Stellar set to enable IPv6 forwarding: "force_forwarding" or "all.forwarding". It
	// is empty if forwarding was already enabled.
	Forwarding string
}

// ipv6State holds the requested and the applied IPv6 configuration. IPv6 is set up first in the rules, then on the host,
// and last on the endpoints. It is removed in the reverse order.
type ipv6State struct {
	wanted atomic.Pointer[ula.Prefix] // nil until set or read from the kernel
	rules  atomic.Pointer[ula.Prefix] // see rulesPrefix
	host   atomic.Pointer[ipv6Host]   // nil until the host is set up; changed under syncMu
	status atomic.Pointer[IPv6Status]

	canForce bool // the kernel has force_forwarding

	// endpoints synchronizes changes to the endpoints' IPv6 configuration. Attach and Forget take the read lock. Status
	// changes and repairs take the write lock. Do not acquire it while holding syncMu.
	endpoints sync.RWMutex
}

func newIPv6State() *ipv6State {
	return &ipv6State{canForce: exists(sysctlConf6("all", forceForwarding))}
}

// ipv6Switch turns IPv6 on and off for the node. It records the result in ipv6State, where the Network's other
// components can read it.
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
	rulesStale bool       // the kernel's rules may not match rulesPrefix
}

func loadOrZero[T any](p *atomic.Pointer[T]) (v T) {
	if stored := p.Load(); stored != nil {
		v = *stored
	}
	return v
}

// rulesPrefix returns the IPv6 prefix for which the rules are generated. If it is zero, the rules drop containers' IPv6 packets.
func (v *ipv6State) rulesPrefix() ula.Prefix { return loadOrZero(&v.rules) }

// endpointPrefix returns the prefix in which endpoints get addresses.
func (v *ipv6State) endpointPrefix() ula.Prefix { return ula.From(v.current().Prefix) }

func (v *ipv6State) current() IPv6Status { return loadOrZero(&v.status) }

// IPv6 returns the node's IPv6 status.
func (n *Network) IPv6() IPv6Status { return n.v6.current() }

// SetIPv6 gives the node and its endpoints addresses in a unique local /96. The zero prefix removes the addresses.
// SetIPv6 is idempotent.
//
// A restarted agent keeps the existing IPv6 setup until SetIPv6 is called. A call before Ensure only stores the prefix,
// and Ensure applies it.
//
// If SetIPv6 fails, IPv4 keeps working. Unless the error is ErrInvalid, Network.Run retries in the background. It is
// not an error if the host has IPv6 disabled; Network.IPv6 reports that condition.
func (n *Network) SetIPv6(ctx context.Context, prefix netip.Prefix) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	p := ula.From(prefix)
	if p.Prefix() != prefix {
		return fmt.Errorf("%w: IPv6 prefix %s is no unique local /%d", ErrInvalid, prefix, ula.Bits)
	}
	old := n.v6.wanted.Swap(&p)
	unchanged := old != nil && *old == p
	if unchanged && n.v6.current().Prefix == prefix && n.v6.current().Reason == "" {
		return nil
	}
	defer n.fast.refill()
	err := n.filters.rules.Update(func(node *noderules.Node) { node.ClusterIPv6 = p.IsValid() })
	return errors.Join(err, n.ipv6.sync(ctx))
}

// sync applies or repairs the configuration from SetIPv6. It sends no netlink request while IPv6 is off.
func (sw *ipv6Switch) sync(ctx context.Context) error {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if !sw.ensured.Load() {
		return nil
	}
	var status IPv6Status
	want := loadOrZero(&sw.v6.wanted)
	if want.IsValid() {
		status.Reason = sw.disabledReason()
		if status.Reason != "" {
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
	status.Prefix = sw.v6.current().Prefix
	if status.Prefix.IsValid() {
		status.Forwarding = loadOrZero(&sw.v6.host).forwarding
	}
	if err != nil && want.IsValid() {
		// An interrupted netlink dump or a shutdown does not mean that a working prefix has failed.
		if passing := errors.Is(err, netlink.ErrDumpInterrupted) || ctx.Err() != nil; !passing || status.Prefix != want.Prefix() {
			status.Reason = "IPv6 setup failed: " + brief(err)
		}
	}
	sw.setStatus(status)
	return err
}

// setRulesPrefix regenerates the rules for an IPv6 prefix. If the kernel refuses them, it restores the rules without
// IPv6. sw.mu is held.
func (sw *ipv6Switch) setRulesPrefix(ctx context.Context, p ula.Prefix) error {
	sw.v6.rules.Store(&p)
	err := sw.syncRules(ctx)
	sw.rulesStale = err != nil
	if err != nil && p.IsValid() {
		return errors.Join(err, sw.setRulesPrefix(ctx, ula.Prefix{}))
	}
	return err
}

// start sets up or repairs IPv6 on the host. If that changes anything, or the prefix is new, it then updates the
// endpoints' IPv6 addresses. The nftables rules must already use the prefix p. The caller must hold sw.mu.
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

// stop undoes start in reverse order, and then removes the IPv6 rules. sw.mu is held.
func (sw *ipv6Switch) stop(ctx context.Context, p ula.Prefix) error {
	sw.setStatus(IPv6Status{})
	if err := sw.links.repairAllIPv6(ctx); err != nil { // Continue, so that the host stops forwarding. The audit retries.
		sw.log.Warn("endpoints keep their IPv6 addresses, will retry", "err", brief(err))
	}
	if err := sw.shared(ctx, sw.removeHost); err != nil {
		return err
	}
	// Delete the conntrack entries, so that they cannot affect containers that get these addresses later. This is the
	// last chance, because Forget ignores IPv6 entries once IPv6 is off.
	if err := sw.forgetFlowsIn(p.Prefix()); err != nil {
		sw.log.Warn("IPv6 connections may linger", "err", err)
	}
	return sw.setRulesPrefix(ctx, ula.Prefix{})
}

// setStatus publishes a new IPv6 status. It first waits for running Attach calls to finish. Afterwards, the endpoint
// table is therefore sure to contain all endpoints that use an earlier prefix. The caller must hold sw.mu.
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
	hasNewReason := !s.Prefix.IsValid() && s.Reason != before.Reason
	hadReason := !before.Prefix.IsValid() && before.Reason != ""
	if hasNewReason || hadReason {
		for _, ep := range sw.table.all() { // Each endpoint's status includes the node's reason.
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
