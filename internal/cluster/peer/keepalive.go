package peer

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// followTimeout is how long a follower may leave its stream unacknowledged. Keepalives do not run
// while data is in flight, and the kernel would retransmit to a dead follower for 15 minutes.
const followTimeout = 5 * time.Second

// keepAliveFor returns the TCP keepalive settings for a connection.
//
// A node behind a NAT keeps spare connections open (the Back protocol), and these can be idle for days. To save
// traffic, both ends send keepalives less often than usual. The end behind the NAT has the shorter of the two
// intervals, because only that end can reconnect. See also probeStale.
func keepAliveFor(p Peer) net.KeepAliveConfig {
	k := keepAlive
	switch {
	case p.Protocol == Back && p.Inbound:
		k.Idle = 2 * time.Minute
	case p.Protocol == Back:
		k.Idle = 45 * time.Second
	}
	return k
}

// setTimeouts sets a socket's TCP keepalive and user timeout to suit the connection's protocol. Errors are ignored,
// because the socket still works with its initial settings.
func setTimeouts(raw net.Conn, p Peer) {
	tcp, ok := raw.(*net.TCPConn)
	if !ok {
		return
	}
	if k := keepAliveFor(p); k != keepAlive {
		_ = tcp.SetKeepAliveConfig(k)
	}
	if p.Protocol != Follow || !p.Inbound {
		return
	}
	if c, err := tcp.SyscallConn(); err == nil {
		_ = setOption(c, unix.SOL_TCP, unix.TCP_USER_TIMEOUT, int(followTimeout.Milliseconds())) // best effort
	}
}
