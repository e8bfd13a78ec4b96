package procfs

import (
	"iter"
	"net/netip"
	"strings"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nsx"
)

// Listener is a program that listens at a published port.
type Listener[Owner comparable] struct {
	publish.Entry[Owner]
	Program string // as returned by SocketOwner
}

// Listeners yields the programs in the calling thread's network namespace whose listening sockets conflict with a
// published port. The caller gets resolvers from publish.LocalResolvers. The iteration stops after an error.
func Listeners[Owner comparable](ports *publish.Table[Owner], resolvers []netip.AddrPort) iter.Seq2[Listener[Owner], error] {
	return func(yield func(Listener[Owner], error) bool) {
		if len(ports.ByOwner()) == 0 {
			return // reading all sockets takes tens of milliseconds
		}
		for table, protocol := range map[string]uint8{"tcp": unix.IPPROTO_TCP, "tcp6": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "udp6": unix.IPPROTO_UDP} {
			for s, err := range Sockets(table) {
				if err != nil {
					yield(Listener[Owner]{}, err)
					return
				}
				if protocol == unix.IPPROTO_TCP && s.State != Listening || s.State == Established {
					continue
				}
				for _, e := range ports.At(protocol, s.Local.Port()) {
					if !e.Covers(s.Local, resolvers) {
						continue
					}
					if program := SocketOwner(s.Inode); !publish.Reserves(program) && !yield(Listener[Owner]{e, program}, nil) {
						return
					}
				}
			}
		}
	}
}

// ListensOn reports whether a TCP or UDP server in a network namespace has bound exactly the address addr.
func ListensOn(namespace int, addr netip.Addr) (listens bool, err error) {
	err = nsx.Do(netns.NsHandle(namespace), func() error {
		for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
			for s, err := range Sockets(table) {
				if err != nil {
					return err
				}
				isUnconnectedUDP := strings.HasPrefix(table, "udp") && s.State != Established
				if s.Local.Addr().Unmap() == addr && (s.State == Listening || isUnconnectedUDP) {
					listens = true
					return nil
				}
			}
		}
		return nil
	})
	return listens, err
}

// BoundSockets returns the local addresses of all listening sockets in a network namespace. protocol is "tcp" or "udp".
func BoundSockets(namespace int, protocol string) (sockets []netip.AddrPort, err error) {
	err = nsx.Do(netns.NsHandle(namespace), func() error {
		for _, table := range []string{protocol, protocol + "6"} {
			for s, err := range Sockets(table) {
				if err != nil {
					return err
				}
				if protocol == "udp" || s.State == Listening {
					sockets = append(sockets, s.Local)
				}
			}
		}
		return nil
	})
	return sockets, err
}
