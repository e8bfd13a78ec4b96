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
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// errOverlap means that a network's addresses were already in use on this host when the node learned of the network.
var errOverlap = errors.New("it overlaps a network of the host")

// bootGrace is how long the agent waits after startup before it believes that an address conflict with the host has
// gone. At boot, Docker starts after the agent, so a conflicting Docker bridge is missing at first and then comes back.
const bootGrace = 2 * time.Minute

// HostRange is a block of addresses that this host uses outside Stellar.
type HostRange struct {
	Prefix netip.Prefix `json:"prefix"`
	Device string       `json:"device"`
}

// overlapTracker detects named networks whose addresses the host already uses. Only the reconciliation goroutine may use it.
type overlapTracker struct {
	cfg     Config
	started time.Time
	seen    map[netip.Prefix]bool // the host ranges observed since the agent started
}

// mark returns a copy of p in which Network.Overlap is set for each network that conflicts with the host's addresses. A
// marked network becomes unavailable on this node.
//
// A network can gain the mark only when this node first sees it. Marking it later, for example because someone added a
// host route, would disconnect its running containers.
func (t *overlapTracker) mark(p, before Plan) Plan {
	ranges := sync.OnceValue(func() []HostRange { return t.hostRanges(p) })
	p.Networks = slices.Clone(p.Networks)
	for i := range p.Networks {
		switch n, was := &p.Networks[i], before.network(p.Networks[i].Name); {
		case n.First():
		case was.Name == "" || was.ID != n.ID:
			n.Overlap = t.findOverlap(n.Name, withoutOwnBridge(ranges(), *n))
		case was.Overlap == HostRange{}:
		default:
			n.Overlap = t.remaining(was, withoutOwnBridge(ranges(), *n))
		}
	}
	return p
}

// hostRanges returns the address ranges that the host uses. It ignores routes that cover the cluster's whole range, because
// Stellar's more specific routes take precedence.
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

// withoutOwnBridge filters out the route of the Docker bridge that the agent itself created for n. Such a bridge can already
// exist after a restore.
func withoutOwnBridge(ranges []HostRange, n Network) []HostRange {
	return slices.DeleteFunc(slices.Clone(ranges), func(r HostRange) bool {
		return dockerstate.IsBridgeName(r.Device) && slices.Contains(n.Prefixes(), r.Prefix)
	})
}

// findOverlap compares the host's ranges with the network's allocated subnets, including other nodes' subnets. It
// returns the first range that overlaps a subnet. If there is none, it returns the zero value.
func (t *overlapTracker) findOverlap(network string, ranges []HostRange) (found HostRange) {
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

// remaining rechecks the network n, which overlapped a host range in the previous round. It returns the range that
// overlaps n now, or the zero value if the conflict has gone. Shortly after startup, it assumes that the old conflict
// persists; see bootGrace.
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

// overlaps returns an error for each network that overlaps a host range, keyed by network name.
func (p Plan) overlaps() map[string]error {
	out := map[string]error{}
	for _, n := range p.Networks {
		if r := n.Overlap; r.Prefix.IsValid() {
			out[n.Name] = fmt.Errorf("%w, %s on %s", errOverlap, r.Prefix, r.Device)
		}
	}
	return out
}

// Unavailable returns the prefixes of the networks that this node cannot use, because they overlap a host range. It does not block.
func (m *Manager) Unavailable() (prefixes []netip.Prefix) {
	for _, n := range m.plan.Load().Networks {
		if n.Overlap.Prefix.IsValid() {
			prefixes = append(prefixes, n.Prefixes()...)
		}
	}
	return prefixes
}

// checkOverlaps returns a status warning if any networks are unavailable on this node because they overlap the host's
// own address ranges.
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
	overlap := api.Check{Name: cause.NetworkOverlap, State: api.Warn, Reason: strings.Join(reasons, "; ")}
	return []api.Check{overlap.WithFix("remove that interface, and the agent adds the network by itself; for Docker's br-ID: docker network rm ID")}
}
