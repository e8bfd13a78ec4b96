package netsetup

import (
	"cmp"
	"maps"
	"net/netip"
	"sync"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// staleAddr describes the last use of a stale address; see stale_linux.go. It is not changed once it is in the table.
type staleAddr struct {
	owner ipam.Owner
	ports []publish.Port // that led to the address
	// translated is true for a lease on a managed Docker bridge. dockerAddr is the lease's Docker address, if known.
	translated bool
	dockerAddr netip.Addr

	hostEntries sync.Once // A second deletion could hit the entries of the address's next user.
}

// markStale marks an address as stale. The mark has no effect while the address has an endpoint.
func (t *table) markStale(a netip.Addr, s *staleAddr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markStaleLocked(a, s)
}

func (t *table) markStaleLocked(a netip.Addr, s *staleAddr) {
	if earlier := t.stale[a]; earlier != nil {
		s.ports = append(s.ports, earlier.ports...)
		s.dockerAddr = cmp.Or(s.dockerAddr, earlier.dockerAddr)
	}
	t.stale[a] = s
}

// unmarkStale removes the given marks, but not newer ones for the same addresses.
func (t *table) unmarkStale(marks map[netip.Addr]*staleAddr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.stale, func(a netip.Addr, s *staleAddr) bool { return marks[a] == s })
}

func (t *table) isStale(a netip.Addr) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stale[a] != nil && t.byAddr[a] == nil
}

// staleWhere returns the stale addresses for which match is true.
func (t *table) staleWhere(match func(netip.Addr, *staleAddr) bool) map[netip.Addr]*staleAddr {
	t.mu.Lock()
	marks := maps.Clone(t.stale)
	t.mu.Unlock()
	maps.DeleteFunc(marks, func(a netip.Addr, s *staleAddr) bool { return !match(a, s) || !t.isStale(a) })
	return marks
}
