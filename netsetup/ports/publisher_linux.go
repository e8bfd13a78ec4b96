package ports

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/rules"
)

// HeldError is returned when another address or a program of the host has a port.
type HeldError struct {
	Port    publish.Port // the wanted one
	By      netip.Addr   // who publishes it; zero: Program or Rule
	Program string       // what listens there
	Rule    string       // another program's NAT rule for it
}

func (e *HeldError) Error() string {
	if e.Rule != "" {
		return fmt.Sprintf("a NAT rule forwards port %s, in %s", e.Port, e.Rule)
	}
	if e.Program != "" {
		return fmt.Sprintf("%s listens at port %s", e.Program, e.Port)
	}
	return fmt.Sprintf("%s publishes port %s", e.By, e.Port)
}

// Publisher publishes the ports of one host. Its methods may be called concurrently.
type Publisher struct {
	cfg     Config
	section *rules.Section
	// repaired: the tables were restored since the last Forget, so any published port may have led
	// elsewhere. The keeper sets it, possibly while mu is held.
	repaired atomic.Bool

	mu      sync.Mutex // guards table and the order of changes in the kernel
	table   *table     // for IPv4 clients; nil: what an earlier process left is not read yet
	v6      ipv6Ports
	written bool // the tables are there
	// moved are ports for datagrams that may have led elsewhere before.
	moved map[uint16]bool
	// movedIPv6: IPv6 clients' datagrams may have, too, whether or not IPv6 is on now.
	movedIPv6 bool
	// sweep: any port may have, since an earlier process may have died before it called Forget.
	sweep bool
}

// New changes nothing.
func New(c Config) *Publisher {
	p := &Publisher{cfg: c, moved: map[uint16]bool{}}
	p.section = c.Keeper.Section(TableName, p.noteRepaired, rules.IPv4, rules.Bridge)
	p.section.UpdateInPlace()
	return p
}

// load takes over what an earlier process has published. p.mu is held.
func (p *Publisher) load() error {
	if p.table != nil {
		return nil
	}
	have, err := p.section.Elements()
	if err != nil {
		return err
	}
	p.table, p.v6 = tableOf(have, false), ipv6PortsOf(have)
	p.sweep = true
	p.cfg.Moved()
	if len(p.table.ByOwner())+len(p.v6.open.ByOwner()) == 0 {
		return p.section.Remove() // and keeps those of a saved ruleset away
	}
	return p.write()
}

// write hands in the whole section. p.mu is held.
func (p *Publisher) write() error {
	all := rules.Elements{}
	add := func(to netip.Addr, ports []publish.Port) {
		for set, list := range elements(to, ports) {
			if all[set] == nil {
				all[set] = map[string]string{}
			}
			maps.Copy(all[set], list)
		}
	}
	for to, ports := range p.table.ByOwner() {
		add(to, ports)
	}
	if prefix := p.prefix(); prefix.IsValid() {
		for to, ports := range p.v6.open.ByOwner() {
			add(prefix.Addr(to), ports)
		}
	}
	if p.cfg.BridgeMAC == nil {
		delete(all, publishersSet)
	}
	err := p.section.Sync(p.cfg.tables(), all)
	p.written = err == nil
	return err
}

// Publish makes the ports that lead to an address exactly these. Without a change it asks
// nobody. A *HeldError says who has one of them already; then all stays as it was. Datagrams of
// clients that sent to a port before may go where it led until Forget is called.
//
// to is an IPv4 address. IPv6 clients reach the ports after SetIPv6.
func (p *Publisher) Publish(to netip.Addr, ports []publish.Port) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil {
		return err
	}
	asked := slices.DeleteFunc(slices.Clone(ports), func(port publish.Port) bool { return !port.ServesIPv6() })
	if err := p.freeIPv6(to, asked); err != nil {
		return err
	}
	err := p.publishIPv4(to, inFamily(ports, publish.Port.ServesIPv4))
	if held, ok := errors.AsType[*HeldError](err); ok { // the caller looks for it among its own
		held.Port = ports[slices.IndexFunc(ports, func(port publish.Port) bool { return port.ServesIPv4() && port.Overlaps(held.Port) })]
	}
	if err != nil {
		return err
	}
	return p.askIPv6(to, asked)
}

// publishIPv4 is Publish for IPv4 clients. p.mu is held.
func (p *Publisher) publishIPv4(to netip.Addr, ports []publish.Port) error {
	before := p.table.ByOwner()[to]
	if publish.Equal(before, ports) {
		return nil
	}
	if err := p.free(to, before, ports); err != nil {
		return err
	}
	p.table.Set(to, ports)
	if err := p.change(to, before, ports); err != nil {
		p.table.Set(to, before)
		return err
	}
	p.noteMoved(before)
	p.noteMoved(ports)
	return nil
}

// change replaces the elements of an address, of either family, in the kernel. p.mu is held.
func (p *Publisher) change(to netip.Addr, had, ports []publish.Port) error {
	if !p.written {
		return p.write()
	}
	before, after := elements(to, had), elements(to, ports)
	for _, set := range []string{publishersSet, callersSet, oneMap, privateMap, anyoneMap} {
		if set == publishersSet && p.cfg.BridgeMAC == nil {
			continue
		}
		set = setOf(set, to.Is6())
		var remove []string
		add := map[string]string{}
		for key, value := range before[set] {
			if after[set][key] != value || !has(after[set], key) {
				remove = append(remove, key)
			}
		}
		for key, value := range after[set] {
			if before[set][key] != value || !has(before[set], key) {
				add[key] = value
			}
		}
		if len(remove) == 0 && len(add) == 0 {
			continue
		}
		if err := p.section.Change(set, remove, add); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}

func has(m map[string]string, key string) bool { _, ok := m[key]; return ok }

// free says who has one of the ports that are new. p.mu is held.
func (p *Publisher) free(to netip.Addr, before, ports []publish.Port) error {
	if taken, found := p.table.Conflict(to, ports); found {
		return &HeldError{Port: taken.Port, By: taken.Owner}
	}
	var added []publish.Port
	for _, port := range ports {
		if port.Host.IsValid() && port.Host == p.cfg.DNS && port.HostPort == publish.DNSPort {
			return &HeldError{Port: port, Program: "Stellar's DNS server"} // also while it restarts
		}
		if !slices.ContainsFunc(before, port.Overlaps) {
			added = append(added, port)
		}
	}
	if len(added) == 0 {
		return nil
	}
	return p.cfg.InHost(func() error {
		return checkListeners(to, slices.DeleteFunc(added, unused), publish.LocalResolvers(p.cfg.DNS))
	})
}

// Free returns a *HeldError if a container or a program has one of the ports for IPv4 clients. It changes nothing.
func (p *Publisher) Free(ports []publish.Port) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil {
		return err
	}
	return p.free(netip.Addr{}, nil, ports)
}

// Ports returns what leads to an address, or is to once that has IPv6.
func (p *Publisher) Ports(to netip.Addr) []publish.Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil {
		return nil
	}
	ports := slices.Clone(p.table.ByOwner()[to])
	for _, port := range inFamily(p.v6.asked[to], publish.Port.ServesIPv6) {
		if !slices.Contains(p.table.ByOwner()[to], port) {
			ports = append(ports, limited(port, true))
		}
	}
	return ports
}

// Publishers are the addresses that ports lead to.
func (p *Publisher) Publishers() []netip.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.load(); err != nil {
		return nil
	}
	all := slices.AppendSeq(slices.Collect(maps.Keys(p.table.ByOwner())), maps.Keys(p.v6.asked))
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// Remove publishes nothing any more. Datagrams may go where their ports led until Forget is called.
func (p *Publisher) Remove() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	have, err := p.section.Elements()
	for _, ipv6 := range []bool{false, true} {
		for _, ports := range tableOf(have, ipv6).ByOwner() {
			p.movedIPv6 = p.movedIPv6 || ipv6
			p.noteMoved(ports)
		}
	}
	p.table, p.v6, p.written = &table{}, ipv6PortsOf(nil), false
	return errors.Join(err, p.section.Remove())
}
