package netsetup

import "context"

// Realm is the former name of NetworkSpec.
//
// Deprecated: use NetworkSpec.
type Realm = NetworkSpec

// SetRealms is the former name of SetNetworks.
//
// Deprecated: use SetNetworks.
func (n *Network) SetRealms(ctx context.Context, all []Realm, grants []Grant) error {
	return n.SetNetworks(ctx, all, grants)
}
