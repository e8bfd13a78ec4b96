package dns

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// A feed is one connection from the agent to the server, with an Update on each line: first the
// whole zone, then its changes. The server ends a feed at the first update that it cannot apply in
// order. The agent then opens another, and so sends the whole zone again.

var errFeedReplaced = errors.New("a later feed has replaced this one")

// feed is the server's side of a feed.
type feed struct {
	received uint64
	whole    *Zone // being received
}

// takeFeed applies an agent's updates. Only the latest feed counts; when it ends, the zone stays
// as it is.
func (s *Server) takeFeed(w http.ResponseWriter, r *http.Request) {
	f := s.openFeed()
	defer s.closeFeed(f)
	for lines := bufio.NewReader(r.Body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return // the agent has gone
		}
		if err := s.receive(f, line); err != nil {
			s.log.Warn("rejected an update of the names: waiting for the whole zone", "err", err)
			// Otherwise net/http reads on, and the agent would not notice.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // fails only if the agent has gone
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
	}
}

func (s *Server) openFeed() *feed {
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	s.feeds.Add(1)
	s.feed = &feed{}
	return s.feed
}

func (s *Server) closeFeed(f *feed) {
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	if s.feeds.Add(-1); s.feed == f {
		s.feed = nil
		s.zone.Apply(Update{Current: new(false)})
	}
}

// receive applies the next line of a feed. After an error the feed must be closed.
func (s *Server) receive(f *feed, line []byte) error {
	var u Update
	if err := json.Unmarshal(line, &u); err != nil {
		return fmt.Errorf("decode an update: %w", err)
	}
	if f.received++; u.Seq != 0 && u.Seq != f.received {
		return fmt.Errorf("received update %d instead of %d", u.Seq, f.received)
	}
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	if s.feed != f {
		return errFeedReplaced
	}
	if u.Whole {
		f.whole = NewZone()
	}
	if f.whole == nil {
		s.Apply(u)
		return nil
	}
	f.whole.Apply(u)
	s.set(u.Settings)
	if u.Done {
		s.zone.replace(f.whole)
		f.whole = nil
		chans.Notify(s.dirty)
	}
	return nil
}

// feed sends what next returns for the server's Protocol, until ctx ends, next fails or the server
// has gone. It always returns an error.
func (c *Client) feed(ctx context.Context, next func(ctx context.Context, protocol int) (Update, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c = newClient(c.path, cancel)
	defer c.Close()
	// The end of this call's connection ends the feed, so no other process can receive it.
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		_, err := c.call(ctx, http.MethodPost, pathFeed, r)
		if err == nil {
			err = errors.New("the server has ended the feed")
		}
		r.CloseWithError(err)
		close(ended)
		cancel()
	}()
	out := json.NewEncoder(w)
	for seq := uint64(1); ; seq++ {
		u, err := next(ctx, status.Protocol)
		if u.Seq = seq; err == nil {
			err = out.Encode(u)
		}
		if err != nil {
			w.CloseWithError(err)
			<-ended
			return err
		}
	}
}
