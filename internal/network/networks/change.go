package networks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// change has a command executed and returns the network that it is about.
func (b *Backend) change(ctx context.Context, name string, c ipam.Command) (api.NetworkDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if err := p.Propose(ctx, c); err != nil {
		return api.NetworkDetail{}, explain(err, name)
	}
	return b.detail(ctx, p, name, followWait)
}

// SetNetwork implements server.Networks.
func (b *Backend) SetNetwork(ctx context.Context, c api.NetworkChange) (api.NetworkDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if c.Internal != nil && *c.Internal {
		p.View(func(s *ipam.State) { err = refuseInternal(s, c.Name) })
		if err != nil {
			return api.NetworkDetail{}, err
		}
	}
	var exitNotices []string
	switch {
	case c.Exit == nil:
	case *c.Exit == "" && !p.hasNetwork(c.Name): // A removed network leaves its exit behind.
		return api.NetworkDetail{Network: api.Network{Name: c.Name}}, explain(p.Propose(ctx, ipam.SetNetwork{Name: c.Name, Exit: c.Exit}), c.Name)
	case !p.hasNetwork(c.Name):
		return api.NetworkDetail{}, explain(fmt.Errorf("%.64s: %w", c.Name, ipam.ErrNetworkNotFound), c.Name)
	default:
		if exitNotices, err = p.reviewExit(c.Name, *c.Exit); err != nil {
			return api.NetworkDetail{}, err
		}
	}
	if c.SubnetPrefix != 0 {
		if err := b.resize(ctx, p, c.Name, c.SubnetPrefix); err != nil {
			return api.NetworkDetail{}, err
		}
	}
	if c.AddSubnet.IsValid() {
		if err := p.addPrefix(ctx, c.Name, c.AddSubnet); err != nil {
			return api.NetworkDetail{}, err
		}
	}
	notice, err := proposeSet(ctx, p, ipam.SetNetwork{
		Name: c.Name, Internal: c.Internal, Namespaces: ipam.JoinNamespaces(c.Namespaces), AllowFrom: c.AllowFrom, Discovery: c.Discovery, Exit: c.Exit,
	})
	switchesDiscoveryOff := c.Discovery != nil && !*c.Discovery
	if err == nil && switchesDiscoveryOff {
		err = p.acceptEndedDiscovery(ctx, c.Name)
	}
	if err != nil {
		return api.NetworkDetail{}, explain(err, c.Name)
	}
	d, err := b.detail(ctx, p, c.Name, followWait)
	d.Notice = joinNotices(append(exitNotices, notice)...)
	return d, err
}

// addPrefix gives a network one more prefix.
func (p *Parts) addPrefix(ctx context.Context, name string, prefix netip.Prefix) error {
	const hint = "choose a prefix that no host or network uses; `stellar network ls` shows the networks"
	if err := refuseHostRange(p.RangesInUse(ctx), prefix); err != nil {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint(hint)
	}
	err := p.Propose(ctx, ipam.GrowNetwork{Network: name, Prefix: prefix})
	if errors.Is(err, ipam.ErrPrefixInUse) {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint(hint)
	}
	return explain(err, name)
}

// AllowNetwork implements server.Networks.
func (b *Backend) AllowNetwork(ctx context.Context, g ipam.Grant) (api.NetworkDetail, error) {
	for _, name := range []string{g.From, g.To} {
		// A network of an earlier version may have a name that is reserved today.
		if err := ipam.CheckNewNetworkName(name); err != nil && ipam.ReservedNetworkName(name) == "" {
			return api.NetworkDetail{}, api.Errorf(api.CodeInvalid, "%w", err).WithHint("`stellar network ls` lists the networks")
		}
	}
	return b.change(ctx, g.To, ipam.AllowNetwork{Grant: g})
}

// DenyNetwork implements server.Networks. What a wider grant lets through cannot be denied by
// itself.
func (b *Backend) DenyNetwork(ctx context.Context, g ipam.Grant) (api.NetworkDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	some := false
	var wider *ipam.Grant
	p.View(func(s *ipam.State) {
		for have := range s.Grants() {
			some = some || g.Covers(have)
			if have != g && have.Covers(g) {
				wider = &have
			}
		}
	})
	switch {
	case wider != nil:
		return api.NetworkDetail{}, api.Errorf(api.CodeConflict, "%s may reach all ports of %s: revoke that grant first", g.From, g.To).
			WithHint("stellar network deny " + g.From + " " + g.To)
	case !some:
		return api.NetworkDetail{}, api.Errorf(api.CodeNotFound, "no such grant from %s to %s", g.From, g.To).WithHint("`stellar network grants` lists the grants")
	}
	return b.change(ctx, g.To, ipam.DenyNetwork{Grant: g})
}
