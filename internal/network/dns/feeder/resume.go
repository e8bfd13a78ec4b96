package feeder

import (
	"context"
	"errors"
	"net/url"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

func (f *Feeder) readZone(ctx context.Context, node ipam.NodeID) (*savedZone, error) {
	u, err := f.client.Zone(ctx, node)
	if err != nil {
		return nil, err
	}
	return newSavedZone(u), nil
}

// load reads the DNS server's zone, which may have hosts that the replicated state lacks. The zone is read once at startup
// and once after each restore, before any update is sent.
func (f *Feeder) load(ctx context.Context) error {
	f.zoneMu.Lock()
	loaded := f.loaded
	f.zoneMu.Unlock()
	if loaded {
		return nil
	}
	for {
		z, err := f.readZone(ctx, f.cfg.Node)
		if err == nil && f.needsAllHosts(z) {
			z, err = f.readZone(ctx, "")
		}
		if _, gone := errors.AsType[*url.Error](err); gone {
			return err
		}
		f.cfg.Read(func(v replica.View) {
			if err != nil && v.CaughtUp { // A server of an earlier release may be unable to return its zone.
				z, err = newSavedZone(zone.Update{}), nil
			}
		})
		if err == nil {
			f.resume(z)
			return nil
		}
		if !chans.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// needsAllHosts reports whether the feeder must load the saved DNS entries of all nodes, instead of only this node's.
// That is necessary if the replicated state may lack entries, because it is older than z or has just been restored.
func (f *Feeder) needsAllHosts(z *savedZone) (yes bool) {
	f.cfg.Read(func(v replica.View) { yes = z.newerThan(v) || restoredSince(v.State, z.Origin.Position) })
	return yes
}

// newerThan reports whether the saved zone may be newer than the replicated state in v. A zone from an earlier release has
// no log position, so it counts as newer until the state has caught up.
func (z *savedZone) newerThan(v replica.View) bool {
	at := z.Origin.Position
	cannotCompare := at.Cluster == "" && !v.CaughtUp
	return len(z.Machines) > 0 && (!v.Overrules(at) || cannotCompare)
}

// restoredSince reports whether the cluster's state was restored after log position p, and nodes are still reclaiming
// their addresses. Such a state may be missing leases.
func restoredSince(s *ipam.State, p replica.Position) bool {
	c, _ := s.Cluster()
	return c.Reclaim && c.ID == p.Cluster && replica.PositionOf(s).CompareIncarnation(p) > 0
}

// resume initializes the feeder and the announcer from a saved zone.
func (f *Feeder) resume(z *savedZone) {
	if f.cfg.Own != nil {
		f.cfg.Own.resume(z.hosts)
	}
	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	f.cfg.Read(func(v replica.View) {
		f.saved = nil
		if z.newerThan(v) {
			f.saved = z
		}
		b := base{v.State, f.saved}
		f.loaded, f.position = true, b.position()
		f.overlay.setPeers(b.peers(f.cfg.Node))
		for _, addr := range z.Origin.Fetched {
			f.overlay.overrideFromSaved(z, addr)
		}
		if restoredSince(v.State, z.Origin.Position) {
			f.overlay.overrideDifferences(b, z)
		}
	})
}
