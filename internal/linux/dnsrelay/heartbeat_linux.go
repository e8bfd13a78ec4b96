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

// SendHeartbeat sends an empty datagram that keeps a container's DNS queries redirected to Stellar. The socket must
// come from Open. Set withTCP to redirect TCP queries too; the caller must then serve the sockets from OpenTCP.
//
// Send errors are safe to ignore: if no heartbeat arrives for Timeout, Docker's DNS server takes over again.
//
// SendHeartbeat makes just one non-blocking raw system call, so it can run in a quiet.Every callback.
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
