package portadmin

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

func TestParseForward(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ port, target, want, wantErr string }{
		{"2222", "git:22", "2222/tcp git:22", ""},
		{" 2222/TCP ", "Git:22 ", "2222/tcp git:22", ""},
		{"27015-27020/udp", "game", "27015-27020/udp game:27015-27020", ""},
		{"53", "dns:5353/udp", "53/udp dns:5353", ""},
		{"0.0.0.0:80", "web.default.stellar.internal", "80/tcp web.default:80", ""},
		{"private:5432", "db", "private:5432/tcp db:5432", ""},
		{"127.0.0.1:8000-8001", "web:80-81", "127.0.0.1:8000-8001/tcp web:80-81", ""},
		{"[::]:80", "web", "", "IPv4"},
		{"80/tcp", "web/udp", "", "the target for"},
		{"80", "172.16.0.2:80", "", "is an address"},
		{"80", "", "", "invalid target"},
		{"80,81", "web", "", "one port"},
		{"0", "web:80", "", "cannot forward"},
		{"8000-8001", "web:80", "", "must have the same size"},
		{"1-2000", "web", "", "cannot forward"},
		{"80/sctp", "web", "", "cannot forward"},
	} {
		f, err := parseForward("a", tt.port, tt.target)
		if tt.wantErr != "" || err != nil {
			if tt.wantErr == "" || err == nil || !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("%q to %q: error %v, want %q", tt.port, tt.target, err, tt.wantErr)
			}
			continue
		}
		if d := describe(forwards.Route{PortForward: f}); d.Listen()+" "+d.Destination() != tt.want {
			t.Errorf("%q to %q is %s %s, want %s", tt.port, tt.target, d.Listen(), d.Destination(), tt.want)
		}
	}
}

func TestRefusalBeginsWithReasonAndLimit(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 5000)
	for _, tt := range []struct{ port, target, want string }{
		{"1-2000", "web", "cannot forward so many ports in one range: 2000 (maximum 1024)"},
		{"8000-8001", "web:80", "the port ranges must have the same size: the listening range has 2, and the target's range has 1"},
		{"70000", "web", "cannot forward this port: type a number from 1 to 65535"},
		{"80", "web:" + long, "cannot forward this port: type a number from 1 to 65535"},
		{"80/" + long, "web", "cannot forward this protocol: type tcp or udp"},
		{long + ":80", "web", "invalid address before the port: type an IPv4 address"},
		{"80", long, "the DNS name is too long: 5000 characters (maximum 173)"},
		{"80", long[:64], "a label of the DNS name is too long: 64 characters (maximum 63)"},
		{"80", long + ":1:2", "invalid target: type NAME or NAME:PORT"},
	} {
		_, err := parseForward("a", tt.port, tt.target)
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) || strings.Contains(err.Error(), long[:50]) {
			t.Errorf("%.20q to %.20q: got %.200v, want %q", tt.port, tt.target, err, tt.want)
		}
	}
}

// TestFindOtherProtocol: the refusal of a port without its protocol must not read as if that port were closed.
func TestFindOtherProtocol(t *testing.T) {
	t.Parallel()
	udp, err := parseListen("server", "34197/udp")
	if err != nil {
		t.Fatal(err)
	}
	_, err = Find([]ipam.PortForward{{ListenPort: udp}}, "server", "34197")
	if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Code != api.CodeNotFound || !strings.Contains(refusal.Hint, "34197/udp") {
		t.Errorf("got %#v", err)
	}
}
