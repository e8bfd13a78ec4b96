package ipam

import "net/netip"

// Ranges returns the prefixes that cover all container addresses. The cluster's range comes first, followed by the
// network prefixes outside that range. The result is empty before the cluster is initialized.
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
