package listening

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestEvaluate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, addresses, sockets string
		message, fix             string // empty if the port is open
		otherPorts               []uint16
	}{
		{name: "all IPv4 addresses", addresses: "10.64.0.2", sockets: "127.0.0.1:80 0.0.0.0:80"},
		{name: "all addresses", addresses: "10.64.0.2", sockets: "[::]:80"},
		{name: "Docker's address", addresses: "10.64.0.2 172.18.0.2", sockets: "[::ffff:172.18.0.2]:80"},
		{
			name: "loopback", addresses: "10.64.0.2", sockets: "[::1]:80 127.0.0.1:80 0.0.0.0:81",
			message: "the program listens only on 127.0.0.1:80, [::1]:80", fix: "listen on 0.0.0.0:80",
		},
		{
			name: "another network's address", addresses: "10.64.0.2", sockets: "10.65.0.2:80",
			message: "the program listens only on 10.65.0.2:80", fix: "listen on 0.0.0.0:80",
		},
		{
			name: "only IPv4", addresses: "fd00::2", sockets: "0.0.0.0:80",
			message: "the program listens only on 0.0.0.0:80", fix: "listen on [::]:80",
		},
		{
			name: "other ports", addresses: "10.64.0.2", sockets: "[::]:81 0.0.0.0:82 0.0.0.0:81 127.0.0.1:83",
			message: "no program of web listens on port 80/tcp; clients can connect only at port 81, 82",
			fix:     "connect to a port", otherPorts: []uint16{81, 82},
		},
		{
			name: "only Docker's resolver", addresses: "10.64.0.2", sockets: "127.0.0.11:80 127.0.0.11:41234",
			message: "no program of web listens on port 80/tcp", fix: "start the program",
		},
	} {
		port := Port{Owner: "web", Protocol: "tcp", Number: 80}
		for a := range strings.FieldsSeq(tt.addresses) {
			port.Addresses = append(port.Addresses, netip.MustParseAddr(a))
		}
		var sockets []netip.AddrPort
		for s := range strings.FieldsSeq(tt.sockets) {
			sockets = append(sockets, netip.MustParseAddrPort(s))
		}
		got := port.Evaluate(sockets)
		isRight := got.Finding.Message == tt.message && strings.Contains(got.Finding.Mend, tt.fix)
		if !isRight || got.Socket.IsValid() != (tt.message == "") || !slices.Equal(got.OtherPorts, tt.otherPorts) {
			t.Errorf("%s: got %+v", tt.name, got)
		}
	}
}
