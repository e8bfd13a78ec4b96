package dnsrelay

import (
	"encoding/binary"
	"net/netip"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A container's DNS queries are redirected to Stellar's DNS server only while heartbeat datagrams arrive.
// sendUDPHeartbeat keeps UDP queries redirected, and sendTCPHeartbeat keeps both UDP and TCP queries redirected. The
// nftables rules tell the two heartbeats apart by their source address.
var sendUDPHeartbeat, sendTCPHeartbeat = heartbeatFrom(address), heartbeatFrom(TCPSource)

// SendHeartbeat keeps a container's DNS queries redirected to the relay, by sending an empty datagram to Port. socket
// must come from Open. Set withTCP if the caller also serves the sockets from OpenTCP. SendHeartbeat makes a single
// non-blocking raw system call, so it is suitable for quiet.Every. Errors are ignored: after Timeout without a
// heartbeat, the queries go to Docker's DNS server again.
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
