package portadmin

import (
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

func TestCorrectedTargetPort(t *testing.T) {
	t.Parallel()
	f := ipam.PortForward{
		ListenPort: ipam.ListenPort{Node: "server", Protocol: unix.IPPROTO_TCP, Port: 222, Count: 1},
		Network:    "edge", Target: "gitea", TargetPort: 222, AllowFrom: "203.0.113.7",
	}
	command := func(port string) string {
		return "stellar port rm 222/tcp --node server && stellar port add 222/tcp gitea:" + port + " --network edge --node server --allow-from 203.0.113.7"
	}
	for want, published := range map[string][]publish.Port{
		command("2222"):                         {{Protocol: unix.IPPROTO_TCP, HostPort: 222, Container: 2222}},
		"if you mean port 80: " + command("80"): nil,
	} {
		got := withCorrectedPort(cause.Finding{}, f, []uint16{80, 2222}, published)
		if got.Mend != want {
			t.Errorf("got %+v, want the fix %q", got, want)
		}
	}
}
