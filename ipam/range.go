package ipam

import "net/netip"

// Ranges returns the prefixes that hold all container addresses: the cluster's range, then the
// networks outside it, by name. It is empty before the cluster is initialized.
func (s *State) Ranges() []netip.Prefix {
	first := s.Default().Prefix
	if !first.IsValid() {
		return nil
	}
	out := []netip.Prefix{first}
	for _, n := range s.networks.all() {
		if !first.Overlaps(n.Prefix) {
			out = append(out, n.Prefix)
		}
	}
	return out
}
