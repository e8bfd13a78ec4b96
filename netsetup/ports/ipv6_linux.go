package ports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/linux/rules"
)

// ipv6Ports tracks the ports published for IPv6 clients, keyed by the container's IPv4 address. A requested port opens
// when its container gets an IPv6 address, unless the port is already in use.
type ipv6Ports struct {
	asked   map[netip.Addr][]publish.Port
	open    *table
	hasAddr map[netip.Addr]bool
	failed  []netip.Addr // the containers whose ports failed to open; see retryIPv6
}

// ipv6PortsOf recovers the IPv6 ports from the set elements that an earlier process has written.
func ipv6PortsOf(have rules.Elements) ipv6Ports {
	v := ipv6Ports{asked: map[netip.Addr][]publish.Port{}, open: tableOf(have, true), hasAddr: map[netip.Addr]bool{}}
	for to, ports := range v.open.ByOwner() {
		v.asked[to], v.hasAddr[to] = slices.Clone(ports), true
	}
	return v
}

// prefix returns the IPv6 prefix of the tables, or zero if IPv6 is off.
func (p *Publisher) prefix() ula.Prefix {
	prefix, _ := p.cfg.Keeper.IPv6() // zero after a failure, which the keeper's owner reports
	return prefix
}

// SetIPv6 records whether a container has an IPv6 address, and opens or closes its ports for IPv6 clients. to is the
// container's IPv4 address. The call is cheap if nothing has changed.
func (p *Publisher) SetIPv6(to netip.Addr, hasAddr bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil || p.v6.hasAddr[to] == hasAddr {
		return err
	}
	if err := p.openIPv6(to, p.v6.asked[to], hasAddr); err != nil {
		return err
	}
	p.v6.hasAddr[to] = true
	if !hasAddr {
		delete(p.v6.hasAddr, to)
	}
	return nil
}

// RewriteIPv6 refills the IPv6 maps. Call it after the keeper's IPv6 prefix has changed, because that change empties them.
func (p *Publisher) RewriteIPv6() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil {
		return err
	}
	for _, ports := range p.v6.open.ByOwner() {
		p.movedIPv6 = true
		p.noteMoved(ports)
	}
	if !p.prefix().IsValid() { // Also forget the containers that exited without a call of SetIPv6.
		p.v6.open = &table{}
		clear(p.v6.hasAddr)
	}
	if len(p.v6.open.ByOwner()) == 0 {
		return nil
	}
	return p.write()
}

// IPv6Ports returns a container's published ports that are open to IPv6 clients.
func (p *Publisher) IPv6Ports(to netip.Addr) []publish.Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.table == nil || len(p.v6.open.ByOwner()[to]) == 0 || !p.prefix().IsValid() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.v6.asked[to]), func(port publish.Port) bool { return !p.v6.isOpen(to, port) })
}

func (v ipv6Ports) isOpen(to netip.Addr, port publish.Port) bool {
	port.Family = publish.Both
	return slices.Contains(v.open.At(port.Protocol, port.HostPort), publish.Entry[netip.Addr]{Port: port, Owner: to})
}

// askIPv6 replaces a container's requested IPv6 ports. If they cannot be opened, it schedules a retry instead of
// failing, because the IPv4 ports have already changed. p.mu is held.
func (p *Publisher) askIPv6(to netip.Addr, asked []publish.Port) error {
	if publish.Equal(p.v6.asked[to], asked) {
		return nil
	}
	if p.openIPv6(to, asked, p.v6.hasAddr[to]) != nil { // retryIPv6 reports it
		p.v6.failed = append(p.v6.failed, to)
		p.cfg.Moved()
		if err := p.openIPv6(to, nil, false); err != nil {
			return err
		}
	}
	p.v6.asked[to] = asked
	if len(asked) == 0 {
		delete(p.v6.asked, to)
	}
	return nil
}

// retryIPv6 tries again to publish the IPv6 ports that failed to open earlier. Ports that still fail stay queued for
// the next call.
func (p *Publisher) retryIPv6() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.v6.failed = slices.DeleteFunc(p.v6.failed, func(to netip.Addr) bool {
		failure := p.openIPv6(to, p.v6.asked[to], p.v6.hasAddr[to])
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("publish ports of %s for IPv6 clients: %w", to, failure))
		}
		return failure == nil
	})
	return err
}

// openIPv6 opens the requested ports that are free, and closes the container's other IPv6 ports. p.mu is held.
func (p *Publisher) openIPv6(to netip.Addr, asked []publish.Port, hasAddr bool) error {
	var ports []publish.Port
	if hasAddr {
		held, err := p.heldIPv6(to, asked)
		if err != nil {
			return err
		}
		ports = inFamily(asked, func(port publish.Port) bool { return held[port] == nil })
	}
	before := p.v6.open.ByOwner()[to]
	if publish.Equal(before, ports) {
		return nil
	}
	p.v6.open.Set(to, ports)
	if prefix := p.prefix(); prefix.IsValid() {
		if err := p.change(prefix.Addr(to), before, ports); err != nil {
			p.v6.open.Set(to, before)
			return err
		}
	}
	p.movedIPv6 = true
	p.noteMoved(before)
	p.noteMoved(ports)
	return nil
}

// freeIPv6 checks that the newly requested IPv6-only ports are free, and returns a *HeldError if one is in use. It
// skips dual-stack ports, because they can still be published for IPv4. The caller must hold p.mu.
func (p *Publisher) freeIPv6(to netip.Addr, asked []publish.Port) error {
	added := slices.DeleteFunc(slices.Clone(asked), func(port publish.Port) bool {
		return port.ServesIPv4() || slices.Contains(p.v6.asked[to], port)
	})
	if len(added) == 0 || !p.prefix().IsValid() {
		return nil
	}
	held, err := p.heldIPv6(to, added)
	for _, port := range added {
		if held[port] != nil {
			return held[port]
		}
	}
	return err
}

// heldIPv6 checks whether the container with the address `to` can publish ports for IPv6. It returns an error for each
// port that another container or program uses. If a port is already open for `to`, a program that began using it later
// causes no error. The caller must hold p.mu.
func (p *Publisher) heldIPv6(to netip.Addr, ports []publish.Port) (map[publish.Port]*HeldError, error) {
	held := map[publish.Port]*HeldError{}
	added := map[publish.Port]publish.Port{} // maps the IPv6 part of each new port to the requested port
	for _, port := range ports {
		part := limited(port, true)
		own := slices.ContainsFunc(p.v6.open.At(port.Protocol, port.HostPort), func(e publish.Entry[netip.Addr]) bool {
			return e.Owner == to && (!e.Host.IsValid() || e.Host == port.Host)
		})
		if taken, found := p.v6.open.Conflict(to, []publish.Port{part}); found {
			held[port] = &HeldError{Port: port, By: taken.Owner}
		} else if !own {
			added[part] = port
		}
	}
	if len(added) == 0 {
		return held, nil
	}
	return held, errors.Join(p.heldByRules(to, added, held), p.cfg.InHost(func() error { return heldByPrograms(to, added, held) }))
}

func (p *Publisher) heldByRules(to netip.Addr, added map[publish.Port]publish.Port, held map[publish.Port]*HeldError) error {
	if p.cfg.IPv6Rules == nil {
		return nil
	}
	ruleFor, err := p.cfg.IPv6Rules(to)
	if ruleFor == nil {
		return err
	}
	for part, port := range added {
		if rule := ruleFor(part); rule != "" {
			held[port] = &HeldError{Port: port, Rule: rule}
		}
	}
	return err
}

// heldByPrograms checks whether a program on the host listens on any port in added. It stores an error in held for each
// such port. It must run in the host's network namespace.
func heldByPrograms(to netip.Addr, added map[publish.Port]publish.Port, held map[publish.Port]*HeldError) error {
	var wanted table
	wanted.Set(to, slices.DeleteFunc(slices.Collect(maps.Keys(added)), unused))
	for l, err := range procfs.Listeners(&wanted, nil) {
		if err != nil {
			return fmt.Errorf("list the host's sockets: %w", err)
		}
		held[added[l.Port]] = &HeldError{Port: added[l.Port], Program: cmp.Or(l.Program, "a program")}
	}
	return nil
}
