package membership

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/inuse"
)

// options are those of a node on a machine that nothing else uses.
func options(c config.Config) Options {
	return Options{
		Config: c, Logger: slog.New(slog.DiscardHandler), Host: idle{}, Meters: unread{},
		Phase: func(string) {}, Fenced: func(error) {},
	}
}

type idle struct{}

func (idle) Ranges(netip.Prefix) ([]Range, error)          { return nil, nil }
func (idle) InUse(netip.Prefix) []inuse.Use                { return nil }
func (idle) Leftovers(context.Context) ([]Leftover, error) { return nil, nil }
func (idle) Closed(context.Context, netip.Addr, netip.AddrPort) (string, string, error) {
	return "", "", nil
}

type unread struct{}

func (unread) Proposed(time.Duration, error)                {}
func (unread) Requested(string, string, time.Duration, int) {}
func (unread) Serving(h http.Handler) http.Handler          { return h }
func (unread) Synced(time.Duration, error)                  {}

// admin is what an operator may ask of a node that is up.
func admin(p *Member) Admin { return Admin{Ready: func() (*Member, error) { return p, nil }} }
