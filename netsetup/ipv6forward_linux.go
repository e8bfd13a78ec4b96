package netsetup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// The sysctls by which a host forwards IPv6. Linux 6.17 has the first, which works for one incoming
// interface as IPv4's does. Otherwise there is only the switch for all interfaces.
const (
	forceForwarding = "force_forwarding"
	allForwarding   = "all.forwarding"
)

const (
	// allOpened is our value of all.forwarding; the kernel treats it as 1. It records who set it, as
	// uplinks.Opened does. It is not 2, which old guides recommend to administrators.
	allOpened = 6
)

// ipv6Transit says which interfaces forward IPv6 by our doing, and so may forward only to containers.
type ipv6Transit struct {
	all    bool       // every interface does, also a later one
	opened []nlx.Link // with all: the present ones
}

// forced reports whether we have set force_forwarding of an interface.
func (t ipv6Transit) forced(index int) bool { return !t.all && hasLink(t.opened, index) }

func sameLinks(a, b []nlx.Link) bool {
	return slices.EqualFunc(a, b, func(a, b nlx.Link) bool { return a.Index == b.Index && a.Name == b.Name })
}

// forwardingSysctl returns the sysctl that we have to use; "" if another program has made the
// host forward.
func (fw *forwarding) forwardingSysctl() (name string, err error) {
	all, err := fw.readHostFile(sysctlConf6("all", "forwarding"))
	switch {
	case err != nil:
		return "", err
	case all == "0" && fw.v6.canForce:
		return forceForwarding, nil
	case all == "0", all == strconv.Itoa(allOpened):
		return allForwarding, nil
	}
	return "", nil
}

// planTransit returns the interfaces that forward by our doing, or must. One that another program
// has made forward is not ours. Pure.
func planTransit(sysctl string, h *hostState, before ipv6Transit) (t ipv6Transit) {
	t.all = sysctl == allForwarding
	for _, l := range h.Links {
		needed := before.forced(l.Index) || !l.IPv6.ForceForwarding && hasLink(h.uplinks, l.Index)
		if t.all && l.Index != loIndex || sysctl == forceForwarding && needed {
			t.opened = append(t.opened, l)
		}
	}
	return t
}

// recallTransit reads what an earlier process has opened. on: it had IPv6 on. If the nftables set is
// gone then, each interface with force_forwarding counts as ours: it stays restricted. syncMu is held.
func (fw *forwarding) recallTransit(links []nlx.Link, on bool) error {
	have, errSet := fw.filters.installed()
	all, errAll := fw.readHostFile(sysctlConf6("all", "forwarding"))
	if err := errors.Join(errSet, errAll); err != nil {
		return err
	}
	t := ipv6Transit{all: all == strconv.Itoa(allOpened)}
	for _, l := range links {
		listed := slices.Contains(have.Opened.IPv6, l.Name)
		lost := on && all == "0" && len(have.Opened.IPv6) == 0
		if l.Group != linkGroup && l.Index != loIndex && (t.all || l.IPv6.ForceForwarding && (listed || lost)) {
			t.opened = append(t.opened, l)
		}
	}
	fw.state.ipv6 = t
	return nil
}

// syncTransit makes the uplinks forward by a sysctl, or with "" undoes that. The rule that restricts
// an interface is in place for as long as it forwards. It reports whether it has switched anything on.
// syncMu is held.
func (fw *forwarding) syncTransit(sysctl string, h *hostState) (changed bool, err error) {
	before := fw.state.ipv6
	now := planTransit(sysctl, h, before)
	if err := fw.closeTransit(h.Links, now); err != nil {
		return false, err
	}
	if now.all != before.all || !sameLinks(now.opened, before.opened) {
		fw.state.ipv6 = now
		if err := fw.filters.syncTables(fw.state.opened, now); err != nil {
			fw.state.ipv6 = before
			return false, fmt.Errorf("nftables table %s: %w", layout.Table, err)
		}
	}
	opened := func(subject string, repair bool) {
		if changed = true; repair {
			fw.repaired("forwarding", subject)
		} else {
			fw.log.Info("IPv6 forwarding switched on", "interface", subject)
		}
	}
	err = fw.inHost(func() error {
		if now.all {
			all, err := readSysctl(sysctlConf6("all", "forwarding"))
			unfinished := slices.ContainsFunc(h.Links, func(l nlx.Link) bool { return l.IPv6.Forwarding == allOpened })
			if err != nil || all != "0" && !unfinished {
				return err
			}
			opened("all", before.all)
			return setAllForwarding(strconv.Itoa(allOpened))
		}
		var errs []error
		for _, l := range now.opened {
			written, err := setSysctl(sysctlConf6(l.Name, forceForwarding), "1")
			if errs = append(errs, ignoreAbsent(err)); written {
				opened(l.Name, before.forced(l.Index))
			}
		}
		return errors.Join(errs...)
	})
	return changed, err
}

// closeTransit switches off the forwarding that we have switched on, except what keep has. syncMu is held.
func (fw *forwarding) closeTransit(links []nlx.Link, keep ipv6Transit) error {
	err := fw.inHost(func() error {
		var errs []error
		for _, l := range links {
			if fw.state.ipv6.forced(l.Index) && !keep.forced(l.Index) {
				_, err := setSysctl(sysctlConf6(l.Name, forceForwarding), "0")
				errs = append(errs, ignoreAbsent(err))
			}
		}
		if fw.state.ipv6.all && !keep.all {
			all, err := readSysctl(sysctlConf6("all", "forwarding"))
			if all == strconv.Itoa(allOpened) { // or else another program has taken it over
				err = setAllForwarding("0")
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return fmt.Errorf("switch off IPv6 forwarding: %w", err)
	}
	return nil
}

// setAllForwarding changes all.forwarding and, in the end, nothing else. It runs in the host namespace.
//
// The kernel forwards by that value alone. But it copies the value to each interface and to
// `default`, where it means "ignore router advertisements", and each write of a value other than 0
// deletes the default routes that were learned on interfaces without accept_ra=2. So accept_ra is 2
// during the writes, and the copies are undone. Then there is no old value to remember, and later
// interfaces need no care.
func setAllForwarding(value string) (err error) {
	names, err := ipv6Interfaces()
	if err != nil {
		return err
	}
	old := map[string]string{}
	var raised [][2]string
	defer func() { err = errors.Join(err, writeSysctls(raised)) }()
	for _, name := range append(names, "default") {
		if old[name], err = readSysctl(sysctlConf6(name, "forwarding")); ignoreAbsent(err) != nil {
			return err
		}
		if old[name] == strconv.Itoa(allOpened) { // an earlier process died in here
			old[name] = "0"
		}
		path := sysctlConf6(name, "accept_ra")
		if accept, _ := readSysctl(path); accept == "1" && old[name] == "0" && name != "default" { // an absent one needs nothing
			raised = append(raised, [2]string{path, "1"})
			if err := writeSysctls([][2]string{{path, "2"}}); err != nil {
				return err
			}
		}
	}
	err = writeSysctls([][2]string{{sysctlConf6("all", "forwarding"), value}, {sysctlConf6("default", "forwarding"), old["default"]}})
	names, errList := ipv6Interfaces() // with those that have come meanwhile
	var copies [][2]string
	for _, name := range names {
		if old[name] == "" {
			old[name] = old["default"]
		}
		copies = append(copies, [2]string{sysctlConf6(name, "forwarding"), old[name]})
	}
	return errors.Join(err, errList, writeSysctls(copies))
}

// ipv6Interfaces returns the interfaces that have IPv6 sysctls.
func ipv6Interfaces() (names []string, err error) {
	entries, err := os.ReadDir(sysctlRoot + "ipv6/conf")
	for _, e := range entries {
		if e.Name() != "all" && e.Name() != "default" {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// observeHost6 is observeHost for IPv6. It also returns the main table.
func (fw *forwarding) observeHost6(c *nlx.Conn) (*hostState, []nlx.Route, error) {
	h, err := fw.readHost(c, unix.AF_INET6)
	if err != nil {
		return nil, nil, err
	}
	routes, prefix := slices.Clone(h.Routes), fw.v6.rulesPrefix().Prefix()
	// Every interface has a link-local address and its route.
	h.Addrs = slices.DeleteFunc(h.Addrs, func(a nlx.Addr) bool { return a.Prefix.Addr().IsLinkLocalUnicast() || prefix.Contains(a.Prefix.Addr()) })
	h.Routes = slices.DeleteFunc(h.Routes, func(r nlx.Route) bool { return r.Dst.Addr().IsLinkLocalUnicast() || r.Dst.Addr().IsMulticast() })
	h.uplinks = h.Select(fw.cfg.Uplinks)
	return h, routes, nil
}
