package netsetup

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/ipam"
)

// natCache holds other programs' NAT rules until somebody changes a rule.
type natCache struct {
	mu      sync.Mutex // guards all fields, and makes concurrent attaches share one reading
	valid   bool
	version natVersion
	rules   firewall.Ruleset
	warned  string // the last failure that was logged
}

// natVersion changes whenever another program's NAT rules may have changed.
type natVersion struct {
	nft       uint32 // rules.Keeper.Others
	hasLegacy bool
	legacy    uint64 // fingerprint of the legacy nat table
}

// takenByRule returns a *publish.TakenError if another program's NAT rule uses one of the ports. Ports that are already
// published for addr are not checked, so they stay open even if a conflicting rule appears later.
func (pub *publishing) takenByRule(ctx context.Context, o ipam.Owner, addr netip.Addr, list []publish.Port) error {
	if len(list) == 0 {
		return nil
	}
	have := pub.publisher().Ports(addr)
	added := slices.DeleteFunc(slices.Clone(list), func(p publish.Port) bool {
		return !p.ServesIPv4() || slices.ContainsFunc(have, func(q publish.Port) bool {
			coversHost := !q.Host.IsValid() || q.Host == p.Host
			return q.ServesIPv4() && q.Overlaps(p) && coversHost
		})
	})
	if len(added) == 0 {
		return nil
	}
	foreign, err := pub.foreignNAT(ctx, iptables4)
	if err != nil || len(foreign.Chains) == 0 {
		return err
	}
	if pub.forwarding.observed.Load() == nil {
		if err := pub.forwarding.sync(ctx); err != nil {
			return err
		}
	}
	h := pub.forwarding.observed.Load()
	for _, p := range added {
		if d, found := h.ForeignDNAT(foreign, h.uplinks, p, firewall.Container{Addr: addr, Namespace: o.Namespace, ID: o.ID}); found {
			return &publish.TakenError{Port: p, Rule: d.String()}
		}
	}
	return nil
}

// takenByIPv6Rules returns a function that checks a port against other programs' IPv6 NAT rules. That function returns
// a description of the conflicting rule, or "" if the port is free. If there are no rules to check, takenByIPv6Rules
// returns nil.
func (pub *publishing) takenByIPv6Rules(addr netip.Addr) (func(publish.Port) string, error) {
	foreign, err := pub.foreignNAT(context.Background(), iptables6) // it has its own timeout
	h := pub.forwarding.observed.Load()
	if err != nil || len(foreign.Chains) == 0 || h == nil {
		return nil, err
	}
	c, err := pub.conn()
	if err != nil {
		return nil, err
	}
	defer pub.release(c)
	host := h.Host
	if host.Addrs, err = c.FamilyAddrs(unix.AF_INET6); err != nil {
		return nil, err
	}
	host.Addrs = slices.DeleteFunc(host.Addrs, func(a nlx.Addr) bool { return !a.Prefix.Addr().IsGlobalUnicast() })
	holder, _ := pub.table.byAddress(addr) // The endpoint is unknown until it has been attached.
	own := firewall.Container{Addr: pub.v6.rulesPrefix().Addr(addr), Namespace: holder.Owner.Namespace, ID: holder.Owner.ID}
	return func(p publish.Port) string {
		if d, found := host.ForeignDNAT(foreign, h.uplinks, p, own); found {
			return d.String()
		}
		return ""
	}, nil
}

// foreignNAT returns other programs' NAT rules, which are cached until the ruleset changes. If some rules cannot be
// listed, it logs that and omits them, so that a missing nft(8) does not close all ports.
func (pub *publishing) foreignNAT(ctx context.Context, x xtables) (firewall.Ruleset, error) {
	c := &pub.nat
	if x == iptables6 {
		c = &pub.nat6
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	version, err := pub.natVersion(x)
	if err != nil || c.valid && version == c.version {
		return c.rules, err
	}
	tables, err := pub.filters.keeper.DNATTables(x.family)
	if err != nil {
		return firewall.Ruleset{}, err
	}
	listCtx, cancel := context.WithTimeout(ctx, iptablesTimeout)
	defer cancel()
	c.rules, c.version, c.valid = firewall.Ruleset{}, version, true
	var errs []error
	add := func(r firewall.Ruleset, err error) {
		c.rules.Append(r)
		errs = append(errs, err)
		notInstalled := errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist)
		c.valid = c.valid && (err == nil || notInstalled)
	}
	for _, t := range tables {
		if !layout.IsOwn(t.Name) {
			add(pub.listNFT(listCtx, x, t))
		}
	}
	if version.hasLegacy {
		add(pub.listIptablesNAT(listCtx, x, "legacy"))
	}
	if err := errors.Join(errs...); err != nil && ctx.Err() == nil && err.Error() != c.warned {
		c.warned = err.Error()
		pub.log.Warn("cannot list other programs' NAT rules; conflicts with their ports go undetected", "err", err)
	}
	return c.rules, ctx.Err()
}

func (pub *publishing) natVersion(x xtables) (v natVersion, err error) {
	if v.nft, err = pub.filters.keeper.Others(); err != nil {
		return v, err
	}
	if v.hasLegacy, err = pub.legacyTable(x, "nat"); err != nil || !v.hasLegacy {
		return v, err
	}
	v.legacy, err = pub.legacyFingerprint(x, "nat")
	return v, err
}

// listNFT reads the rules of one nftables table. For the table "nat", it tries iptables-nft-save first, because nft
// cannot decode iptables extensions. If that listing is incomplete, for example because somebody added a chain with
// nft, listNFT also runs nft and merges the results.
func (pub *publishing) listNFT(ctx context.Context, x xtables, t rules.TableName) (firewall.Ruleset, error) {
	var saved firewall.Ruleset
	if t.Name == "nat" && t.Family != "inet" {
		var err error
		if saved, err = pub.listIptablesNAT(ctx, x, "nft"); err == nil && len(saved.Chains) > 0 && len(saved.Doubts)+len(saved.Partial) == 0 {
			return saved, nil
		}
	}
	nft, err := lookPath("nft")
	if err != nil {
		return saved, err
	}
	data, err := pub.run(ctx, "", nft, "-j", "list", "table", t.Family, t.Name)
	if err != nil {
		return saved, err
	}
	text, _ := pub.run(ctx, "", nft, "-a", "list", "table", t.Family, t.Name) // without it, rules are shown as JSON
	listed, err := firewall.ParseNFT([]byte(data), text, nil)
	listed.AppendSaved(saved)
	return listed, err
}

func (pub *publishing) listIptablesNAT(ctx context.Context, x xtables, backendName string) (firewall.Ruleset, error) {
	program := x.program + "-" + backendName
	save, err := lookPath(program + "-save")
	if err != nil {
		return firewall.Ruleset{}, err
	}
	text, err := pub.run(ctx, "", save, "-t", "nat")
	return firewall.ParseIptables(program, text), err
}
