package candidates

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
)

// resolveTimeout bounds a lookup of the node's own name.
const resolveTimeout = 2 * time.Second

// Status is how the other nodes reach this one, as last found.
type Status struct {
	// Own is where the node listened then. If it listens elsewhere now, it has moved: At is void,
	// and Hidden holds until a probe says otherwise.
	Own netip.AddrPort `json:"own"`
	// At is the address that the node publishes instead of Own; zero: none.
	At netip.AddrPort `json:"at,omitzero"`
	// Name is the configured name that At was resolved from; "": At was found otherwise.
	Name string `json:"name,omitempty"`
	// Hidden: the node is behind a NAT or a firewall, and cannot be dialled.
	Hidden bool `json:"hidden,omitempty"`
}

// LoadStatus reads the file at path. A missing or damaged one gives the zero Status.
func LoadStatus(path string) (s Status) {
	if atomicfile.ReadJSON(path, &s) != nil {
		return Status{}
	}
	return s
}

// Save writes the file at path.
func (s Status) Save(path string) error { return atomicfile.WriteJSON(path, s) }

// Published returns the IP address and port that a node publishes. own is where it listens, and
// advertise its configured candidate, or "".
func (s Status) Published(own netip.AddrPort, advertise string) netip.AddrPort {
	if at, err := netip.ParseAddrPort(advertise); err == nil {
		return at
	}
	if s.At.IsValid() && s.Name == advertise && s.Own == own {
		return s.At
	}
	return own
}

// Resolved returns s with the present address of name, or unchanged if there is none. It prefers
// the address that the node listens on, then the one that it has published.
func (s Status) Resolved(ctx context.Context, own netip.AddrPort, name string, resolve func(context.Context, string) ([]netip.AddrPort, error)) Status {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, _ := resolve(ctx, name) // peers resolve the name themselves
	// /etc/hosts may map a machine's own name to loopback.
	found = slices.DeleteFunc(found, func(at netip.AddrPort) bool { return !at.Addr().IsGlobalUnicast() })
	if len(found) == 0 {
		return s
	}
	i := slices.IndexFunc(found, func(at netip.AddrPort) bool { return at.Addr() == own.Addr() })
	if i < 0 {
		i = max(0, slices.Index(found, s.At))
	}
	s.Own, s.At, s.Name = own, found[i], name
	return s
}
