package reach

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// A LAN is a set of nodes that can exchange container packets directly through a switch. Its ID is independent of any node.
// Each node starts in a LAN of its own. It joins another LAN after a link proof (a test of the direct link) with one member
// succeeds; see lan_join.go. It leaves when its link proofs with the other members fail; see lan_watch.go.

// lanIDPrefix is the prefix of new LAN IDs. It is followed by a counter, so that a new ID sorts after all existing IDs.
// Nodes move to the LAN with the lower ID, so a new node never renames an existing LAN.
const lanIDPrefix = "ffffffff"

// neighbour is another node, which may be on this node's link.
type neighbour struct {
	ipam.Node
	lan     string
	link    netip.Addr
	tunnels bool // The node has a tunnel key, and publishes its LAN.
}

// neighbours returns the other nodes, sorted by LAN and ID. first is true if self is the oldest node in the cluster.
func neighbours(s *ipam.State, self ipam.NodeID) (out []neighbour, first bool) {
	own, _ := s.Node(self)
	first = true
	for m := range s.Nodes() {
		if m.Removed || m.ID == self || m.Role == ipam.RoleRouter {
			continue
		}
		first = first && m.Joined > own.Joined
		f, _ := s.Facts(m.ID)
		if at := s.LinkOf(m); at.Is4() {
			out = append(out, neighbour{m, f.LAN, at, f.Key != [32]byte{}})
		}
	}
	slices.SortFunc(out, func(a, b neighbour) int { return cmp.Or(cmp.Compare(a.lan, b.lan), cmp.Compare(a.ID, b.ID)) })
	return out, first
}

// lanView is the part of the replicated state that lanKeeper needs.
type lanView struct {
	lan       string
	published bool       // this node has published its LAN
	link      netip.Addr // this node's link address in the replicated state
	first     bool
	encrypt   bool
	others    []neighbour
}

func lanViewOf(s *ipam.State, self ipam.NodeID) lanView {
	m, _ := s.Node(self)
	f, published := s.Facts(self)
	v := lanView{lan: f.LAN, published: published, link: s.LinkOf(m), encrypt: routes.PolicyOf(s).Encrypt}
	if published {
		v.link = f.Link
	}
	v.others, v.first = neighbours(s, self)
	return v
}

// newLANID returns a unique LAN ID. It has the format of a node ID, because the replicated state accepts no other.
func (v lanView) newLANID() string {
	var next uint64
	for _, o := range append([]neighbour{{lan: v.lan}}, v.others...) {
		if rest, ok := strings.CutPrefix(o.lan, lanIDPrefix); ok {
			n, _ := strconv.ParseUint(rest[:8], 16, 32) // The replicated state accepts only valid IDs.
			next = max(next, min(n+1, math.MaxUint32))
		}
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return fmt.Sprintf("%s%08x%x", lanIDPrefix, next, random)
}

// lanKeeper determines which LAN this node belongs to. It is not safe for concurrent use.
type lanKeeper struct {
	self  ipam.NodeID
	link  netip.Addr
	probe linkProber
	log   *slog.Logger

	members   map[ipam.NodeID]*lanMember // the other members of this node's LAN
	nextWatch time.Time
	joins     map[ipam.NodeID]*joinAttempt // the link proofs attempted with nodes in other LANs
	nextJoin  time.Time
	searches  int // the number of searches for a LAN since the last change
}

func newLANKeeper(self ipam.NodeID, link netip.Addr, probe linkProber, log *slog.Logger) *lanKeeper {
	return &lanKeeper{self: self, link: link, probe: probe, log: log, members: map[ipam.NodeID]*lanMember{}, joins: map[ipam.NodeID]*joinAttempt{}}
}

// step runs the probes that are due, and returns the LAN to publish.
func (k *lanKeeper) step(ctx context.Context, v lanView) string {
	switch {
	case !v.published && v.first:
		return ""
	case !v.published && v.link != k.link:
		return v.newLANID()
	case !v.published:
		return k.join(ctx, v, v.newLANID())
	case v.link != k.link:
		// This node's own address has changed. It cannot test the direct link yet, because its peers still have the old
		// address. So it has to guess: if a LAN member is still reachable without a router, assume a new DHCP lease and
		// stay in the LAN.
		stays := func(o neighbour) bool { return o.lan == v.lan && k.probe.onLink(o.link) }
		if len(v.others) == 0 || slices.ContainsFunc(v.others, stays) {
			return v.lan
		}
		return v.newLANID()
	case k.watch(ctx, v):
		k.leave()
		return v.newLANID()
	}
	return k.join(ctx, v, v.lan)
}

// next returns when step has to run again.
func (k *lanKeeper) next() time.Time {
	next := chans.OnTick(time.Now(), watchInterval)
	times := []time.Time{k.nextJoin}
	for _, m := range k.members {
		times = append(times, m.next, k.nextWatch)
	}
	return slices.MinFunc(append(times, next), time.Time.Compare)
}

// resetTimers makes the next lanKeeper.step search for a LAN and retest the failed members immediately. Call it before
// publishing a new LAN ID. If publishing fails, the decision to join or leave a LAN is then made again without delay.
func (k *lanKeeper) resetTimers() {
	k.nextJoin, k.searches = time.Time{}, 0
	k.proveFailed()
}
