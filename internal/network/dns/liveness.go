package dns

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

const (
	pathPeers = "/peers" // POST: a monitor.Update; the monitor.Snapshot
	// demandInterval is how often at most the monitor learns whose containers matter.
	demandInterval = time.Second
)

// liveness is the part of a Zone that the peer monitor reads and writes. Zone.mu guards it.
type liveness struct {
	silent map[ipam.NodeID]bool // dead machines: their containers are left out
	// doubtful machines do not answer, possibly for a reason on this side. Their containers are
	// answered only if a name has no others.
	doubtful map[ipam.NodeID]bool
	// asked has a flag for each machine, which queries set without the write lock.
	asked map[ipam.NodeID]*atomic.Bool
	// revision counts the changes of hosts.
	revision uint64
	demand   chan struct{} // capacity 1; filled when revision changes or a flag of asked is set
}

// hostsChanged starts a new revision. The caller has locked z.
func (z *Zone) hostsChanged() {
	z.revision++
	chans.Notify(z.demand)
}

// setPeers takes the monitor's verdicts.
func (z *Zone) setPeers(peers monitor.Snapshot) {
	silent, doubtful := map[ipam.NodeID]bool{}, map[ipam.NodeID]bool{}
	for id, p := range peers {
		switch {
		case p.Down():
			silent[id] = true
		case p.RelayDown, p.Missing:
			doubtful[id] = true
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.silent, z.doubtful = silent, doubtful
	z.unsaved = nil // only a snapshot has the monitor's state
}

// resetAsked makes a flag for each machine. The caller has locked z.
func (z *Zone) resetAsked() {
	asked := make(map[ipam.NodeID]*atomic.Bool, len(z.machines))
	for id := range z.machines {
		if asked[id] = z.asked[id]; asked[id] == nil {
			asked[id] = new(atomic.Bool)
		}
	}
	z.asked = asked
}

// noteAsked records a query for a container of the machine. The caller has locked z for reading.
func (z *Zone) noteAsked(id ipam.NodeID) {
	if flag := z.asked[id]; flag != nil && !flag.Load() {
		flag.Store(true)
		chans.Notify(z.demand)
	}
}

// takeAsked returns the machines whose containers were asked for since the last call.
func (z *Zone) takeAsked() (ids []ipam.NodeID) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for id, flag := range z.asked {
		if flag.Swap(false) {
			ids = append(ids, id)
		}
	}
	return ids
}

// replicated returns the machines that have a container with a name that one on another machine has
// too. The result is nil if the hosts are still at the revision since.
func (z *Zone) replicated(since uint64) (ids map[ipam.NodeID]bool, revision uint64) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	if z.revision == since {
		return nil, since
	}
	ids = map[ipam.NodeID]bool{}
	for _, n := range z.names.other {
		if len(n.hosts)+len(n.ready) < 2 {
			continue
		}
		addrs := slices.Concat(n.hosts, n.ready)
		first := z.hosts.get(addrs[0]).Node
		if slices.ContainsFunc(addrs, func(a netip.Addr) bool { return z.hosts.get(a).Node != first }) {
			for _, a := range addrs {
				ids[z.hosts.get(a).Node] = true
			}
		}
	}
	return ids, z.revision
}

// newMonitor makes the server's monitor from what the last process has saved.
func (s *Server) newMonitor(saved monitor.Saved) {
	s.monitor = monitor.New(monitor.Config{Logger: s.log, OnChange: func() {
		s.zone.setPeers(s.monitor.Snapshot())
		chans.Notify(s.dirty)
	}}, saved)
	s.zone.setPeers(s.monitor.Snapshot())
}

// reportDemand tells the monitor whose containers matter, until ctx ends.
func (s *Server) reportDemand(ctx context.Context) {
	for revision := uint64(0); ; {
		var ids map[ipam.NodeID]bool
		if ids, revision = s.zone.replicated(revision); ids != nil {
			s.monitor.SetReplicated(ids)
		}
		s.monitor.Use(s.zone.takeAsked())
		if !chans.Sleep(ctx, demandInterval) || !chans.Wait(ctx, s.zone.demand) {
			return
		}
	}
}

func (s *Server) servePeers(w http.ResponseWriter, r *http.Request) {
	var u monitor.Update
	if err := json.NewDecoder(r.Body).Decode(&u); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.monitor.Apply(u)
	writeJSON(w, PeersReply{Process: s.process, Peers: s.monitor.Snapshot()})
}

// PeersReply is the server's reply to a monitor.Update.
type PeersReply struct {
	// Process differs between servers. A new one may lack the latest targets.
	Process uint64           `json:"process"`
	Peers   monitor.Snapshot `json:"peers"`
}

// Peers passes an update to the server's peer monitor, and returns its snapshot.
func (c *Client) Peers(ctx context.Context, u monitor.Update) (out PeersReply, err error) {
	body, err := json.Marshal(u)
	if err != nil {
		return out, err
	}
	return out, c.callJSON(ctx, http.MethodPost, pathPeers, bytes.NewReader(body), &out)
}
