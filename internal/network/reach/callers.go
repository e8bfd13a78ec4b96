package reach

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/linux/handshake"
	"stellar.io/stellar/ipam"
)

// captureTime is how long Callers waits. A node behind a NAT repeats an unanswered handshake every three seconds.
const captureTime = 4 * time.Second

// Callers returns the addresses from which the named nodes send WireGuard handshakes now, also if this host's firewall
// drops them. It blocks for up to captureTime, and leaves out the nodes that it has not heard.
func (w *Ways) Callers(ctx context.Context, nodes []string) (map[string]netip.Addr, error) {
	names := map[handshake.Key]string{}
	w.cluster.View(func(s *ipam.State) {
		for _, name := range nodes {
			m, _ := s.NodeByName(name)
			if f, _ := s.Facts(m.ID); f.Key != (handshake.Key{}) {
				names[f.Key] = name
			}
		}
	})
	ctx, cancel := context.WithTimeout(ctx, captureTime)
	defer cancel()
	sources, err := handshake.Sources(ctx, w.cfg.Tunnel.Port, w.cfg.Tunnel.Private, slices.Collect(maps.Keys(names)))
	callers := map[string]netip.Addr{}
	for key, addr := range sources {
		callers[names[key]] = addr
	}
	return callers, err
}
