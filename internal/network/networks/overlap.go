package networks

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
)

// errOverlap is the failure of a network whose addresses the host used before the node learned of it.
var errOverlap = errors.New("it overlaps a network of the host")

// bootGrace is how long after the agent's start a missing range of the host is still expected: Docker
// starts later, and then restores its bridges.
const bootGrace = 2 * time.Minute

// HostRange is a block of addresses that this host uses for something else.
type HostRange struct {
	Prefix netip.Prefix `json:"prefix"`
	Device string       `json:"device"`
}

// overlapTracker finds the named networks that this node has to leave to its host. It belongs to the
// goroutine that follows the plan.
type overlapTracker struct {
	cfg     Config
	started time.Time
	seen    map[netip.Prefix]bool // ranges that the host has had since started
}

// mark returns the plan with Network.Overlap set. Only a network that is new to the node becomes
// unavailable: a range that the host takes later must not cut running containers off.
func (t *overlapTracker) mark(p, before Plan) Plan {
	ranges := sync.OnceValue(func() []HostRange { return t.hostRanges(p) })
	p.Networks = slices.Clone(p.Networks)
	for i := range p.Networks {
		switch n, was := &p.Networks[i], before.network(p.Networks[i].Name); {
		case n.First():
		case was.Name == "" || was.ID != n.ID:
			n.Overlap = t.overSubnet(n.Name, withoutOwnBridge(ranges(), *n))
		case was.Overlap == HostRange{}:
		default:
			n.Overlap = t.remaining(was, withoutOwnBridge(ranges(), *n))
		}
	}
	return p
}

// hostRanges leaves out routes that cover the cluster's whole range: those of the nodes are more specific.
func (t *overlapTracker) hostRanges(p Plan) []HostRange {
	if t.cfg.HostRanges == nil {
		return nil
	}
	ranges, err := t.cfg.HostRanges()
	if err != nil {
		t.cfg.Logger.Warn("cannot list the ranges that this host uses", "err", err)
	}
	for _, r := range ranges {
		t.seen[r.Prefix] = true
	}
	cluster := p.network(ipam.DefaultNetwork).Prefix
	return slices.DeleteFunc(ranges, func(r HostRange) bool { return r.Prefix.Overlaps(cluster) && r.Prefix.Bits() <= cluster.Bits() })
}

// withoutOwnBridge leaves out the route of a bridge of Docker that was this node's part of the network before, as after a restore.
func withoutOwnBridge(ranges []HostRange, n Network) []HostRange {
	return slices.DeleteFunc(slices.Clone(ranges), func(r HostRange) bool {
		return dockerstate.IsBridgeName(r.Device) && slices.Contains(n.Prefixes(), r.Prefix)
	})
}

// overSubnet returns a range that overlaps a node's subnet in the network; zero if none does.
func (t *overlapTracker) overSubnet(network string, ranges []HostRange) (found HostRange) {
	t.cfg.Cluster.View(func(s *ipam.State) {
		n, _ := s.Network(network)
		for _, r := range ranges {
			if !slices.ContainsFunc(n.Prefixes(), r.Prefix.Overlaps) {
				continue
			}
			for sub := range s.Subnets() {
				if sub.Network == network && sub.State != ipam.SubnetFree && sub.Prefix.Overlaps(r.Prefix) {
					found = r
					return
				}
			}
		}
	})
	return found
}

// remaining returns what still overlaps an unavailable network; zero if nothing does.
func (t *overlapTracker) remaining(n Network, ranges []HostRange) HostRange {
	for _, r := range ranges {
		if slices.ContainsFunc(n.Prefixes(), r.Prefix.Overlaps) {
			return r
		}
	}
	if !t.seen[n.Overlap.Prefix] && time.Since(t.started) < bootGrace {
		return n.Overlap
	}
	return HostRange{}
}

// overlaps returns, by name, why networks are unavailable on this node.
func (p Plan) overlaps() map[string]error {
	out := map[string]error{}
	for _, n := range p.Networks {
		if r := n.Overlap; r.Prefix.IsValid() {
			out[n.Name] = fmt.Errorf("%w, %s on %s", errOverlap, r.Prefix, r.Device)
		}
	}
	return out
}

// Unavailable returns the prefixes of the networks that this node leaves to its host. It does not block.
func (m *Manager) Unavailable() (prefixes []netip.Prefix) {
	for _, n := range m.plan.Load().Networks {
		if n.Overlap.Prefix.IsValid() {
			prefixes = append(prefixes, n.Prefixes()...)
		}
	}
	return prefixes
}

// checkOverlaps names the networks that are unavailable on this node.
func (m *Manager) checkOverlaps() []api.Check {
	var reasons []string
	for _, n := range m.plan.Load().Networks {
		if r := n.Overlap; r.Prefix.IsValid() {
			reasons = append(reasons, fmt.Sprintf("network %s is unavailable on this node: it overlaps %s on %s", n.Name, r.Prefix, r.Device))
		}
	}
	if more := len(reasons) - maxListed; more > 0 {
		reasons = append(reasons[:maxListed], fmt.Sprintf("%d more networks are unavailable", more))
	}
	if len(reasons) == 0 {
		return nil
	}
	return []api.Check{{Name: cause.NetworkOverlap, State: api.Warn, Reason: strings.Join(reasons, "; ")}}
}
