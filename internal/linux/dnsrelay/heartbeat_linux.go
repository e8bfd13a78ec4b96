package dnsrelay

import (
	"encoding/binary"
	"net/netip"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The heartbeats of a holder without and with the sockets of OpenTCP.
var sendUDPHeartbeat, sendTCPHeartbeat = heartbeatFrom(address), heartbeatFrom(TCPSource)

// SendHeartbeat sends an empty datagram to Port on a socket of Open. withTCP says that the holder has the sockets of
// OpenTCP too. It makes one raw system call, for use with quiet.Every, and never blocks. If that fails, the
// container's queries go to Docker after Timeout.
func SendHeartbeat(socket syscall.RawConn, withTCP bool) {
	send := sendUDPHeartbeat
	if withTCP {
		send = sendTCPHeartbeat
	}
	_ = socket.Control(send) // Control fails only after Close
}

func heartbeatFrom(source netip.Addr) func(socket uintptr) {
	to := &unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: address.As4(), Port: binary.NativeEndian.Uint16(port(Port))}
	control := unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: source.As4()})
	message := &unix.Msghdr{Name: (*byte)(unsafe.Pointer(to)), Namelen: unix.SizeofSockaddrInet4, Control: &control[0]}
	message.SetControllen(len(control))
	return func(socket uintptr) {
		_, _, _ = unix.RawSyscall(unix.SYS_SENDMSG, socket, uintptr(unsafe.Pointer(message)), unix.MSG_DONTWAIT)
	}
}
