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

// A LAN is the nodes between which a switch passes packets of containers. Its id belongs to no
// node. A node starts in a new LAN, enters another one by a link proof with one of its members
// (lan_join.go), and leaves when the proofs with the other members fail (lan_watch.go).

// lanIDPrefix begins the ids of new LANs. A counter follows, so that a new id is greater than
// all that exist. The lesser id wins: a newcomer joins a LAN, and never renames it.
const lanIDPrefix = "ffffffff"

// neighbour is another node, which may be on this node's link.
type neighbour struct {
	ipam.Node
	lan     string
	link    netip.Addr
	tunnels bool // it has a tunnel key, and publishes its LAN
}

// legacy reports whether the node's program never checks its LAN.
func (o neighbour) legacy() bool { return o.Version.Level() < 3 }

// neighbours returns the other nodes, sorted by LAN and id. first: none joined before self.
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

// lanView is what lanKeeper reads of the replicated state.
type lanView struct {
	lan       string
	published bool       // this node has published its LAN
	link      netip.Addr // this node's address, as the others know it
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

// newLANID returns an id that no LAN has had. It has the form of a node id, as level 2 requires.
func (v lanView) newLANID() string {
	var next uint64
	for _, o := range append([]neighbour{{lan: v.lan}}, v.others...) {
		if rest, ok := strings.CutPrefix(o.lan, lanIDPrefix); ok {
			n, _ := strconv.ParseUint(rest[:8], 16, 32) // the state has validated it
			next = max(next, min(n+1, math.MaxUint32))
		}
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return fmt.Sprintf("%s%08x%x", lanIDPrefix, next, random)
}

// lanKeeper decides on which LAN this node is. One goroutine uses it.
type lanKeeper struct {
	self  ipam.NodeID
	link  netip.Addr
	probe linkProber
	log   *slog.Logger

	members   map[ipam.NodeID]*lanMember // of this node's LAN
	nextWatch time.Time
	joins     map[ipam.NodeID]*joinAttempt // with nodes of other LANs
	nextJoin  time.Time
	searches  int // since the last change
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
		// No proof works before the others know the new address. It is probably a new lease if
		// the LAN's members are still in its prefix.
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

// changing is called before a result of step is published. The next step searches for a LAN at
// once, and repeats the decision if publishing fails.
func (k *lanKeeper) changing() {
	k.nextJoin, k.searches = time.Time{}, 0
	k.proveFailed()
}
