package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// eventQuery has the parameters of /events.
type eventQuery struct {
	matches      predicate[event]
	since, until time.Time // A zero time means no limit.
}

func parseEventQuery(values url.Values) (q eventQuery, err error) {
	var sinceErr, untilErr error
	q.matches, err = compileFilters(values.Get("filters"), eventFilter)
	q.since, sinceErr = parseTimestamp(values.Get("since"))
	q.until, untilErr = parseTimestamp(values.Get("until"))
	if !q.until.IsZero() && q.until.Before(q.since) {
		return q, invalid("`since` cannot be after `until`")
	}
	return q, errors.Join(err, sinceErr, untilErr)
}

// parseTimestamp parses seconds since 1970 with an optional fraction. It returns zero for "".
func parseTimestamp(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, wholeErr := strconv.ParseInt(whole, 10, 40)
	nanoseconds, fractionErr := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if wholeErr != nil || fractionErr != nil {
		return time.Time{}, invalid("invalid timestamp %.40q", text)
	}
	return time.Unix(seconds, int64(nanoseconds)), nil
}

func (q eventQuery) selects(e event) bool {
	tooLate := !q.until.IsZero() && e.at.After(q.until)
	return !e.at.Before(q.since) && !tooLate && q.matches(e)
}

// streamEvents serves /events. It returns an error only before the stream begins.
func (h *handler) streamEvents(w http.ResponseWriter, r *http.Request, s *snapshot) error {
	q, err := parseEventQuery(r.URL.Query())
	if err != nil {
		return err
	}
	defer h.streams.Add(-1)
	if h.streams.Add(1) > MaxStreams {
		return unavailable("too many event streams (maximum %d)", MaxStreams)
	}
	sent, oldest := s.eventCount, s.eventCount-len(s.events)
	if !q.since.IsZero() || !q.until.IsZero() {
		sent = oldest
	} else if c := connectionOf(r); c.hasListed {
		// Replay the events since this connection last listed the containers. Traefik lists first and subscribes
		// afterwards, so it would otherwise miss a change between the two requests.
		sent = max(oldest, c.eventCount)
	}
	ctx := r.Context()
	if !q.until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, q.until)
		defer cancel()
	}
	for {
		pending := s.eventCount - sent
		if pending > len(s.events) {
			return nil // The client has missed events. Ending the stream makes the client list the containers again.
		}
		if !writeEvents(w, s.events[len(s.events)-pending:], q) {
			return nil
		}
		select {
		case <-s.replaced:
			sent, s = s.eventCount, h.List.current.Load()
		case <-ctx.Done():
			return nil
		case <-h.stopped:
			return nil
		}
	}
}

// writeEvents sends the events that match q. It returns false if a write fails or times out.
func writeEvents(w http.ResponseWriter, events []event, q eventQuery) bool {
	control, encoder := http.NewResponseController(w), json.NewEncoder(w)
	for _, e := range events {
		if !q.selects(e) {
			continue
		}
		extendDeadline(w)
		if encoder.Encode(e.message()) != nil {
			return false
		}
	}
	extendDeadline(w)
	return control.Flush() == nil
}
