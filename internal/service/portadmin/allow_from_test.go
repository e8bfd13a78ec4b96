package portadmin

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func restrictedPort(list ipam.AllowFrom) api.PortForward {
	listen := ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 2222, Count: 1}
	return Describe(ipam.PortForward{ListenPort: listen, Network: "code", Target: "git", TargetPort: 22, AllowFrom: list})
}

// The fix for an unlisted client keeps the list, and adds only that client.
func TestUnlistedClient(t *testing.T) {
	t.Parallel()
	const add = "stellar port add 2222/tcp git:22 --network code --node server --allow-from "
	for list, want := range map[ipam.AllowFrom]string{
		"":                       "",
		"192.0.2.0/24":           "",
		"none":                   add + "192.0.2.7",
		"private,203.0.113.0/24": add + "private,203.0.113.0/24,192.0.2.7",
	} {
		got := UnlistedFinding(restrictedPort(list), netip.MustParseAddr("192.0.2.7"))
		if got.Mend != want || want != "" && !strings.HasSuffix(got.Message, string(list)) {
			t.Errorf("list %q: got %+v, want the fix %q", list, got, want)
		}
	}
}

// The fix for a private or loopback port admits one more client, and not everybody.
func TestReopenCommand(t *testing.T) {
	t.Parallel()
	const add = " --node server && stellar port add 5432/tcp db:5432 --network code --node server --allow-from "
	for port, want := range map[string]string{
		"private:5432":   "stellar port rm 5432/tcp" + add + "private,192.0.2.7",
		"127.0.0.1:5432": "stellar port rm 127.0.0.1:5432/tcp" + add + "192.0.2.7",
	} {
		f, err := parseForward("server", port, "db")
		f.Network = "code"
		if got := reopenCommand(f, netip.MustParseAddr("192.0.2.7")); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", port, got, err, want)
		}
	}
}

// The hint to remove a port names the allow-list that the removal would delete.
func TestTakenHint(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		stored, given ipam.AllowFrom
		suffix        string
	}{
		{"private", "", "add it with --allow-from private"},
		{"private", "none", "stellar port rm 2222/tcp --node server"},
		{"", "", "stellar port rm 2222/tcp --node server"},
	} {
		if got := takenHint(restrictedPort(tt.stored), tt.given); !strings.HasSuffix(got, tt.suffix) {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// The commands that give a port another target must not drop its allow-list.
func TestNamesakeFixKeepsAllowList(t *testing.T) {
	t.Parallel()
	const want = "stellar port add 2222/tcp git:22 --network code --node server --pin home" // Without the flag, the list stays.
	if got := PinCommand(restrictedPort("203.0.113.0/24"), "home"); got != want {
		t.Errorf("the fix is %s", got)
	}
}

// The host's firewall is judged for a client that the port admits.
func TestListedClient(t *testing.T) {
	t.Parallel()
	for list, want := range map[ipam.AllowFrom]string{"": publicClient.String(), "203.0.113.0/24": "203.0.113.1", "203.0.113.9/32": "203.0.113.9", "none": ""} {
		if got, ok := listedClient(list, publicClient); ok != (want != "") || ok && got.String() != want {
			t.Errorf("list %q: got %s, %t, want %q", list, got, ok, want)
		}
	}
}
