package procfs_test

import (
	"io"
	"net"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/testx"
)

func TestListensOn(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "ip", "link", "set", "lo", "up")
	for _, tt := range []struct {
		name string
		open func() (io.Closer, error)
		want bool
	}{
		{"TCP server", func() (io.Closer, error) { return net.Listen("tcp4", "127.0.0.1:80") }, true},
		{"UDP server", func() (io.Closer, error) { return net.ListenPacket("udp4", "127.0.0.1:80") }, true},
		{"server on all addresses", func() (io.Closer, error) { return net.Listen("tcp4", ":80") }, false},
		{"UDP client", func() (io.Closer, error) { return net.Dial("udp4", "127.0.0.1:80") }, false},
	} {
		var socket io.Closer
		if err := ns.Do(func() (err error) { socket, err = tt.open(); return err }); err != nil {
			t.Fatal(err)
		}
		if got, err := procfs.ListensOn(ns.FD, netip.MustParseAddr("127.0.0.1")); got != tt.want || err != nil {
			t.Errorf("%s: %t, %v", tt.name, got, err)
		}
		_ = socket.Close() // Nothing was written.
	}
}
