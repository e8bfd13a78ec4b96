package trace

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/probe"
)

func TestConnection(t *testing.T) {
	t.Parallel()
	open, refused := probe.Result{Outcome: probe.Answered}, probe.Result{Outcome: probe.Refused}
	unreachable := probe.Result{Outcome: probe.Unreachable, Err: syscall.EHOSTUNREACH}
	for _, tt := range []struct {
		name, address, sockets string
		result                 probe.Result
		code, says             string
	}{
		{"open", "10.64.0.2", "0.0.0.0:80", open, "", "is open"},
		{"open through the container's own NAT", "10.64.0.2", "", open, "", "is open"},
		{"loopback", "10.64.0.2", "[::ffff:127.0.0.1]:80 0.0.0.0:81", refused, cause.PortClosed, "only on 127.0.0.1:80"},
		{"other ports", "10.64.0.2", "0.0.0.0:82 0.0.0.0:81 0.0.0.0:81", refused, cause.PortClosed, "only at port 81, 82"},
		{"only Docker's resolver", "10.64.0.2", "127.0.0.11:41234", refused, cause.PortClosed, "no program of the container listens on port 80/tcp"},
		{"only IPv4", "fd00::2", "0.0.0.0:80", refused, cause.PortClosed, "only on 0.0.0.0:80"},
		{"rejected", "10.64.0.2", "[::]:80", refused, cause.PortClosed, "although a program listens"},
		{"dropped", "10.64.0.2", "10.64.0.2:80", probe.Result{Outcome: probe.Silent}, cause.PacketsLost, "is dropped"},
		{"unreachable", "10.64.0.2", "", unreachable, cause.PacketsLost, "no route to host"},
	} {
		end := api.TraceEnd{Address: netip.MustParseAddr(tt.address)}
		var sockets []netip.AddrPort
		for s := range strings.FieldsSeq(tt.sockets) {
			sockets = append(sockets, netip.MustParseAddrPort(s))
		}
		listener := Listener(&Facts{Local: end, Port: 80}, sockets)
		got := WithConnection(api.Trace{}, Connection("", netip.AddrPortFrom(end.Address, 80), tt.result), &listener, nil)
		if h := got.Hops[0]; h.Code != tt.code || !strings.Contains(h.Detail, tt.says) {
			t.Errorf("%s: %+v, want code %q and %q", tt.name, h, tt.code, tt.says)
		}
	}
}
