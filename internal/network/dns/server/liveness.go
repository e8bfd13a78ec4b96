package server

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/ipam"
)

// demandInterval is the minimum time between two updates that reportDemand sends to the peer monitor.
const demandInterval = time.Second

// newMonitor creates the server's peer monitor from the state that the previous server process saved.
func (s *Server) newMonitor(saved monitor.Saved) {
	s.monitor = monitor.New(monitor.Config{Logger: s.log, OnChange: func() {
		s.zone.SetPeers(s.monitor.Snapshot())
		chans.Notify(s.dirty)
	}}, saved)
	s.zone.SetPeers(s.monitor.Snapshot())
}

// reportDemand tells the peer monitor which machines affect DNS answers: the machines that run a replica of a
// multi-machine service, and the machines whose containers were recently queried. It runs until ctx ends.
func (s *Server) reportDemand(ctx context.Context) {
	for revision := uint64(0); ; {
		var ids map[ipam.NodeID]bool
		ids, revision = s.zone.Replicated(revision)
		if ids != nil {
			s.monitor.SetReplicated(ids)
		}
		s.monitor.Use(s.zone.TakeAsked())
		if !chans.Sleep(ctx, demandInterval) || !chans.Wait(ctx, s.zone.Demand()) {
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
	writeJSON(w, control.PeersReply{Process: s.process, Peers: s.monitor.Snapshot()})
}
