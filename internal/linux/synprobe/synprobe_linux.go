// Package synprobe tests whether a TCP port accepts connections, without the program at that port noticing. It also
// keeps periodic probes out of the conntrack table.
package synprobe

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Dialer returns a dialer that holds back the handshake's last ACK. Closing its connection sends a reset instead, so the
// listening program never sees the connection. Otherwise sshd would log the probe and penalize its source.
func Dialer() net.Dialer {
	return net.Dialer{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error {
		var optionErr error
		err := c.Control(func(fd uintptr) {
			optionErr = errors.Join(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 1),
				unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
		})
		return errors.Join(err, optionErr)
	}}
}
