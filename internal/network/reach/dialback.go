package reach

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// The dial-back at a join shows only that the leader reaches a node. If the node's address is private, other LANs may not
// reach it. So such a node asks a member of each other LAN to dial it, and publishes the LANs from which that fails as
// ipam.Facts.UnreachedFrom.

const (
	// dialBackPause is the minimum time between two dial-backs.
	dialBackPause = time.Second
	// missesToList is how many dial-backs in a row must fail before a LAN is listed.
	missesToList = 3
	// The interval between dial-backs from a listed LAN doubles from retestMin to retestMax. Each costs about 8 KB.
	retestMin, retestMax = time.Minute, 15 * time.Minute
	// retestReached is the interval after a dial-back has succeeded.
	retestReached = 6 * time.Hour
)

// otherLAN is a LAN from which this node may or may not be dialled.
type otherLAN struct {
	id      string
	members []ipam.Node // those with a tunnel
	// outside is true if a member is behind a NAT or has a public address, so that the LAN is probably at another site.
	outside bool
	// connected is true if a WireGuard session exists that might end if this LAN were listed.
	connected bool
}

// lansToTest returns up to ipam.MaxLANs LANs whose members have to dial self: first those that are listed, and then those
// at other sites. alive holds the names of the nodes that have a WireGuard session with self.
func lansToTest(s *ipam.State, self ipam.NodeID, alive map[string]bool) []otherLAN {
	own, _ := s.Facts(self)
	byID := map[string]otherLAN{}
	for m := range s.Nodes() {
		f, _ := s.Facts(m.ID)
		if f.Key == [32]byte{} || f.LAN == own.LAN {
			continue
		}
		// A public node's session proves nothing, because this node may have started it through a NAT.
		isPublic := !f.Hidden && hasPublicAddress(m)
		lan := byID[f.LAN]
		lan.id, lan.members = f.LAN, append(lan.members, m)
		lan.outside = lan.outside || f.Hidden || isPublic
		lan.connected = lan.connected || alive[m.Name] && !isPublic
		byID[f.LAN] = lan
	}
	rank := func(lan otherLAN) int {
		switch {
		case own.UnreachedFrom.Contains(lan.id):
			return 0
		case lan.outside:
			return 1
		}
		return 2
	}
	lans := slices.SortedFunc(maps.Values(byID), func(a, b otherLAN) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.id, b.id)) })
	return lans[:min(len(lans), ipam.MaxLANs)]
}

// needsDialBacks reports whether Facts.UnreachedFrom can affect the paths of self, and may be published.
func needsDialBacks(s *ipam.State, self ipam.NodeID) bool {
	m, _ := s.Node(self)
	own, published := s.Facts(self)
	if !published || own.Hidden || hasPublicAddress(m) {
		return false
	}
	return s.MembersHaveLevel(ipam.UnreachedLevel)
}

func hasPublicAddress(m ipam.Node) bool {
	at, _ := netip.ParseAddrPort(m.Address)
	return candidates.Public(at.Addr())
}

// dialBackRecord holds the results of the dial-backs from one LAN.
type dialBackRecord struct {
	asked      int // all requests, which go to the LAN's members in turn
	unanswered int // requests in a row that were not answered
	misses     int // failed dial-backs in a row
	reached    bool
	next       time.Time
}

// dialBacks decides from which LANs this node cannot be dialled. It is not safe for concurrent use.
type dialBacks struct {
	// ask has m dial this node. An error means that the result is unknown.
	ask     func(ctx context.Context, m ipam.Node) (reached bool, err error)
	records map[string]dialBackRecord // by LAN ID
}

// step runs at most one dial-back that is due. It takes the LANs that are listed so far, and returns those to list now.
//
// A LAN is added only after failed dial-backs, and never while it is connected. It stays until a dial-back succeeds.
func (d *dialBacks) step(ctx context.Context, lans []otherLAN, listed ipam.LANs) (_ ipam.LANs, hasAsked bool) {
	records := map[string]dialBackRecord{}
	var unreached []string
	for _, lan := range lans {
		r, isListed := d.records[lan.id], listed.Contains(lan.id)
		switch {
		case lan.connected && !isListed:
			r = dialBackRecord{}
		case !hasAsked && !time.Now().Before(r.next):
			r, hasAsked = d.test(ctx, lan, r), true
		}
		if isListed && !r.reached || r.misses >= missesToList {
			unreached = append(unreached, lan.id)
		}
		records[lan.id] = r
	}
	d.records = records
	return ipam.LANsOf(unreached...), hasAsked
}

// test asks the next member of lan to dial this node, and returns r with the result.
func (d *dialBacks) test(ctx context.Context, lan otherLAN, r dialBackRecord) dialBackRecord {
	reached, err := d.ask(ctx, lan.members[r.asked%len(lan.members)])
	r.asked++
	var wait time.Duration
	switch {
	case err != nil:
		wait = backoff.Delay(r.unanswered, dialBackPause, retestMin)
		r.unanswered++
	case reached:
		r.reached, r.misses, r.unanswered, wait = true, 0, 0, retestReached
	default:
		r.reached, r.misses, r.unanswered = false, r.misses+1, 0
		if r.misses >= missesToList {
			wait = backoff.Delay(r.misses-missesToList, retestMin, retestMax)
		}
	}
	r.next = time.Now().Add(wait)
	return r
}

// keepDialBacks keeps w.unreached current until ctx ends. It has a goroutine of its own, because a dial-back that fails
// takes seconds, and must not delay the link proofs.
func (w *Ways) keepDialBacks(ctx context.Context) error {
	if !replica.AwaitCatchUp(ctx, w.cluster) {
		return nil
	}
	d := dialBacks{ask: w.cluster.AskDialBack}
	for pause := dialBackPause; chans.Wait(ctx, chans.NextTick(pause)); {
		var own ipam.Facts
		var lans []otherLAN
		w.cluster.View(func(s *ipam.State) {
			own, _ = s.Facts(w.cfg.Self)
			if needsDialBacks(s, w.cfg.Self) {
				lans = lansToTest(s, w.cfg.Self, w.aliveNodes(s, time.Now()))
			}
		})
		unreached, hasAsked := d.step(ctx, lans, own.UnreachedFrom)
		pause = watchInterval
		if hasAsked {
			pause = dialBackPause
		}
		before := cmp.Or(w.unreached.Swap(&unreached), &own.UnreachedFrom)
		if unreached != *before {
			w.log.Info("the LANs that cannot dial this node have changed", "lans", len(unreached.IDs()))
			w.Republish()
		}
	}
	return nil
}

// unreachedFrom returns the value to publish as Facts.UnreachedFrom.
func (w *Ways) unreachedFrom(s *ipam.State) ipam.LANs {
	found := w.unreached.Load()
	switch {
	case found == nil:
		own, _ := s.Facts(w.cfg.Self)
		return own.UnreachedFrom
	case !needsDialBacks(s, w.cfg.Self): // An older member may have joined. The leader would then refuse the other facts too.
		return ""
	}
	return *found
}
