package ipam

import (
	"fmt"
	"net/netip"
)

// InitCluster gives the cluster its identity and its first network, once. The
// same command again does nothing; another one is refused with ErrAlreadyInitialized.
type InitCluster struct {
	ClusterID  string // 32 lower-case hexadecimal digits
	Network    string
	Prefix     netip.Prefix
	SubnetBits int
	AllowFrom  AllowFrom // empty: not set, which allows any source
}

func (c InitCluster) apply(t *tx) Result {
	if !NodeID(c.ClusterID).Valid() {
		return Result{Err: fmt.Errorf("%w: cluster id %q", ErrInvalid, c.ClusterID)}
	}
	if !validNetworkName(c.Network) {
		return Result{Err: asInvalid(malformedNetworkName(c.Network))}
	}
	if err := ValidatePlan(c.Prefix, c.SubnetBits); err != nil {
		return Result{Err: err}
	}
	if err := c.AllowFrom.validate(); err != nil {
		return Result{Err: err}
	}
	if t.cluster.ID != "" {
		n, ok := t.networks.get(c.Network)
		if t.cluster.ID == c.ClusterID && ok && n.Prefix == c.Prefix && n.SubnetBits == c.SubnetBits && t.sameAllowFrom(c.Network, c.AllowFrom) {
			return Result{}
		}
		return Result{Err: fmt.Errorf("cluster %s: %w", t.cluster.ID, ErrAlreadyInitialized)}
	}
	t.putCluster(clusterRecord{ID: c.ClusterID, Generation: 1})
	t.putAllowFrom(c.Network, c.AllowFrom)
	t.putNetwork(Network{Name: c.Network, ID: 1, Prefix: c.Prefix, SubnetBits: c.SubnetBits})
	return Result{}
}
