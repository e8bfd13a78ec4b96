package reach

import (
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// lanSettleTime is how long nodes get to rediscover which peers share their LAN after a backup is restored.
const lanSettleTime = 20 * time.Second

// keepDirect preserves existing direct paths for a while after a restore. The backup's LAN data may be outdated or missing,
// which is no reason to stop using a working link.
func (a *applied) keepDirect(w *routes.Wants, s *ipam.State, self ipam.NodeID, now time.Time) {
	unpublished := func(id ipam.NodeID) bool {
		_, published := s.Facts(id)
		return !published
	}
	if a.Version.Generation != 0 && a.Version.Generation < versionOf(s).Generation {
		a.settleEnd = now.Add(lanSettleTime)
	}
	if w.Encrypt || !w.Reclaim && !now.Before(a.settleEnd) {
		return
	}
	for i := range w.Peers {
		peer := &w.Peers[i]
		if a.Peers[peer.Node].Path != routes.Direct || peer.Client {
			continue
		}
		m, _ := s.NodeByName(peer.Node)
		linksKnown := !unpublished(self) && !unpublished(m.ID)
		if peer.Distrusted && linksKnown {
			continue
		}
		if w.Reclaim && !linksKnown {
			a.settleEnd = now.Add(lanSettleTime)
		}
		if now.Before(a.settleEnd) && peer.Path != routes.Direct && peer.Path != routes.Router {
			peer.Path, peer.Why, peer.SameLAN, peer.Distrusted = routes.Direct, "as before the restore", true, false
		}
	}
}
