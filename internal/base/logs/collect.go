package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// collectEvery is how often a warning with the same message is written at most.
	collectEvery = time.Second
	// collectKinds bounds how many messages are told apart; they are constants of the code.
	collectKinds = 256
)

// Collected returns log for what others can cause as often as they like: a warning or an
// error whose message was written within the last second is left out, and the next one
// says how many were. All loggers made from the returned one count together.
func Collected(log *slog.Logger) *slog.Logger {
	return slog.New(collector{log.Handler(), &collection{said: map[string]*kind{}}})
}

type collector struct {
	slog.Handler
	all *collection
}

type collection struct {
	mu   sync.Mutex // guards what follows
	said map[string]*kind
}

// kind is what was written with one message.
type kind struct {
	last    time.Time
	leftOut int
}

// Handle implements slog.Handler.
func (c collector) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return c.Handler.Handle(ctx, r)
	}
	leftOut, write := c.all.count(r.Message, r.Time)
	if !write {
		return nil
	}
	if leftOut > 0 {
		r.AddAttrs(slog.Int("similar_left_out", leftOut))
	}
	return c.Handler.Handle(ctx, r)
}

func (c *collection) count(message string, now time.Time) (leftOut int, write bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.said[message]
	if k == nil {
		if len(c.said) >= collectKinds {
			clear(c.said)
		}
		k = &kind{}
		c.said[message] = k
	} else if now.Sub(k.last) < collectEvery {
		k.leftOut++
		return 0, false
	}
	leftOut, k.leftOut, k.last = k.leftOut, 0, now
	return leftOut, true
}

// WithAttrs implements slog.Handler.
func (c collector) WithAttrs(attrs []slog.Attr) slog.Handler {
	return collector{c.Handler.WithAttrs(attrs), c.all}
}

// WithGroup implements slog.Handler.
func (c collector) WithGroup(name string) slog.Handler {
	return collector{c.Handler.WithGroup(name), c.all}
}
