package reach

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// PathsFile is the file in the data directory that stores the applied peer paths. A node that starts without a leader needs
// it, because its replica may be out of date.
const PathsFile = "paths.json"

// saveRetry is the interval between attempts to write PathsFile.
const saveRetry = time.Second

// version identifies a point in the history of the replicated state.
type version struct {
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
}

func versionOf(s *ipam.State) version {
	c, _ := s.Cluster()
	return version{c.ID, c.Generation, s.Index()}
}

func (v version) position() replica.Position {
	return replica.Position{Cluster: v.Cluster, Generation: v.Generation, Index: v.Index}
}

// applied records the paths that this node currently uses to reach its peers.
type applied struct {
	Version version             `json:"version"` // the state at the last change; zero if nothing was applied
	Encrypt bool                `json:"encrypt"`
	Router  netip.Addr          `json:"router,omitzero"`
	Peers   map[string]peerPath `json:"peers"` // by node name
	// Own lists this node's subnets in named networks. Removed lists subnets that are no longer in use; see SavedSubnets.
	Own     []netip.Prefix `json:"own,omitempty"`
	Removed []netip.Prefix `json:"removed,omitempty"`

	// damaged is true if PathsFile was unreadable. The node then assumes encrypt=always until its replica has caught up.
	damaged bool
	// current is true once this process has applied an up-to-date cluster state.
	//
	// When encryption is turned on, unencrypted traffic may continue for a grace period, which lasts until graceEnd.
	// The period is granted only if current is true, so that restarting the agent cannot extend it.
	current  bool
	graceEnd time.Time
	// settleEnd is the deadline for nodes to rediscover their LANs after a backup is restored. Until then, existing
	// direct paths are kept, even if the restored state calls for a tunnel.
	settleEnd time.Time
}

// loadApplied reads the file at path. If the file is unreadable, the result requires encryption, to be safe.
func loadApplied(path string) (a applied, err error) {
	switch err = atomicfile.ReadJSON(path, &a); {
	case errors.Is(err, fs.ErrNotExist):
		return applied{}, nil
	case err != nil:
		return applied{damaged: true, Encrypt: true}, err
	}
	return a, nil
}

// policy returns the routing policy to apply, based on the local replica v of the cluster state.
//
// A replica that has not caught up may be outdated, so it is trusted only to turn encryption on. If such a replica is
// older than the saved paths, or if encryption is off, policy returns frozen = true. The caller must then leave the
// current paths unchanged.
func (a *applied) policy(v replica.View) (policy routes.Policy, frozen bool) {
	policy = routes.PolicyOf(v.State)
	if v.CaughtUp {
		return policy, false
	}
	older := !v.Overrules(a.Version.position())
	policy.Encrypt = a.Encrypt || policy.Encrypt && !older
	return policy, older || !policy.Encrypt
}

// update fills in w.Peers and w.Router, and moves each peer's path toward the wanted path. It reports whether the state
// has to be saved. The argument alive is the set of peers with a recent WireGuard handshake.
func (a *applied) update(w *routes.Wants, s *ipam.State, cfg Config, alive map[string]bool, now time.Time) (changed bool) {
	at, v := versionOf(s), replica.View{State: s, CaughtUp: w.Complete}
	if at.Cluster != "" && a.Version.Cluster != "" && at.Cluster != a.Version.Cluster {
		*a = applied{Removed: a.removedAfter(nil, nil)}
	}
	policy, frozen := a.policy(v)
	policy.IPv6 = w.IPv6
	w.Peers, w.Encrypt, w.Router = policy.Peers(s, cfg.Self), policy.Encrypt, policy.Router(s, cfg.Self)
	unavailable := cfg.unavailable()
	w.Peers = slices.DeleteFunc(w.Peers, func(p routes.Peer) bool { return unavailable(p.Subnet) })
	if !v.Overrules(a.Version.position()) { // The file is newer than the replica, so a node missing from the file was removed.
		w.Peers = slices.DeleteFunc(w.Peers, func(p routes.Peer) bool {
			_, known := a.Peers[p.Node]
			return !known && !p.Client && !p.Quarantined
		})
	}
	w.Others, w.Own = slices.DeleteFunc(w.Others, unavailable), slices.DeleteFunc(w.Own, unavailable)
	if !frozen {
		a.keepDirect(w, s, cfg.Self, now)
		if policy.Encrypt && !a.Encrypt && a.current {
			a.graceEnd = now.Add(graceTime)
		}
		peers := a.step(*w, conditions{now: now, link: cfg.Link, encrypt: policy.Encrypt, graceEnd: a.graceEnd}, alive)
		isNewGeneration := a.Version == version{} || a.Version.Generation != at.Generation
		policyChanged := a.Encrypt != policy.Encrypt || a.Router != w.Router
		pathsChanged := !maps.EqualFunc(a.Peers, peers, peerPath.sameStored) || !slices.Equal(a.Own, w.Own)
		changed = isNewGeneration || policyChanged || pathsChanged
		if changed {
			a.Own, a.Removed = slices.Clone(w.Own), a.removedAfter(w.Own, peers)
		}
		a.Encrypt, a.Router, a.Peers, a.current, a.damaged = policy.Encrypt, w.Router, peers, w.Complete, a.damaged && !w.Complete
		changed = changed && !a.damaged
		if changed {
			a.Version = at
		}
	}
	for i := range w.Peers {
		peer := &w.Peers[i]
		switch p, known := a.Peers[peer.Node]; {
		case !known || peer.Quarantined:
		case !frozen:
			p.apply(peer)
		case !v.Overrules(a.Version.position()) || peer.Path.Plain() && !p.Path.Plain():
			a.restorePath(w, peer, p)
		}
	}
	return changed
}

// restorePath applies the path that the previous agent process saved for a peer. The saved path is needed because the
// local copy of the cluster state may still lack keys, LANs or routers. An unencrypted path is never restored under
// encrypt=always, or for a distrusted peer.
func (a *applied) restorePath(w *routes.Wants, peer *routes.Peer, p peerPath) {
	mayBePlain := !w.Encrypt && !p.Distrusted
	switch {
	case p.Path == routes.Tunnel, p.Path == routes.Relay:
	case p.Path == routes.NoPath && p.Distrusted:
	case p.Path == routes.Direct && mayBePlain:
		peer.Address = p.Plain.To
	case p.Path == routes.Router && mayBePlain && a.Router.IsValid():
		w.Router = a.Router
	default:
		return
	}
	if peer.Path != p.Path {
		peer.Path, peer.Why = p.Path, "as before the agent's start"
	}
}

// step calls peerPath.step for each peer in w, and returns the new paths. After a backup is restored, a peer may be
// missing from w. That peer's path is kept until the reclaim phase ends, just as its routes are.
func (a *applied) step(w routes.Wants, c conditions, alive map[string]bool) map[string]peerPath {
	next := make(map[string]peerPath, len(a.Peers))
	own := append([]netip.Prefix{w.Subnet}, w.Own...)
	for _, peer := range w.Peers {
		if peer.Client || peer.Quarantined || slices.ContainsFunc(own, peer.Subnet.Overlaps) {
			continue
		}
		p, seen := next[peer.Node]
		if !seen {
			var known bool
			p, known = a.Peers[peer.Node]
			if !known && a.current {
				p.since = c.now
			}
			p.Subnets, c.alive = nil, alive[peer.Node]
			p.step(peer, c)
		}
		p.Subnets = append(p.Subnets, peer.Subnet)
		next[peer.Node] = p
	}
	for name, p := range a.Peers {
		if _, there := next[name]; !there && w.Reclaim && !usedByPeer(w.Peers, p.Subnets) {
			p.wanted = ""
			next[name] = p
		}
	}
	return next
}

// usedByPeer reports whether any of the subnets overlaps a peer's subnet. Quarantined peers are ignored.
func usedByPeer(peers []routes.Peer, subnets []netip.Prefix) bool {
	return slices.ContainsFunc(peers, func(p routes.Peer) bool { return !p.Quarantined && slices.ContainsFunc(subnets, p.Subnet.Overlaps) })
}

// startsWaiting reports whether any path change has started waiting for a peer's confirmation since the last call.
func (a *applied) startsWaiting() (yes bool) {
	for name, p := range a.Peers {
		if p.pending() && !p.asking {
			p.asking, yes = true, true
			a.Peers[name] = p
		}
	}
	return yes
}

// overdue returns the peers whose grace period for switching to the tunnel has expired. Under encrypt=always that may be
// any peer. Otherwise it is a distrusted peer that has no path, or that may still be using a plain path.
func (a *applied) overdue(now time.Time) map[string]peerPath {
	allClosed := a.Encrypt && !now.Before(a.graceEnd)
	out := map[string]peerPath{}
	for name, p := range a.Peers {
		lacksTunnel := p.Path == routes.NoPath || p.Plain.Path != ""
		mustSwitch := allClosed || p.Distrusted && lacksTunnel
		if mustSwitch && now.Sub(p.since) >= graceTime {
			out[name] = p
		}
	}
	return out
}

// nextDeadline returns the next time at which update must run, or the zero time if no deadline is pending.
func (a *applied) nextDeadline(now time.Time) (next time.Time) {
	consider := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	consider(a.graceEnd)
	consider(a.settleEnd)
	for _, p := range a.Peers {
		for _, t := range p.deadlines() {
			consider(t)
		}
	}
	return next
}

// TunnelOnly lists the peer subnets for which unencrypted packets must be dropped, in each direction.
type TunnelOnly struct {
	To, From []netip.Prefix
	// Known is false if no saved or replicated state is available yet. Both lists are then empty.
	Known bool
}

func (a *applied) tunnelOnly(now time.Time) TunnelOnly {
	out := TunnelOnly{Known: a.Version != version{} || len(a.Peers) > 0}
	allClosed := a.Encrypt && !now.Before(a.graceEnd)
	for _, p := range a.Peers {
		closed := allClosed || p.distrustEnforced(now)
		if closed || p.BlockOut {
			out.To = append(out.To, p.Subnets...)
		}
		if closed || p.BlockIn {
			out.From = append(out.From, p.Subnets...)
		}
	}
	return out
}

// Enforce calls apply with the subnets that currently require encryption. Calls are serialized, so the newest decision
// is applied last. If apply fails, its error appears in Ways.Findings until a later call succeeds.
func (w *Ways) Enforce(apply func(TunnelOnly) error) error {
	w.enforceMu.Lock()
	defer w.enforceMu.Unlock()
	w.mu.Lock()
	only := w.applied.tunnelOnly(time.Now())
	w.mu.Unlock()
	err := apply(only)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.enforceErr = err
	return err
}

// EndGrace ends the grace periods of encrypt=always and of distrusted peers, and reports whether one was running.
// The agent calls it at shutdown, because unencrypted traffic would otherwise stay allowed indefinitely.
func (w *Ways) EndGrace() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.applied.endGrace(time.Now())
}

func (a *applied) endGrace(now time.Time) (running bool) {
	running = a.Encrypt && now.Before(a.graceEnd)
	a.graceEnd = time.Time{}
	for name, p := range a.Peers {
		if p.Distrusted && !p.distrustEnforced(now) {
			p.since, running = time.Time{}, true
			a.Peers[name] = p
		}
	}
	return running
}

// keepSaved writes PathsFile after each change until ctx ends. It has a goroutine of its own so
// that a slow disk does not delay routes.
func (w *Ways) keepSaved(ctx context.Context) error {
	var retry <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-w.saveWake:
		case <-retry:
		}
		retry = nil
		if !w.save() {
			retry = time.After(saveRetry)
		}
	}
	return nil
}

// save writes PathsFile if it is outdated, and reports whether it is current.
func (w *Ways) save() bool {
	w.mu.Lock()
	a, failed, due := w.applied, w.saveErr != nil, w.unsaved
	a.Peers, w.unsaved = maps.Clone(a.Peers), false
	w.mu.Unlock()
	if !due && !failed {
		return true
	}
	err := atomicfile.WriteJSON(w.cfg.File, a)
	if err != nil && !failed {
		w.log.Warn("cannot save the applied paths, will retry", "err", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.saveErr = err
	return err == nil
}
