package bridgepin

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules"
)

// Probe confirms to the firewall that a pinned address belongs to its container again, after that container has
// restarted. It needs no privileges, and no method blocks. noderules/pinprobe.go explains the procedure:
//
//  1. Call Begin.
//  2. Ask Docker for the container's address.
//  3. If Docker answers with Addr, call Confirm. Begin must not have been called again in between.
type Probe struct {
	// Socket is the DNS server's socket in the discovery client's network namespace; see dnsrelay.Open.
	Socket    syscall.RawConn
	Addr      netip.Addr
	Container string // the short ID
}

// Begin sends the first probe, and returns the client's own address in the subnet of p.Addr. It fails if the probe has
// not left the client, as when no container has the address.
func (p Probe) Begin() (source netip.Addr, err error) {
	port, _ := noderules.PinProbePorts(p.Container)
	err = p.withInterface(func(socket int, via clientInterface) error {
		source = via.addr
		if err := via.send(socket, p.Addr, port); err != nil {
			return err
		}
		// A probe that waits for ARP could reach a container that takes the address later.
		return via.checkNeighbour(socket, p.Addr)
	})
	return source, err
}

// Confirm sends the second probe.
func (p Probe) Confirm() error {
	_, port := noderules.PinProbePorts(p.Container)
	return p.withInterface(func(socket int, via clientInterface) error { return via.send(socket, p.Addr, port) })
}

func (p Probe) withInterface(use func(socket int, via clientInterface) error) (err error) {
	controlErr := p.Socket.Control(func(fd uintptr) {
		var via clientInterface
		if via, err = interfaceFor(int(fd), p.Addr); err == nil {
			err = use(int(fd), via)
		}
	})
	if err := errors.Join(controlErr, err); err != nil {
		return fmt.Errorf("probe %s: %w", p.Addr, err)
	}
	return nil
}

// clientInterface is a network interface in the namespace of a socket. It is read with ioctls on that socket, because the
// DNS server cannot open a netlink socket there.
type clientInterface struct {
	name  string
	index uint32
	addr  netip.Addr
}

// ifreqAddr is struct ifreq with an IPv4 address.
type ifreqAddr struct {
	name [unix.IFNAMSIZ]byte
	addr unix.RawSockaddrInet4
	_    [unsafe.Sizeof(unix.Ifreq{}) - unix.IFNAMSIZ - unix.SizeofSockaddrInet4]byte
}

// interfaceFor returns the interface whose subnet contains the address.
func interfaceFor(socket int, to netip.Addr) (clientInterface, error) {
	const maxAddrs = 256
	addrs := new([maxAddrs]ifreqAddr)
	ifconf := struct {
		size  int32
		addrs *[maxAddrs]ifreqAddr
	}{int32(unsafe.Sizeof(*addrs)), addrs}
	if err := ioctl(socket, unix.SIOCGIFCONF, unsafe.Pointer(&ifconf)); err != nil {
		return clientInterface{}, fmt.Errorf("list addresses: %w", err)
	}
	for _, own := range addrs[:uintptr(ifconf.size)/unsafe.Sizeof(addrs[0])] {
		found := clientInterface{name: unix.ByteSliceToString(own.name[:]), addr: netip.AddrFrom4(own.addr.Addr)}
		mask := own
		if err := ioctl(socket, unix.SIOCGIFNETMASK, unsafe.Pointer(&mask)); err != nil {
			return clientInterface{}, fmt.Errorf("read the netmask of %s: %w", found.name, err)
		}
		bits, _ := net.IPMask(mask.addr.Addr[:]).Size()
		if !netip.PrefixFrom(found.addr, bits).Contains(to) {
			continue
		}
		request, err := unix.NewIfreq(found.name)
		if err != nil {
			return clientInterface{}, err
		}
		err = unix.IoctlIfreq(socket, unix.SIOCGIFINDEX, request)
		found.index = request.Uint32()
		return found, err
	}
	return clientInterface{}, unix.ENETUNREACH
}

// send sends an empty datagram. It names the interface, because the socket is bound to the loopback interface.
func (i clientInterface) send(socket int, to netip.Addr, port uint16) error {
	via := unix.PktInfo4(&unix.Inet4Pktinfo{Ifindex: int32(i.index), Spec_dst: i.addr.As4()})
	return unix.Sendmsg(socket, nil, via, &unix.SockaddrInet4{Addr: to.As4(), Port: int(port)}, unix.MSG_DONTWAIT|unix.MSG_DONTROUTE)
}

// checkNeighbour returns an error unless the kernel knows the MAC address for addr.
func (i clientInterface) checkNeighbour(socket int, addr netip.Addr) error {
	const complete = 0x02 // ATF_COM
	var arpreq struct {
		addr    unix.RawSockaddrInet4
		mac     unix.RawSockaddr
		flags   int32
		netmask unix.RawSockaddr
		device  [unix.IFNAMSIZ]byte
	}
	arpreq.addr = unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: addr.As4()}
	copy(arpreq.device[:], i.name)
	if err := ioctl(socket, unix.SIOCGARP, unsafe.Pointer(&arpreq)); err != nil {
		return fmt.Errorf("read the ARP entry: %w", err)
	}
	if arpreq.flags&complete == 0 {
		return unix.EHOSTUNREACH
	}
	return nil
}

func ioctl(socket int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(socket), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
