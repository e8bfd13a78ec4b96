// Package peercred identifies the process at the other end of a Unix socket. The agent, the DNS server and the commands
// use it. Its code is in peercred.go.
package peercred

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Of returns the credentials that the peer of a Unix socket had when the connection was made. It returns false if the
// connection is closed.
func Of(conn net.Conn) (credentials unix.Ucred, ok bool) {
	socket, isSocket := conn.(syscall.Conn)
	if !isSocket {
		return credentials, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return credentials, false
	}
	_ = raw.Control(func(fd uintptr) { // Control fails only on a closed connection.
		if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			credentials, ok = *peer, true
		}
	})
	return credentials, ok
}
