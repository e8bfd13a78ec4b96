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

// These sysctls enable IPv6 forwarding. force_forwarding applies to one incoming interface, and needs Linux 6.17. Older
// kernels have only all.forwarding, which applies to every interface.
const (
	forceForwarding = "force_forwarding"
	allForwarding   = "all.forwarding"
)

const (
	// allOpened is the value that Stellar writes to all.forwarding, so that it can recognise its own change later. The
	// kernel treats it as 1. The value 2 would be ambiguous, because old guides recommend it to administrators.
	allOpened = 6
)

// ipv6Transit lists the interfaces on which Stellar has enabled IPv6 forwarding. Firewall rules restrict these
// interfaces, so that they forward packets only to containers.
type ipv6Transit struct {
	all    bool       // every interface forwards, including future ones
	opened []nlx.Link // lists all current interfaces if all is true
}

// forced reports whether we have set force_forwarding of an interface.
func (t ipv6Transit) forced(index int) bool { return !t.all && hasLink(t.opened, index) }

func sameLinks(a, b []nlx.Link) bool {
	return slices.EqualFunc(a, b, func(a, b nlx.Link) bool { return a.Index == b.Index && a.Name == b.Name })
}

// forwardingSysctl returns the sysctl with which Stellar must enable IPv6 forwarding, or "" if another program has
// already enabled it.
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

// planTransit returns the interfaces on which Stellar has enabled or must enable IPv6 forwarding. It omits interfaces on
// which another program has enabled forwarding. It is pure.
func planTransit(sysctl string, h *hostState, before ipv6Transit) (t ipv6Transit) {
	t.all = sysctl == allForwarding
	for _, l := range h.Links {
		needed := before.forced(l.Index) || !l.IPv6.ForceForwarding && hasLink(h.uplinks, l.Index)
		enabledGlobally := t.all && l.Index != loIndex
		forced := sysctl == forceForwarding && needed
		if enabledGlobally || forced {
			t.opened = append(t.opened, l)
		}
	}
	return t
}

// recallTransit finds the interfaces on which the previous agent enabled IPv6 forwarding. The argument `on` says
// whether that agent used IPv6. The caller must hold syncMu.
//
// An nftables set normally lists these interfaces. If that list is gone, recallTransit claims every interface that has
// force_forwarding enabled. That is the safe guess, because Stellar's firewall rules restrict only the interfaces that
// it claims. An overlooked interface would forward packets to any destination.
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
		forced := l.IPv6.ForceForwarding && (listed || lost)
		isForeign := l.Group != linkGroup && l.Index != loIndex
		if isForeign && (t.all || forced) {
			t.opened = append(t.opened, l)
		}
	}
	fw.state.ipv6 = t
	return nil
}

// syncTransit enables IPv6 forwarding on the uplinks, using the given sysctl. If sysctl is empty, it reverts Stellar's
// changes instead. It reports whether it enabled forwarding anywhere. The caller must hold syncMu.
//
// An interface never forwards unrestricted: its firewall rule is added before forwarding is enabled, and removed after
// forwarding is disabled.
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
		changed = true
		if repair {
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
			errs = append(errs, ignoreAbsent(err))
			if written {
				opened(l.Name, before.forced(l.Index))
			}
		}
		return errors.Join(errs...)
	})
	return changed, err
}

// closeTransit disables the IPv6 forwarding that Stellar has enabled, except on the interfaces in keep. syncMu is held.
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
			if all == strconv.Itoa(allOpened) { // Any other value means that another program has taken over.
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

// setAllForwarding writes the IPv6 sysctl all.forwarding without disturbing the host's autoconfiguration. It must run
// in the host namespace.
//
// The write has two side effects. First, the kernel copies the value to each interface's forwarding sysctl, and to the
// default for new interfaces. These copies do not control forwarding, but they make an interface ignore router
// advertisements. setAllForwarding therefore resets them to their previous values.
//
// Second, a nonzero value deletes the default routes learned from router advertisements, unless the interface has
// accept_ra=2. setAllForwarding therefore raises accept_ra to 2 until it is done.
//
// In the end only all.forwarding has changed, so a later cleanup has nothing else to restore.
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
		if old[name] == strconv.Itoa(allOpened) { // An earlier process crashed inside this function.
			old[name] = "0"
		}
		path := sysctlConf6(name, "accept_ra")
		if accept, _ := readSysctl(path); accept == "1" && old[name] == "0" && name != "default" { // A deleted interface is skipped.
			raised = append(raised, [2]string{path, "1"})
			if err := writeSysctls([][2]string{{path, "2"}}); err != nil {
				return err
			}
		}
	}
	err = writeSysctls([][2]string{{sysctlConf6("all", "forwarding"), value}, {sysctlConf6("default", "forwarding"), old["default"]}})
	names, errList := ipv6Interfaces() // List again, because interfaces may have appeared meanwhile.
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
