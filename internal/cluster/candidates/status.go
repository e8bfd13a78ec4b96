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

// Status records how other nodes can reach this node, according to the last probe.
type Status struct {
	// Own is the node's own listen address, recorded so that a later address change can be detected. After such a
	// change, Status.At is ignored, but Status.Hidden applies until the next probe.
	Own netip.AddrPort `json:"own"`
	// At, if valid, is the address that the node publishes instead of Own.
	At netip.AddrPort `json:"at,omitzero"`
	// Name is the configured DNS name that resolved to At. It is empty if At did not come from DNS.
	Name string `json:"name,omitempty"`
	// Hidden is true if the node cannot be dialled because it is behind a NAT or a firewall.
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

// Published returns the IP address and port that a node publishes, given its listen address and its configured
// advertise address, which may be empty.
func (s Status) Published(own netip.AddrPort, advertise string) netip.AddrPort {
	if at, err := netip.ParseAddrPort(advertise); err == nil {
		return at
	}
	if s.At.IsValid() && s.Name == advertise && s.Own == own {
		return s.At
	}
	return own
}

// Resolved looks up name and returns s updated with the result, or s unchanged if the lookup fails. Among several
// addresses it prefers the listen address, and then the address that is already published.
func (s Status) Resolved(ctx context.Context, own netip.AddrPort, name string, resolve func(context.Context, string) ([]netip.AddrPort, error)) Status {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, _ := resolve(ctx, name) // A failure is harmless, because peers resolve the name themselves.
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
