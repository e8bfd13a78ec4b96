package netsetup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/uplinks"
)

// hostState is the host's interfaces at one moment. It is not changed once it is shared.
type hostState struct {
	uplinks.Host
	uplinks []nlx.Link
}

// readHost reads the host's addresses, routes and routing rules for one address family. It also lists the host's
// interfaces, excluding Stellar's own.
func (fw *forwarding) readHost(c *nlx.Conn, family int) (*hostState, error) {
	h := &hostState{}
	var errs [4]error
	h.Links, errs[0] = c.LinkList()
	h.Addrs, errs[1] = c.FamilyAddrs(family)
	h.Routes, errs[2] = c.FamilyRoutes(family)
	h.Rules, errs[3] = policyRules(c, family)
	h.Links = slices.DeleteFunc(h.Links, fw.table.isOurLink)
	return h, errors.Join(errs[:]...)
}

// policyRules returns the routing rules; none on a kernel without policy routing.
func policyRules(c *nlx.Conn, family int) ([]nlx.PolicyRule, error) {
	list, err := c.FamilyPolicyRules(family)
	return list, ignoreErrno(err, unix.EOPNOTSUPP, unix.EAFNOSUPPORT)
}

// observeHost returns a snapshot of the host's IPv4 configuration, including which interfaces are uplinks. It also
// caches the snapshot in fw.observed.
func (fw *forwarding) observeHost(c *nlx.Conn) (*hostState, error) {
	h, err := fw.readHost(c, unix.AF_INET)
	if err != nil {
		return nil, err
	}
	h.uplinks, h.Routes = h.Select(fw.cfg.Uplinks), nil
	fw.observed.Store(h)
	return h, nil
}

// forwarding enables IP forwarding from the uplinks to containers, and maintains the uplinks' policy routing.
type forwarding struct {
	*env
	table   *table
	v6      *ipv6State
	filters *filters

	ports    *portForwards
	observed atomic.Pointer[hostState] // the host's state at the last sync, or nil before the first
	relayed  atomic.Pointer[relayed]   // nil before the first SetRelayedSubnets
	state    forwardingState           // guarded by syncMu
}

func newForwarding(fs *filters) *forwarding {
	return &forwarding{env: fs.env, table: fs.table, v6: fs.v6, filters: fs, ports: &portForwards{env: fs.env, filters: fs}}
}

// uplinkNames returns the names of the IPv4 uplinks that the last sync has found.
func (fw *forwarding) uplinkNames() []string { return uplinks.Names(loadOrZero(&fw.observed).uplinks) }

// forwardingState records the changes made to the uplinks to enable forwarding.
type forwardingState struct {
	opened  []nlx.Link // the interfaces on which Stellar has enabled forwarding
	router  bool       // ip_forward was on
	warned  string     // the last failure of policy routing that was logged
	warned6 string     // likewise for IPv6
	ipv6    ipv6Transit

	sourceRoutes, sourceRoutes6 []uplinks.SourceRoute // the routes for which the ruleset marks replies
}

// sync updates the nftables rules, and then enables forwarding on the uplinks. The rules come first because they limit
// these uplinks to forwarding Stellar's traffic.
func (fw *forwarding) sync(ctx context.Context) error {
	if err := fw.shared(ctx, fw.syncLocked); err != nil {
		return fmt.Errorf("nftables table %s: %w", layout.Table, err)
	}
	return nil
}

func (fw *forwarding) syncLocked(c *nlx.Conn) error {
	h, err := fw.observeHost(c)
	if err != nil {
		return err
	}
	opened, err := fw.toOpen(h)
	if err != nil {
		return err
	}
	replies := fw.ports.sync(c, h)
	if err := fw.filters.syncTables(opened, fw.state.ipv6); err != nil {
		return err
	}
	fw.syncPolicy(c, h, opened, replies)
	return fw.open(opened)
}

// inSync reports whether forwarding is still enabled on the uplinks. It is cheap enough to run between audits.
func (fw *forwarding) inSync() bool {
	fw.syncMu.Lock()
	var want [][2]string
	for _, l := range fw.state.opened {
		want = append(want, [2]string{sysctlConf4(l.Name, "forwarding"), strconv.Itoa(uplinks.Opened)})
	}
	fw.syncMu.Unlock()
	return fw.sysctlsRight(want) && !slices.ContainsFunc(loadOrZero(&fw.observed).uplinks, func(l nlx.Link) bool {
		now, _ := fw.readHostFile(sysctlConf4(l.Name, "forwarding")) // an absent interface needs nothing
		return now == "0"
	})
}

// planOpened returns the interfaces on which Stellar must keep forwarding enabled. These are the uplinks that do not
// forward yet, and all interfaces that Stellar has opened earlier. It omits interfaces on which another program has
// enabled forwarding. It is pure.
func planOpened(h *hostState) []nlx.Link {
	var opened []nlx.Link
	for _, l := range h.Links {
		value := l.IPv4[nlx.ConfForwarding]
		if value == uplinks.Opened || value == 0 && hasLink(h.uplinks, l.Index) {
			opened = append(opened, l)
		}
	}
	return opened
}

// toOpen returns the interfaces on which Stellar must enable forwarding and restrict it to Stellar's traffic. The
// caller must hold syncMu.
//
// If another program has just enabled ip_forward, that program expects unrestricted forwarding on all interfaces.
// Stellar then gives up the interfaces that it has managed so far, and toOpen omits them. It also sets their forwarding
// sysctl to 1, in case a concurrent write by Stellar has overwritten the program's value.
func (fw *forwarding) toOpen(h *hostState) (opened []nlx.Link, err error) {
	err = fw.inHost(func() error {
		global, err := readSysctl(sysctlForward)
		if err != nil {
			return err
		}
		opened = planOpened(h)
		if global != "0" && !fw.state.router {
			for _, l := range fw.state.opened {
				if _, err := swapConf(l.Name, "forwarding", uplinks.Opened, 1); err != nil {
					return err
				}
			}
			opened = slices.DeleteFunc(opened, func(l nlx.Link) bool {
				return l.IPv4[nlx.ConfForwarding] == 0 || hasLink(fw.state.opened, l.Index)
			})
		}
		fw.state.router = global != "0"
		return nil
	})
	return opened, err
}

func hasLink(links []nlx.Link, index int) bool {
	return slices.ContainsFunc(links, func(l nlx.Link) bool { return l.Index == index })
}

// open switches forwarding on for the interfaces that lack it. syncMu is held.
func (fw *forwarding) open(opened []nlx.Link) error {
	before := fw.state.opened
	fw.state.opened = opened
	return fw.inHost(func() error {
		var errs []error
		for _, l := range opened {
			changed, err := swapConf(l.Name, "forwarding", 0, uplinks.Opened)
			errs = append(errs, err)
			if changed && hasLink(before, l.Index) {
				fw.repaired("forwarding", l.Name)
			} else if changed {
				fw.log.Info("forwarding switched on", "interface", l.Name)
			}
		}
		return errors.Join(errs...)
	})
}

// swapConf is a compare-and-swap for an interface's IPv4 sysctl. It must run in the host namespace.
//
// It writes to /proc instead of using netlink, for two reasons. Netlink rejects the value 2 (uplinks.Opened), with
// which Stellar marks its changes. Netlink also leaves large receive offload (LRO) enabled, which breaks forwarding.
func swapConf(ifname, key string, from, to int) (changed bool, err error) {
	path := sysctlConf4(ifname, key)
	if now, err := readSysctl(path); err != nil || now != strconv.Itoa(from) {
		return false, ignoreAbsent(err)
	}
	changed, err = setSysctl(path, strconv.Itoa(to))
	return changed, ignoreAbsent(err)
}

// ignoreAbsent drops the error about an interface that was deleted or renamed meanwhile.
func ignoreAbsent(err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// closeOpened switches off the forwarding that we switched on, and then removes the routing
// rules. syncMu is held.
func (fw *forwarding) closeOpened(c *nlx.Conn) error {
	h, err := fw.observeHost(c)
	if err != nil {
		return err
	}
	err = fw.inHost(func() error {
		var errs []error
		for _, l := range h.Links {
			_, err := swapConf(l.Name, "forwarding", uplinks.Opened, 0)
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return fmt.Errorf("switch off forwarding: %w", err)
	}
	return errors.Join(fw.ports.cleanup(c, h), fw.syncValidMark(h, nil, nil), syncPolicyRules(c, h, nil), syncRelayTable(c, relayed{}))
}
