package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// leaseNamesLevel is the Level that introduced LeaseNames.
const leaseNamesLevel = 3

// MaxNameList is the maximum length of a list in LeaseNames, in bytes.
const MaxNameList = 1024

// LeaseNames holds the additional DNS names of a lease's owner, beyond its ID, its service and Lease.Hostname. The
// names are deleted with the lease.
type LeaseNames struct {
	Primary    string // if set, overrides Lease.Hostname
	Secondary  string // the owner's other names, joined by commas
	Aliases    string // names that several containers may share, joined by commas
	Project    string // the owner's compose project
	CNINetwork string // the network's name in the CNI configuration
	AAAA       bool   // AAAA is true if the names also have AAAA records. Snapshots store this field separately, under tagAAAA.

	// Snapshots store the following fields separately, under tagLeasePorts.

	Ports     string // the owner's named ports, as NAME:PORT or NAME:PORT/udp, joined by commas
	HTTPProbe bool   // Service.Ready comes from an HTTP probe, and so applies only to the service's name.

	// Hostname, if set, is the one of the Secondary names by which the owner calls itself. Reverse lookups answer with
	// it. Snapshots store this field separately, under tagLeaseHostname.
	Hostname string
}

// SplitNames splits a comma-separated list of names.
func SplitNames(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

func (n LeaseNames) validate() error {
	return cmp.Or(
		checkOptionalWord("container name", n.Primary, maxHostname),
		checkOptionalWord("list of secondary names", n.Secondary, MaxNameList),
		checkOptionalWord("list of aliases", n.Aliases, MaxNameList),
		checkOptionalWord("project name", n.Project, maxHostname),
		checkOptionalWord("CNI network name", n.CNINetwork, maxHostname),
		checkOptionalWord("host name", n.Hostname, maxHostname),
		checkOptionalWord("list of named ports", n.Ports, MaxNameList),
	)
}

// SetLeaseNames replaces the names of a lease; the zero LeaseNames removes them. It is refused
// with ErrLeaseNotFound when the owner does not have the address.
type SetLeaseNames struct {
	Fence
	Addr  netip.Addr
	Owner Owner
	Names LeaseNames
}

func (c SetLeaseNames) apply(t *tx) Result {
	if err := c.Names.validate(); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	k, r, _, err := c.checkLease(t, c.Addr, c.Owner)
	if err != nil {
		return Result{Err: err}
	}
	if !r.State.active() || r.ownerKey() != ownerKey(c.Owner) {
		return Result{Err: fmt.Errorf("%s of %s: %w", c.Addr, c.Owner, ErrLeaseNotFound)}
	}
	switch old, _ := t.leaseNames.get(k); c.Names {
	case old:
		return Result{Addr: c.Addr}
	case LeaseNames{}:
		t.leaseNames.delete(k)
	default:
		t.leaseNames.set(k, c.Names)
	}
	t.emit(ServicePut{c.Addr})
	return Result{Addr: c.Addr}
}

func (c SetLeaseNames) checkSizes() error {
	n := c.Names
	return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes(), checkSize("host name", n.Primary, maxHostname),
		checkSize("list of names", n.Secondary, MaxNameList), checkSize("list of aliases", n.Aliases, MaxNameList),
		checkSize("project name", n.Project, maxHostname), checkSize("CNI network name", n.CNINetwork, maxHostname),
		checkSize("list of named ports", n.Ports, MaxNameList), checkSize("host name", n.Hostname, maxHostname))
}

// LeaseNames returns the names of a lease, or the zero value if no names were set.
func (s *State) LeaseNames(l Lease) LeaseNames {
	if !l.Addr.Is4() {
		return LeaseNames{}
	}
	n, _ := s.networks.get(l.Subnet.Network)
	v, _ := s.leaseNames.get(leaseKey{Net: n.ID, Addr: addrToUint(l.Addr)})
	return v
}

func (e *encoder) leaseNames(k leaseKey, n LeaseNames) {
	e.uint(uint64(k.Net))
	e.uint(uint64(k.Addr))
	for _, text := range [...]string{n.Primary, n.Secondary, n.Aliases, n.Project, n.CNINetwork} {
		e.text(text)
	}
}

func (d *decoder) leaseNames() (leaseKey, LeaseNames) {
	k := leaseKey{Net: d.uint32(), Addr: d.uint32()}
	return k, LeaseNames{Primary: d.text(), Secondary: d.text(), Aliases: d.text(), Project: d.text(), CNINetwork: d.text()}
}

// checkLeaseNames verifies that all stored names are valid and belong to an active lease.
func (t *tables) checkLeaseNames() error {
	for k, n := range t.leaseNames.all() {
		r, _ := t.leases.get(k)
		valid := n != (LeaseNames{}) && n.validate() == nil
		level := uint32(leaseNamesLevel)
		if n.hasPorts() {
			level = NamedPortsLevel
		}
		if n.Hostname != "" {
			level = LeaseHostnameLevel
		}
		if !r.State.active() || !valid || t.cluster.Level < level {
			return fmt.Errorf("names of the lease of %s at level %d", uintToAddr(k.Addr), t.cluster.Level)
		}
	}
	return nil
}
