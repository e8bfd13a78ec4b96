package ipam

import "net/netip"

// Ranges returns the prefixes that hold all container addresses: the cluster's range, then the
// prefixes outside it, by network. It is empty before the cluster is initialized.
func (s *State) Ranges() []netip.Prefix {
	first := s.Default().Prefix
	if !first.IsValid() {
		return nil
	}
	out := []netip.Prefix{first}
	for _, n := range s.networks.all() {
		for p := range n.prefixes() {
			if !first.Overlaps(p) {
				out = append(out, p)
			}
		}
	}
	return out
}
