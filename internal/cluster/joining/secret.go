package joining

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/pki"
)

// JoinBySecret is Join on a machine without a cluster, with a token that the shared secret has obtained.
//
// If reached is valid, a control node has just dialled this machine at that address. The join then asks for no dial-back, whose
// failure would turn a listed machine into a worker node.
func (j *Joiner) JoinBySecret(ctx context.Context, s api.JoinSpec, reached netip.AddrPort) (api.Joined, error) {
	if j.self.HasCluster() {
		return api.Joined{}, j.refuseSecondCluster()
	}
	token, err := pki.ParseToken(s.Token.Reveal())
	if err != nil {
		return api.Joined{}, err
	}
	tls, err := j.self.OpenTLS()
	if err != nil {
		return api.Joined{}, err
	}
	// An interrupted founding or join may have left the certificate of a cluster that no longer exists.
	if own, ok := tls.Identity(); ok && own.Cluster != token.Cluster && !j.self.Broken() {
		if err := tls.Clear(); err != nil {
			return api.Joined{}, err
		}
	}
	return j.joinNew(ctx, token, s, reached)
}

// Membership answers `cluster join` without an address on a node that has a cluster. It changes nothing.
func (j *Joiner) Membership(s api.JoinSpec) (api.Joined, error) {
	tls, err := j.self.OpenTLS()
	if err != nil {
		return api.Joined{}, err
	}
	own, ok := tls.Identity()
	replacesOther := s.Replace != "" && s.Replace != j.id.Name
	if !ok || j.isRemoved() || replacesOther {
		return api.Joined{}, j.refuseSecondCluster()
	}
	return api.Joined{Cluster: own.Cluster, Node: j.id.Name, Role: own.Role.String(), Warnings: []string{}}, nil
}
