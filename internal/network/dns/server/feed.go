package server

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/dns/zone"
)

// The agent streams zone updates to the server over a connection called a feed, with one Update per line. It sends the
// whole zone first, followed by incremental changes. If the server cannot apply an update in order, it closes the feed.
// The agent then reconnects and sends the whole zone again.

var errFeedReplaced = errors.New("a later feed has replaced this one")

// Feed holds the server's state for one stream of updates from the agent.
type Feed struct {
	received uint64
	whole    *zone.Zone // the replacement zone, while a full transfer is in progress
}

// takeFeed applies a stream of updates from the agent. A new stream supersedes all earlier streams. When the stream ends,
// the zone keeps its content.
func (s *Server) takeFeed(w http.ResponseWriter, r *http.Request) {
	f := s.OpenFeed()
	defer s.closeFeed(f)
	for lines := bufio.NewReader(r.Body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return // the agent has gone
		}
		if err := s.Receive(f, line); err != nil {
			s.log.Warn("rejected an update of the names: waiting for the whole zone", "err", err)
			// Expire the read deadline. Otherwise net/http would keep reading the body, and the agent would not see the error.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // fails only if the agent has gone
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
	}
}

func (s *Server) OpenFeed() *Feed {
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	s.feeds.Add(1)
	s.feed = &Feed{}
	return s.feed
}

func (s *Server) closeFeed(f *Feed) {
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	s.feeds.Add(-1)
	if s.feed == f {
		s.feed = nil
		s.zone.Apply(zone.Update{Current: new(false)})
	}
}

// Receive applies the next line of a feed. After an error the feed must be closed.
func (s *Server) Receive(f *Feed, line []byte) error {
	var u zone.Update
	if err := json.Unmarshal(line, &u); err != nil {
		return fmt.Errorf("decode an update: %w", err)
	}
	f.received++
	if u.Seq != 0 && u.Seq != f.received {
		return fmt.Errorf("received update %d instead of %d", u.Seq, f.received)
	}
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	if s.feed != f {
		return errFeedReplaced
	}
	if u.Whole {
		f.whole = zone.NewZone()
	}
	if f.whole == nil {
		s.Apply(u)
		return nil
	}
	f.whole.Apply(u)
	s.set(u.Settings)
	if u.Done {
		s.zone.Replace(f.whole)
		f.whole = nil
		chans.Notify(s.dirty)
	}
	return nil
}
