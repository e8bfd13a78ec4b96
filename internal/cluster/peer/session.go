package peer

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"
)

// Session is a connection of the protocol Join on which neither side has verified the other's certificate. Both sides
// must authenticate each other by a secret that is bound to State.
type Session struct {
	State  tls.ConnectionState
	Remote netip.AddrPort
	Client *http.Client // sends its requests on this connection, whatever their URL says

	conn net.Conn
}

// sessionDialTimeout bounds the wait for a machine that is switched off.
const sessionDialTimeout = 2 * time.Second

// DialSession connects to address and presents the given certificate.
func DialSession(ctx context.Context, address string, certificate tls.Certificate) (*Session, error) {
	dialling, cancelDial := context.WithTimeout(ctx, sessionDialTimeout)
	defer cancelDial()
	raw, err := dialTCP(dialling, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultConfig().HandshakeTimeout)
	defer cancel()
	cfg := clientTLS(Join, func(tls.ConnectionState) error { return nil })
	cfg.Certificates = []tls.Certificate{certificate}
	t, _, err := connectOn(ctx, raw, cfg, greeting{}, &Peer{Protocol: Join})
	if err != nil {
		return nil, err
	}
	client := httpClient(func(context.Context, string, string) (net.Conn, error) { return plain{t}, nil })
	return &Session{State: t.ConnectionState(), Remote: remoteAddr(raw), Client: client, conn: t}, nil
}

// Close closes the connection.
func (s *Session) Close() {
	_ = s.conn.Close() // The caller has its reply, or has given up.
}

// SessionOf returns the TLS state of the connection on which a joining machine has sent its request.
func SessionOf(ctx context.Context) (state tls.ConnectionState, ok bool) {
	c, ok := ctx.Value(callerKey{}).(*conn)
	if !ok || c.peer.Protocol != Join {
		return state, false
	}
	return c.Conn.(*tls.Conn).ConnectionState(), true
}

// ForgiveConnection exempts the connection of an authenticated request from the limit on joining machines' connections.
// A machine that waits for its cluster connects again and again.
func (p *Port) ForgiveConnection(ctx context.Context) {
	if c, ok := ctx.Value(callerKey{}).(*conn); ok && c.peer.Protocol == Join {
		p.joins.refund(c.from, time.Now())
	}
}
