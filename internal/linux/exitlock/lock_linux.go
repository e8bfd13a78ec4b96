// Package exitlock keeps the locks of package exitroute in the kernel: the routing rules with their tables, the host's
// nftables tables, and the tables inside containers. It runs in the agent. Read lock_linux.go first.
//
// The locks need no other object of Stellar, so the agent can restore them before it has opened the cluster's state.
// They stay when the process ends.
package exitlock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/uplinks"
)

// tableCheckInterval is how often Watch asks whether the nftables ruleset has changed.
const tableCheckInterval = 100 * time.Millisecond

// Lock applies an exitroute.Spec to one network namespace, and to its containers.
type Lock struct {
	ns           netns.NsHandle
	hasIPv6      bool
	keeper       *rules.Keeper
	section      *rules.Section
	portsSection *rules.Section
	hasStale     atomic.Bool // The conntrack table may have entries that contradict applied.

	mu      sync.Mutex     // guards the fields below, and serializes the changes to the kernel
	wanted  exitroute.Spec // the argument of the last Apply
	applied exitroute.Spec // wanted, with the containers' other addresses
	host    exitroute.Host // the newest observation that was applied
	guests  guests
}

// New returns a Lock for the namespace with the given file descriptor, or for the process's namespace if that is -1.
// It changes nothing. The caller must close the Lock.
func New(namespace int) *Lock {
	_, err := os.Stat("/proc/sys/net/ipv6")
	l := &Lock{ns: netns.NsHandle(namespace), hasIPv6: err == nil, keeper: rules.New(namespace)}
	l.section = l.keeper.Section(layout.ExitTable, func() { l.hasStale.Store(true) }, rules.IPv4)
	l.section.UpdateInPlace()
	l.portsSection = l.keeper.Section(layout.ExitTable, func() {}, rules.Bridge)
	l.guests.hostNS, l.guests.tables.hasIPv6 = l.ns, l.hasIPv6
	return l
}

// Close releases the Lock's sockets, and leaves the kernel as it is.
func (l *Lock) Close() {
	l.keeper.Close()
	l.guests.tables.closing.Wait()
}

// Remove deletes all locks from a namespace and its containers, and ends the connections that have used the exit. It is
// idempotent.
func Remove(namespace int) error {
	l := New(namespace)
	defer l.Close()
	return errors.Join(l.Apply(exitroute.Spec{}, exitroute.Host{}), l.RemoveStrays())
}

// Apply makes the kernel match s, and ends the connections that contradict s. It is idempotent, and repairs other
// programs' changes. If one lock fails, Apply still writes the other locks.
//
// The host comes before the containers, because a container's lock admits the addresses that the host's locks match.
func (l *Lock) Apply(s exitroute.Spec, h exitroute.Host) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.host.ObservedAt.After(h.ObservedAt) { // Refresh has seen newer containers.
		h = l.host
	}
	l.wanted = s
	return l.apply(s, h)
}

// Refresh repeats the last Apply for the host's present interfaces. Concurrent calls share their work.
func (l *Lock) Refresh() error {
	called := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.wanted.Active || l.host.ObservedAt.After(called) {
		return nil
	}
	h, err := l.Observe()
	if err != nil {
		return err
	}
	return l.apply(l.wanted, h)
}

func (l *Lock) apply(s exitroute.Spec, h exitroute.Host) error {
	members, observeErr := l.guests.observe(s, h)
	defer closeAll(members)
	s = s.WithGuests(h, descriptions(members))
	hostErr := l.applyToHost(s, h)
	return errors.Join(observeErr, hostErr, l.guests.confine(members, s, h))
}

// applyToHost opens the ports of shared bridges last, because a container's port may open only once the locks match the
// container's addresses.
func (l *Lock) applyToHost(s exitroute.Spec, h exitroute.Host) error {
	mayHavePortsTable := !l.applied.Active || len(l.applied.SharedBridges) > 0
	locksErr := l.applyLocks(s, h)
	var portsErr error
	switch {
	case len(s.SharedBridges) > 0:
		portsErr = l.portsSection.Sync(noderules.ExitPortsTable(s))
	case mayHavePortsTable:
		portsErr = l.portsSection.Remove()
	}
	if portsErr != nil {
		portsErr = fmt.Errorf("nftables table bridge %s: %w", layout.ExitTable, portsErr)
		s.SharedBridges = nil // Without the marks, no container on these bridges would have internet access.
		locksErr = l.applyLocks(s, h)
	}
	return errors.Join(locksErr, portsErr, l.forgetStale(s, h))
}

// applyLocks writes the nftables tables first and removes them last, because they exempt the replies of published ports
// from the routing rules.
func (l *Lock) applyLocks(s exitroute.Spec, h exitroute.Host) error {
	if s.Active && !reflect.DeepEqual(s, l.applied) {
		l.hasStale.Store(true)
	}
	l.applied, l.host = s, h
	var tablesErr error
	if s.Active {
		tablesErr = l.section.Sync(noderules.ExitTables(s, l.hasIPv6))
	}
	routingErr := l.syncRouting(s, h)
	if !s.Active {
		tablesErr = l.section.Remove()
	}
	if tablesErr != nil {
		tablesErr = fmt.Errorf("nftables table %s: %w", layout.ExitTable, tablesErr)
	}
	return errors.Join(tablesErr, routingErr)
}

// Applied returns the argument of the last Apply, extended by the containers' other addresses. complete is false if a
// container's interface still awaits its address. The host gets no notification of that address, so call Apply again soon.
func (l *Lock) Applied() (s exitroute.Spec, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.applied, l.guests.complete()
}

// Expect announces that the container with the given name is about to join networks, one of which has an exit. path
// leads to the container's network namespace. When Expect returns nil, the container cannot bypass the exit. The next
// Apply lets it use its interfaces, and changed reports whether that call is due.
func (l *Lock) Expect(name, path string, networks []string) (changed bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.guests.expect(name, path, networks, l.applied, l.host)
}

// Forget withdraws the announcement of Expect, and reports whether there was one. The container stays locked for as
// long as it has an interface in a network with an exit.
func (l *Lock) Forget(name string) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.guests.forget(name)
}

// RemoveStrays deletes the locks that an earlier process has left in containers which no longer have an exit. Call it
// after a successful Apply. It reads the ruleset of every container.
func (l *Lock) RemoveStrays() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.guests.removeStrays()
}

// forgetStale deletes the conntrack entries that contradict s, if there may be any.
func (l *Lock) forgetStale(s exitroute.Spec, h exitroute.Host) error {
	if !l.hasStale.Load() {
		return nil
	}
	c, err := nlx.Dial(l.ns, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	c.IncludeIPv6()
	_, err = c.DeleteFlowsIf(func(f nlx.Flow) bool { return s.Stale(f, h) })
	l.hasStale.Store(err != nil)
	return err
}

// Watch calls changed whenever the result of Observe or one of the locks may have changed, and once at its start. The
// callback must not block. Watch returns when ctx ends or the kernel's notifications fail.
func (l *Lock) Watch(ctx context.Context, changed func()) error {
	sub, err := nlx.Subscribe(l.ns, unix.RTNLGRP_LINK,
		unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE,
		unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV6_RULE)
	if err != nil {
		return err
	}
	defer sub.Close()
	notified := func(typ uint16, body []byte) {
		if !isClusterRoute(typ, body) {
			changed()
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return sub.Run(ctx, notified, changed) })
	g.Go(func() error { return l.keeper.Watch(ctx, tableCheckInterval, changed) })
	return g.Wait()
}

// isClusterRoute reports whether a notification is about one of Stellar's routes to containers and nodes.
func isClusterRoute(typ uint16, body []byte) bool {
	if typ != unix.RTM_NEWROUTE && typ != unix.RTM_DELROUTE {
		return false
	}
	msg := nl.DeserializeRtMsg(body)
	return msg.Protocol == uplinks.Protocol && msg.Table == unix.RT_TABLE_MAIN
}

func (l *Lock) families() []int {
	if l.hasIPv6 {
		return []int{unix.AF_INET, unix.AF_INET6}
	}
	return []int{unix.AF_INET}
}
