package ipam

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// growthLevel is the Level that introduced compose projects and networks with several prefixes.
const growthLevel = 3

// MaxPrefixes bounds the prefixes of one network.
const MaxPrefixes = 16

// maxPrefixListText bounds a PrefixList, in bytes.
const maxPrefixListText = MaxPrefixes * len("255.255.255.255/32 ")

// PrefixList is a space-separated list of IPv4 prefixes. It is a string so that Network stays comparable.
type PrefixList string

// Prefixes returns all prefixes of the network: Prefix, then the added prefixes in order.
func (n Network) Prefixes() []netip.Prefix { return slices.Collect(n.prefixes()) }

func (n Network) prefixes() iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		if !yield(n.Prefix) {
			return
		}
		for rest := string(n.Added); rest != ""; {
			var text string
			text, rest, _ = strings.Cut(rest, " ")
			p, _ := netip.ParsePrefix(text) // A parse error yields the zero prefix, which Network.validate rejects.
			if !yield(p) {
				return
			}
		}
	}
}

// with returns the network with one more prefix.
func (n Network) with(p netip.Prefix) Network {
	n.Added = PrefixList(strings.TrimSpace(string(n.Added) + " " + p.String()))
	return n
}

// Contains reports whether a lies in a prefix of the network.
func (n Network) Contains(a netip.Addr) bool { return n.covers(addrPrefix(a)) }

// covers reports whether all of p lies in one prefix of the network.
func (n Network) covers(p netip.Prefix) bool {
	own, ok := n.overlap(p)
	return ok && own.Bits() <= p.Bits()
}

// overlap returns the first prefix of the network that overlaps p.
func (n Network) overlap(p netip.Prefix) (netip.Prefix, bool) {
	for own := range n.prefixes() {
		if own.Overlaps(p) {
			return own, true
		}
	}
	return netip.Prefix{}, false
}

// overlaps reports whether any address would belong to both networks. A prefix that was carved out of the default
// network's range does not overlap the default network.
func (n Network) overlaps(o Network) bool {
	for p := range n.prefixes() {
		for q := range o.prefixes() {
			carvedFromN := n.First() && q.Bits() > p.Bits()
			carvedFromO := o.First() && p.Bits() > q.Bits()
			if p.Overlaps(q) && !carvedFromN && !carvedFromO {
				return true
			}
		}
	}
	return false
}

// lacks returns the prefixes of o that do not overlap any prefix of n.
func (n Network) lacks(o Network) []netip.Prefix {
	return slices.DeleteFunc(o.Prefixes(), func(p netip.Prefix) bool {
		_, overlaps := n.overlap(p)
		return overlaps
	})
}

// validate checks the prefixes and the project of a network. Its error wraps ErrInvalid.
func (n Network) validate() error {
	if n.First() && (n.Added != "" || n.Project != Project{}) {
		return fmt.Errorf("%w: %s is the cluster's default network: it cannot have more prefixes or a project", ErrInvalid, n.Name)
	}
	if n.Project != (Project{}) {
		if err := n.Project.validate(n); err != nil || n.Project.Fixed {
			return err
		}
	}
	if err := ValidatePlan(n.Prefix, n.SubnetBits); err != nil {
		return err
	}
	all, valid := n.Prefixes(), Network{Prefix: n.Prefix}
	if len(all) > MaxPrefixes {
		return fmt.Errorf("%w: network %s has too many prefixes: %d (maximum %d)", ErrInvalid, n.Name, len(all), MaxPrefixes)
	}
	for _, p := range all[1:] {
		if err := ValidatePlan(p, n.SubnetBits); err != nil {
			return err
		}
		if own, overlaps := valid.overlap(p); overlaps {
			return fmt.Errorf("%w: %s overlaps %s of network %s", ErrInvalid, p, own, n.Name)
		}
		valid = valid.with(p)
	}
	if valid.Added != n.Added {
		return fmt.Errorf("%w: malformed prefixes of network %s", ErrInvalid, n.Name)
	}
	return nil
}

// putPrefixes stores a network that is new or has gained a prefix, and updates its revision. If two networks have the
// same addresses after a recovery, the network with the newer revision wins.
func (t *tx) putPrefixes(n Network) {
	t.putNetwork(n)
	t.changed(networkObject(n))
}

// extension encodes the network fields that were added after the level 1 snapshot format.
func (e *encoder) extension(n Network) {
	e.text(n.Name)
	e.text(string(n.Added))
	e.text(n.Project.Name)
	e.bool(n.Project.Fixed)
	e.addr(n.Project.Gateway)
	e.prefix(n.Project.IPRange)
}

func (d *decoder) extension() Network {
	return Network{Name: d.text(), Added: PrefixList(d.text()), Project: Project{Name: d.text(), Fixed: d.bool(), Gateway: d.addr(), IPRange: d.prefix()}}
}

func (n Network) extended() bool { return n.Added != "" || n.Project != Project{} }
