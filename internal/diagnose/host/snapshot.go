package host

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Snapshot is what the kernel has in a network namespace. What could not be read is nil.
type Snapshot struct {
	Links      []nlx.Link
	Addrs      []nlx.Addr
	Tables     []nlx.TableRoute // of all tables but local
	Rules      []nlx.PolicyRule
	Neighbours []netlink.Neigh
	Entries    []netlink.Neigh // the FDB of all bridges
}

// Read takes an IPv4 snapshot of the namespace that the socket is in. The error is about all
// that could not be read.
func Read(c *nlx.Conn) (Snapshot, error) { return ReadFamily(c, unix.AF_INET) }

// ReadFamily is Read for unix.AF_INET or unix.AF_INET6.
func ReadFamily(c *nlx.Conn, family int) (s Snapshot, err error) {
	var errs [6]error
	s.Links, errs[0] = c.LinkList()
	s.Addrs, errs[1] = c.FamilyAddrs(family)
	s.Tables, errs[2] = c.FamilyAllRoutes(family)
	s.Rules, errs[3] = c.FamilyPolicyRules(family)
	s.Neighbours, errs[4] = c.Neighbours(family)
	s.Entries, errs[5] = c.Neighbours(unix.AF_BRIDGE)
	return s, errors.Join(errs[:]...)
}

// Link returns the interface of a name.
func (s Snapshot) Link(name string) (nlx.Link, bool) {
	i := slices.IndexFunc(s.Links, func(l nlx.Link) bool { return l.Name == name })
	if i < 0 {
		return nlx.Link{}, false
	}
	return s.Links[i], true
}

// LinkName names an interface for people; 0 is none.
func (s Snapshot) LinkName(index int) string {
	for _, l := range s.Links {
		if l.Index == index {
			return l.Name
		}
	}
	if index == 0 {
		return ""
	}
	return fmt.Sprintf("interface %d", index)
}

// Defaults returns the default routes of the main table, those with the lowest metric
// first.
func (s Snapshot) Defaults() (out []nlx.TableRoute) {
	for _, r := range s.Tables {
		if r.Table == unix.RT_TABLE_MAIN && r.Dst.Bits() == 0 && r.Type == unix.RTN_UNICAST {
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b nlx.TableRoute) int { return cmp.Compare(a.Metric, b.Metric) })
	return out
}

// DefaultLink returns the interface of the preferred default route, whose MTU new containers get. On
// others, such as a VPN, both ends have the smaller MTU, and the hosts tell the containers.
func (s Snapshot) DefaultLink() (nlx.Link, bool) {
	if routes := s.Defaults(); len(routes) > 0 {
		return s.Link(s.LinkName(routes[0].Index))
	}
	return nlx.Link{}, false
}
