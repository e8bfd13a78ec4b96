package peer

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// followTimeout is how long a follower may leave its stream unacknowledged. Keepalives do not run
// while data is in flight, and the kernel would retransmit to a dead follower for 15 minutes.
const followTimeout = 5 * time.Second

// keepAliveFor returns the TCP keepalive settings for a connection. Connections offered from behind a NAT can be idle
// for days, so they use longer intervals to save traffic. The node behind the NAT probes more often, because only that
// node can reconnect. See also probeStale.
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

// setTimeouts adapts a socket to its protocol. After a failure the socket keeps the port's defaults.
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
