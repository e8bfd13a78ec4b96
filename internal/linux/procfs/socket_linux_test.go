package procfs_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/testx"
)

// TestSockets: each table lists the sockets of the calling thread's namespace, and no others.
func TestSockets(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "ip", "link", "set", "lo", "up")
	for _, tc := range []struct {
		table, network, local string
		state                 uint8
	}{
		{"tcp", "tcp4", "127.0.0.2:8001", procfs.Listening},
		{"tcp6", "tcp6", "[::1]:8002", procfs.Listening},
		{"udp", "udp4", "127.0.0.1:8003", procfs.Established},
		{"udp6", "udp6", "[::1]:8004", procfs.Established},
	} {
		want := procfs.Socket{Local: netip.MustParseAddrPort(tc.local), State: tc.state}
		var got []procfs.Socket
		err := ns.Do(func() (err error) {
			var socket io.Closer
			if tc.state == procfs.Listening {
				socket, err = net.Listen(tc.network, tc.local)
			} else {
				want.Remote = netip.AddrPortFrom(want.Local.Addr(), 9)
				socket, err = net.DialUDP(tc.network, net.UDPAddrFromAddrPort(want.Local), net.UDPAddrFromAddrPort(want.Remote))
			}
			if err != nil {
				return err
			}
			for s, readErr := range procfs.Sockets(tc.table) {
				err = errors.Join(err, readErr)
				if procfs.SocketOwner(s.Inode) == "" {
					t.Errorf("%s: no owner for inode %s", tc.table, s.Inode)
				}
				s.Inode = ""
				if s.Remote.Addr().IsUnspecified() {
					s.Remote = netip.AddrPort{}
				}
				got = append(got, s)
			}
			return errors.Join(err, socket.Close())
		})
		if err != nil || !slices.Equal(got, []procfs.Socket{want}) {
			t.Errorf("%s: got %v, %v; want %v", tc.table, got, err, want)
		}
	}
}
