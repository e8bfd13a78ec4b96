package netsetup

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// looseReversePath sets rp_filter to loose mode, in case the container has inherited strict mode from its host. Strict
// mode would drop translated requests: they arrive on Stellar's interface, but the route back to the client may use
// Docker's interface.
var looseReversePath = nlx.Setting{Number: nlx.ConfRPFilter, Value: 2}

// observeConnected prepares to attach a container in a connected Docker network. It verifies that the container really
// has its Docker address. It also reads the host's addresses to decide whether the container can have on-link routes.
func (a *attachment) observeConnected() error {
	if !a.spec.Connected {
		return nil
	}
	hostAddrs, hostErr := a.host.Addrs()
	guestAddrs, guestErr := a.guest.Addrs()
	if err := errors.Join(hostErr, guestErr); err != nil {
		return err
	}
	// After a crash, Docker's files may name an address that now belongs to another container.
	if slices.ContainsFunc(guestAddrs, func(have nlx.Addr) bool { return have.Prefix.Addr() == a.spec.ConnectedAddr }) {
		a.connectedAddr = a.spec.ConnectedAddr
	}
	// Omit the on-link routes if the Stellar network overlaps one of the host's subnets, such as a Docker network.
	// Docker refuses to assign an address if the container's main table already has a route that covers it.
	prefixes := a.links.filters.networks.Load().prefixesOf(a.routing.network.Prefix)
	overlaps := slices.ContainsFunc(hostAddrs, func(have nlx.Addr) bool { return slices.ContainsFunc(prefixes, have.Prefix.Overlaps) })
	a.routing.onLink = a.spec.OwnTable && a.routing.network.named && !overlaps
	return nil
}

// syncTranslation writes the NAT and routing rules of a connected network into the container. It removes those rules
// if the network was disconnected but the interface stays, for example because a label also requests the interface.
func (a *attachment) syncTranslation() error {
	t := translation{ifname: a.spec.Ifname, index: a.peer, lease: a.spec.Addr, docker: a.connectedAddr}
	if !a.spec.Connected {
		if a.t.Adopted && a.spec.OwnTable {
			return errors.Join(removeTranslationTable(a.spec.NS, t.ifname), t.syncPolicyRules(a.guest))
		}
		return nil
	}
	for _, r := range a.links.wantIPv4(a.endpoint()).guest.routes {
		if r.table != sourceTable(a.peer) && !slices.Contains(t.routed, r.dst) {
			t.routed = append(t.routed, r.dst)
		}
	}
	if err := errors.Join(nlx.Sequence(setSysctls(a.guest, a.peer, looseReversePath)), t.syncPolicyRules(a.guest)); err != nil {
		return err
	}
	return withTranslationTable(a.spec.NS, t.ifname, func(section *rules.Section) error {
		missing, _, err := section.Missing(t.table())
		if err != nil || len(missing) == 0 {
			return err
		}
		return section.Sync(t.table(), nil)
	})
}

// syncPolicyRules adds the interface's missing routing rules, and deletes its outdated rules.
func (t translation) syncPolicyRules(guest *nlx.Conn) error {
	have, err := policyRules(guest, unix.AF_INET)
	if err != nil {
		return err
	}
	var errs []error
	want := t.policyRules()
	for _, r := range want {
		if !slices.Contains(have, r) {
			errs = append(errs, guest.PolicyRuleAdd(r))
		}
	}
	for _, r := range have {
		ofInterface := r.Protocol == protocol && r.Table == sourceTable(t.index)
		ofTranslation := r.Priority == replyMarkPriority || r.Priority == lastResortPriority
		if ofInterface && ofTranslation && !slices.Contains(want, r) {
			errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	return errors.Join(errs...)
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
