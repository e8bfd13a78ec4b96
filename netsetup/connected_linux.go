package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// looseReversePath sets rp_filter to loose mode, in case the container has inherited strict mode from its host. Strict
// mode would drop translated requests: they arrive on Stellar's interface, but the route back to the client may use
// Docker's interface.
var looseReversePath = nlx.Setting{Number: nlx.ConfRPFilter, Value: 2}

// observeOtherNetworks prepares to attach a container that has another program's interface too, and finds the host's
// address there.
//
// In a connected Docker network, it verifies that the container really has its Docker address. It also decides whether
// the container can have on-link routes.
func (a *attachment) observeOtherNetworks() error {
	if !a.spec.Connected && !a.spec.Secondary {
		return nil
	}
	hostAddrs, hostErr := a.host.Addrs()
	guestAddrs, guestErr := a.guest.Addrs()
	if err := errors.Join(hostErr, guestErr); err != nil {
		return err
	}
	// After a crash, Docker's files may name an address that now belongs to another container.
	if found, ok := findAddr(guestAddrs, a.spec.ConnectedAddr); ok {
		a.dockerAddr = found.Prefix
		guestAddrs = slices.Insert(guestAddrs, 0, found)
	}
	a.hostAddrs, a.hostAddr = hostAddrs, sharedSubnetAddr(hostAddrs, guestAddrs, a.links.cfg.Gateway)
	// Omit the on-link routes if the Stellar network overlaps one of the host's subnets, such as a Docker network.
	// Docker refuses to assign an address if the container's main table already has a route that covers it.
	prefixes := a.links.filters.networks.Load().prefixesOf(a.routing.network.Prefix)
	overlaps := slices.ContainsFunc(hostAddrs, func(have nlx.Addr) bool { return slices.ContainsFunc(prefixes, have.Prefix.Overlaps) })
	a.routing.onLink = a.spec.Connected && a.spec.OwnTable && a.routing.network.named && !overlaps
	return nil
}

// sharedSubnetAddr returns the host's address in the first of a container's subnets that the host has too, such as the
// gateway of Docker's bridge. It skips loopback and Stellar's gateway, and returns zero if nothing else is shared.
func sharedSubnetAddr(hostAddrs, guestAddrs []nlx.Addr, gateway netip.Addr) netip.Addr {
	for _, guest := range guestAddrs {
		for _, host := range hostAddrs {
			addr := host.Prefix.Addr()
			if host.Prefix.Masked() == guest.Prefix.Masked() && addr != gateway && !addr.IsLoopback() {
				return addr
			}
		}
	}
	return netip.Addr{}
}

// syncTranslation writes the NAT and routing rules of a connected network into the container. It removes those rules
// if the network was disconnected but the interface stays, for example because a label also requests the interface.
func (a *attachment) syncTranslation() error {
	t := translation{ifname: a.spec.Ifname, index: a.peer, lease: a.spec.Addr, docker: a.dockerAddr}
	if !a.spec.Connected {
		if a.t.Adopted && a.spec.OwnTable {
			return errors.Join(removeTranslationTable(a.spec.NS, t.ifname), t.syncRouting(a.guest))
		}
		return nil
	}
	for _, r := range a.links.wantIPv4(a.endpoint()).guest.routes {
		if r.table != sourceTable(a.peer) && !slices.Contains(t.routed, r.dst) {
			t.routed = append(t.routed, r.dst)
		}
	}
	if err := errors.Join(nlx.Sequence(setSysctls(a.guest, a.peer, looseReversePath)), t.syncRouting(a.guest)); err != nil {
		return err
	}
	return withTranslationTable(a.spec.NS, t.ifname, func(section *rules.Section) error {
		return syncTranslationTable(section, t.link())
	})
}

// syncTranslationTable writes the link's table unless the container has it already. If the kernel lacks conntrack zones
// or the socket expression, it writes the rules that work without them. The latter is still an error.
func syncTranslationTable(section *rules.Section, link noderules.ConnectedLink) error {
	err := section.Install(link.Table())
	missing, _ := errors.AsType[feature.Missing](err)
	switch {
	case missing.Feature == feature.Zones && !link.NoZones:
		link.NoZones = true
		return syncTranslationTable(section, link)
	case missing.Feature == feature.Socket && !link.NoSockets:
		link.NoSockets = true
		return errors.Join(err, syncTranslationTable(section, link))
	}
	return err
}

// syncRouting adds the translation's missing routing rules, and deletes its outdated rules. Without a Docker address,
// it only deletes. It also switches the sysctls that the translation needs on and off.
func (t translation) syncRouting(guest *nlx.Conn) error {
	have, rulesErr := policyRules(guest, unix.AF_INET)
	addrs, addrsErr := guest.Addrs()
	if err := errors.Join(rulesErr, addrsErr); err != nil {
		return err
	}
	var errs []error
	want := t.policyRules()
	inUse := slices.Clone(want)
	for _, r := range want {
		if !slices.Contains(have, r) {
			errs = append(errs, guest.PolicyRuleAdd(r))
		}
	}
	var outdated []nlx.PolicyRule
	for _, r := range have {
		if t.owns(r) && !slices.Contains(want, r) {
			outdated = append(outdated, r)
		} else {
			inUse = append(inUse, r)
		}
	}
	needed := translationSysctls(inUse, addrs)
	for _, s := range translationSysctls(outdated, addrs) {
		if !slices.Contains(needed, s) {
			errs = append(errs, s.set(guest, 0))
		}
	}
	for _, s := range translationSysctls(want, addrs) {
		errs = append(errs, s.set(guest, 1))
	}
	for _, r := range outdated {
		errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
	}
	return errors.Join(errs...)
}

// linkSysctl names an IPv4 sysctl of one interface.
type linkSysctl struct {
	index  int
	number uint16
}

// translationSysctls returns the sysctls that must be on for the translations to which the routing rules belong:
//   - accept_local on lo, because the kernel routes the container's request to itself again after NAT.
//   - src_valid_mark on Docker's interface, so that a strict rp_filter follows the packet's mark.
func translationSysctls(list []nlx.PolicyRule, addrs []nlx.Addr) (sysctls []linkSysctl) {
	for _, r := range list {
		if r.Protocol != protocol || r.Priority != lastResortPriority {
			continue
		}
		sysctls = append(sysctls, linkSysctl{loIndex, nlx.ConfAcceptLocal})
		if docker, ok := findAddr(addrs, r.Src.Addr()); ok {
			sysctls = append(sysctls, linkSysctl{docker.Index, nlx.ConfSrcValidMark})
		}
	}
	return sysctls
}

func (s linkSysctl) set(guest *nlx.Conn, value int32) error {
	err := nlx.Sequence(setSysctls(guest, s.index, nlx.Setting{Number: s.number, Value: value}))
	return ignoreErrno(err, unix.ENODEV) // Docker may remove its interface at any time.
}

func findAddr(addrs []nlx.Addr, addr netip.Addr) (nlx.Addr, bool) {
	i := slices.IndexFunc(addrs, func(have nlx.Addr) bool { return have.Prefix.Addr() == addr })
	if i < 0 {
		return nlx.Addr{}, false
	}
	return addrs[i], true
}

func removeTranslationTable(ns *Namespace, ifname string) error {
	return withTranslationTable(ns, ifname, (*rules.Section).Remove)
}

func withTranslationTable(ns *Namespace, ifname string, use func(*rules.Section) error) error {
	name := layout.LinkTable(ifname)
	keeper := rules.New(ns.FD())
	// After a transaction, closing the socket blocks for some 20 ms. A container's start must not wait for that.
	defer func() { go keeper.Close() }()
	if err := use(keeper.Section(name, func() {}, rules.IPv4)); err != nil {
		return fmt.Errorf("nftables table %s: %w", name, err)
	}
	return nil
}
