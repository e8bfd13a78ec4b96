package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// filters maintains the node's ruleset, and the list of networks that it isolates.
type filters struct {
	*env
	table *table
	v6    *ipv6State

	keeper  *rules.Keeper
	rules   *noderules.Writer
	guard   *guard
	ingress ingress

	networks    atomic.Pointer[networkList] // the networks from the latest SetNetworks; never nil
	isolation   atomic.Pointer[isolation]   // the networks that the kernel enforces; never nil
	networksSet atomic.Bool                 // SetNetworks was called
	ownDNS      atomic.Bool                 // the argument of the latest SetOwnDNS

	staleDNSFlows       atomic.Bool // forgetUntranslatedDNS has work to do.
	staleForwardedFlows atomic.Bool // Connections to forwarded ports may lead elsewhere than the rules do.

	savedMu      sync.Mutex // guards savedChecked
	savedChecked bool       // DiscardSavedTables is done
}

func newFilters(env *env, t *table, v6 *ipv6State) *filters {
	fs := &filters{env: env, table: t, v6: v6, keeper: rules.New(int(env.hostNS()))}
	env.cfg.rewriteRefused = !fs.keeper.CanRewrite()
	one := defaultOnly(env.cfg)
	fs.networks.Store(one)
	fs.isolation.Store(&isolation{wanted: one, active: one})
	fs.rules = noderules.NewWriter(fs.keeper, func() {
		fs.staleDNSFlows.Store(true)
		fs.staleForwardedFlows.Store(true)
		env.repaired("filter", "tables "+layout.Table)
	})
	fs.guard = newGuard(fs.rules)
	return fs
}

// installed reads the ruleset from the kernel.
func (fs *filters) installed() (noderules.Installed, error) {
	return fs.rules.Installed(fs.describeHost())
}

// setNetworks stores the wanted networks and returns them. syncTables and syncGuard apply them.
func (fs *filters) setNetworks(r *networkList) *networkList {
	if old := fs.networks.Load(); old.equal(r) {
		r = old
	}
	fs.networks.Store(r)
	fs.networksSet.Store(true)
	return r
}

// outdated reports whether the networks have changed since the last syncTables.
func (fs *filters) outdated() bool { return fs.isolation.Load().wanted != fs.networks.Load() }

// isolationFault returns an error if the isolation rules could not be applied for the network containing a.
func (fs *filters) isolationFault(a netip.Addr) error {
	if i := fs.isolation.Load(); i.failed[i.wanted.of(a).Prefix] {
		return i.err
	}
	return nil
}

// syncTables writes the rules that isolate the wanted networks. It also restricts forwarding on the interfaces where
// Stellar has enabled it. The caller must hold syncMu.
//
// If the kernel rejects the isolation rules, syncTables does not fail, because the default network still works. It
// stores the error in fs.isolation, and the audit retries.
func (fs *filters) syncTables(opened []nlx.Link, opened6 ipv6Transit) error {
	wanted := fs.networks.Load()
	result := &isolation{wanted: wanted, active: wanted}
	if err := fs.writeNetworks(wanted); err != nil {
		result.active = fallback(wanted, fs.isolation.Load().active, fs.writeNetworks)
		result.err, result.failed = fmt.Errorf("write the isolation rules: %w", err), unconfined(wanted, result.active)
	}
	fs.isolation.Store(result)
	return fs.rules.Update(func(node *noderules.Node) {
		node.Opened = describeOpened(opened, opened6)
		node.ClusterIPv6 = loadOrZero(&fs.v6.wanted).IsValid() // This retries a failed update of SetIPv6.
	})
}

func (fs *filters) writeNetworks(r *networkList) error {
	if err := failpoint.Err(failpoint.NetIsolation); err != nil {
		return err
	}
	return fs.rules.Update(func(node *noderules.Node) { node.Networks = r.describe() })
}

// hasUrgentTables reports whether the nftables tables must be restored immediately after a flush, because a network is
// unprotected without them. That is the case if the node has several networks, restricts incoming connections, or uses
// IPv6.
func (fs *filters) hasUrgentTables() bool {
	return fs.isolation.Load().active.needsIsolation() || fs.ingress.active.Load() || fs.v6.rulesPrefix().IsValid()
}

// remove deletes the ruleset.
func (fs *filters) remove() error {
	fs.guard.reset()
	fs.ingress.reset()
	if err := errors.Join(fs.rules.Remove(), fs.keeper.SetIPv6(ula.Prefix{})); err != nil {
		return err
	}
	none := defaultOnly(fs.cfg)
	fs.isolation.Store(&isolation{wanted: none, active: none})
	return nil
}
