package netsetup

import (
	"context"
	"errors"
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
)

// mixed is the layout of a node in bridge mode. The first network's endpoints are ports of
// the bridge; those of other networks have links of their own, as in routed mode. So no
// bridge joins two networks, and all that passes between them passes the host's IP layer,
// where one set of rules judges it.
type mixed struct {
	*bridged
	apart *routed
}

// of is the part that an endpoint belongs to.
func (m *mixed) of(routed bool) layout {
	if routed {
		return m.apart
	}
	return m.bridged
}

func (m *mixed) ready() bool { return m.bridged.ready() && (m.apart.ready() || !m.apart.needed()) }

func (m *mixed) sync(ctx context.Context) error {
	needed := m.apart.needed()
	if needed {
		if err := m.bridged.n.shared(ctx, m.bridged.beStrict); err != nil {
			return err
		}
	}
	if err := m.bridged.sync(ctx); err != nil {
		return err
	}
	if needed {
		return m.apart.sync(ctx)
	}
	if !m.apart.ready() {
		return nil
	}
	m.apart.known.Store(false) // the last network besides the first is gone
	return m.bridged.n.shared(ctx, removeRouted)
}

func (m *mixed) version() int64 { return m.bridged.version() + m.apart.version()<<32 }

func (m *mixed) capacity(h home) int { return m.of(h.routed).capacity(h) }
func (m *mixed) full(h home) string  { return m.of(h.routed).full(h) }

func (m *mixed) leave(c *nlx.Conn, links []nlx.Link) error {
	if m.apart.needed() {
		return nil
	}
	return m.bridged.leave(c, links)
}

func (m *mixed) again(ctx context.Context, a *attachment, refused error) (bool, error) {
	return m.of(a.home.routed).again(ctx, a, refused)
}

func (m *mixed) host(a *attachment) []nlx.Request { return m.of(a.home.routed).host(a) }

func (m *mixed) refused(a *attachment, err error) error { return m.of(a.home.routed).refused(a, err) }

func (m *mixed) guest(a *attachment, dst netip.Prefix) []nlx.Request {
	return m.of(a.home.routed).guest(a, dst)
}

func (m *mixed) entered(a *attachment) error { return m.of(a.home.routed).entered(a) }

func (m *mixed) expose(c *nlx.Conn, p port) error { return m.of(p.Routed).expose(c, p) }

func (m *mixed) want(p port) portWant { return m.of(p.Routed).want(p) }

func (m *mixed) entries(c *nlx.Conn, ports []port) error {
	var on, off []port
	for _, p := range ports {
		if p.Routed {
			off = append(off, p)
		} else {
			on = append(on, p)
		}
	}
	return errors.Join(m.bridged.entries(c, on), m.apart.entries(c, off))
}

func (m *mixed) notice(w *watch, typ uint16, body []byte) (done bool) {
	bridged, apart := m.bridged.notice(w, typ, body), m.apart.notice(w, typ, body)
	return bridged || apart
}

func (m *mixed) sides() []side { return append(m.bridged.sides(), m.apart.sides()...) }
