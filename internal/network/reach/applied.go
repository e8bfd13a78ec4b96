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

// PathsFile is inside the data directory. It keeps the applied paths for a start without a leader,
// when the replica may be older than they are.
const PathsFile = "paths.json"

// saveRetry is the interval between attempts to write PathsFile.
const saveRetry = time.Second

// version identifies a replicated state.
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

// applied is what this node has applied of the cluster's paths.
type applied struct {
	Version version             `json:"version"` // at the last change; zero: nothing was applied
	Encrypt bool                `json:"encrypt"`
	Router  netip.Addr          `json:"router,omitzero"`
	Peers   map[string]peerPath `json:"peers"` // by name
	// Own are this node's subnets of named networks. For Removed see SavedSubnets.
	Own     []netip.Prefix `json:"own,omitempty"`
	Removed []netip.Prefix `json:"removed,omitempty"`

	// damaged: the file was unreadable. Until the state has caught up, it is taken to have said
	// encrypt=always.
	damaged bool
	// current: this process has applied a state that had caught up. Only a change after that has
	// a grace period, so no restart renews one.
	current  bool
	graceEnd time.Time
	// settleEnd: until then direct paths stay, after a restore.
	settleEnd time.Time
}

// loadApplied reads the file at path. After an error the result fails closed.
func loadApplied(path string) (a applied, err error) {
	switch err = atomicfile.ReadJSON(path, &a); {
	case errors.Is(err, fs.ErrNotExist):
		return applied{}, nil
	case err != nil:
		return applied{damaged: true, Encrypt: true}, err
	}
	return a, nil
}

// policy returns the policy to follow. A state that has not caught up can switch
// encryption on, and nothing else. frozen: what was applied stays as it is.
func (a *applied) policy(v replica.View) (policy routes.Policy, frozen bool) {
	policy = routes.PolicyOf(v.State)
	if v.CaughtUp {
		return policy, false
	}
	older := !v.Overrules(a.Version.position())
	policy.Encrypt = a.Encrypt || policy.Encrypt && !older
	return policy, older || !policy.Encrypt
}

// update sets the peers and the router of w, and advances each peer's path. alive are the peers
// with a recent handshake. It reports whether a has to be saved.
func (a *applied) update(w *routes.Wants, s *ipam.State, cfg Config, alive map[string]bool, now time.Time) (changed bool) {
	at, v := versionOf(s), replica.View{State: s, CaughtUp: w.Complete}
	if at.Cluster != "" && a.Version.Cluster != "" && at.Cluster != a.Version.Cluster {
		*a = applied{Removed: a.removedAfter(nil, nil)}
	}
	policy, frozen := a.policy(v)
	policy.IPv6 = w.IPv6
	w.Peers, w.Encrypt, w.Router = policy.Peers(s, cfg.Self), policy.Encrypt, netip.Addr{}
	unavailable := cfg.unavailable()
	w.Peers = slices.DeleteFunc(w.Peers, func(p routes.Peer) bool { return unavailable(p.Subnet) })
	if !v.Overrules(a.Version.position()) { // a node that the older state has, and the file lacks, was removed
		w.Peers = slices.DeleteFunc(w.Peers, func(p routes.Peer) bool {
			_, known := a.Peers[p.Node]
			return !known && !p.Client && !p.Quarantined
		})
	}
	w.Others, w.Own = slices.DeleteFunc(w.Others, unavailable), slices.DeleteFunc(w.Own, unavailable)
	if !policy.Encrypt {
		w.Router, _ = s.RouterOf(cfg.Self)
	}
	if !frozen {
		a.keepDirect(w, s, cfg.Self, now)
		if policy.Encrypt && !a.Encrypt && a.current {
			a.graceEnd = now.Add(graceTime)
		}
		peers := a.step(*w, conditions{now: now, link: cfg.Link, encrypt: policy.Encrypt, graceEnd: a.graceEnd}, alive)
		changed = a.Version == version{} || a.Version.Generation != at.Generation || a.Encrypt != policy.Encrypt || a.Router != w.Router ||
			!maps.EqualFunc(a.Peers, peers, peerPath.sameStored) || !slices.Equal(a.Own, w.Own)
		if changed {
			a.Own, a.Removed = slices.Clone(w.Own), a.removedAfter(w.Own, peers)
		}
		a.Encrypt, a.Router, a.Peers, a.current, a.damaged = policy.Encrypt, w.Router, peers, w.Complete, a.damaged && !w.Complete
		if changed = changed && !a.damaged; changed {
			a.Version = at
		}
	}
	for i := range w.Peers {
		peer := &w.Peers[i]
		switch p, known := a.Peers[peer.Node]; {
		case !known || peer.Quarantined:
		case !frozen:
			p.apply(peer)
		case !v.Overrules(a.Version.position()) || plain(peer.Path) && !plain(p.Path):
			a.restorePath(w, peer, p)
		}
	}
	return changed
}

// restorePath gives peer the path that an earlier process has applied, in place of the one from a
// replica that may lack keys, LANs and routers. It restores no plain path under encrypt=always.
func (a *applied) restorePath(w *routes.Wants, peer *routes.Peer, p peerPath) {
	switch {
	case p.Path == routes.Tunnel, p.Path == routes.Relay:
	case p.Path == routes.Direct && !w.Encrypt:
		peer.Address = p.Plain.To
	case p.Path == routes.Router && !w.Encrypt && a.Router.IsValid():
		w.Router = a.Router
	default:
		return
	}
	if peer.Path != p.Path {
		peer.Path, peer.Why = p.Path, "as before the agent's start"
	}
}

// step returns the paths to the peers of w. Peers that a restore has lost keep theirs until the
// reclaim ends, as their routes do.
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
			if p, known = a.Peers[peer.Node]; !known && a.current {
				p.since = c.now
			}
			p.Subnets, c.alive = nil, alive[peer.Node]
			p.step(peer, c)
		}
		p.Subnets = append(p.Subnets, peer.Subnet)
		next[peer.Node] = p
	}
	for name, p := range a.Peers {
		if _, there := next[name]; !there && w.Reclaim && !claimed(w.Peers, p.Subnets) {
			p.wanted = ""
			next[name] = p
		}
	}
	return next
}

// claimed reports whether one of peers holds a part of subnets.
func claimed(peers []routes.Peer, subnets []netip.Prefix) bool {
	return slices.ContainsFunc(peers, func(p routes.Peer) bool { return !p.Quarantined && slices.ContainsFunc(subnets, p.Subnet.Overlaps) })
}

// startsWaiting reports whether a peer's confirmation is needed that was not at the last call.
func (a *applied) startsWaiting() (yes bool) {
	for name, p := range a.Peers {
		if p.pending() && !p.asking {
			p.asking, yes = true, true
			a.Peers[name] = p
		}
	}
	return yes
}

// overdue returns the peers whose tunnels have had their time under encrypt=always.
func (a *applied) overdue(now time.Time) map[string]peerPath {
	if !a.Encrypt || now.Before(a.graceEnd) {
		return nil
	}
	out := maps.Clone(a.Peers)
	maps.DeleteFunc(out, func(_ string, p peerPath) bool { return now.Sub(p.since) < graceTime })
	return out
}

// nextDeadline returns the first time after now at which update has to run; zero: none.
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

// TunnelOnly lists the peers' subnets to which, and from which, plain packets are dropped.
type TunnelOnly struct {
	To, From []netip.Prefix
	// Known: the lists rest on a stored or replicated state. Otherwise they are empty.
	Known bool
}

func (a *applied) tunnelOnly(now time.Time) TunnelOnly {
	out := TunnelOnly{Known: a.Version != version{} || len(a.Peers) > 0}
	closed := a.Encrypt && !now.Before(a.graceEnd)
	for _, p := range a.Peers {
		if closed || p.BlockOut {
			out.To = append(out.To, p.Subnets...)
		}
		if closed || p.BlockIn {
			out.From = append(out.From, p.Subnets...)
		}
	}
	return out
}

// Enforce passes what the last Advance has decided, or an earlier process, to apply. Calls are
// serialized, so the newest decision is applied last. A failure is a finding until a later call
// succeeds.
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

// EndGrace ends the grace period of encrypt=always, and reports whether it was running. An agent
// that stops calls it, for nobody would end the period later.
func (w *Ways) EndGrace() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	running := w.applied.Encrypt && time.Now().Before(w.applied.graceEnd)
	w.applied.graceEnd = time.Time{}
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
		if retry = nil; !w.save() {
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
