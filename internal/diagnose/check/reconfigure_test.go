package check

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

func TestConfigChange(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "ip", "sh")
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `ip link set lo up; ip address add 192.0.2.1/32 dev lo
		ip link add docker0 type bridge; ip link add former0 group 147 type bridge`)
	var other net.Listener
	if err := host.Do(func() (err error) { other, err = net.Listen("tcp", "127.0.0.1:9100"); return err }); err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	for _, tt := range []struct{ key, value, refusal string }{
		{"metrics-listen", "127.0.0.1:9100", "listens on port 9100"},
		{"metrics-listen", "0.0.0.0:9100", "listens on port 9100"},
		{"metrics-listen", "192.0.2.1:9100", ""},
		{"metrics-listen", "192.0.2.9:9642", "no interface has the address"},
		{"metrics-listen", "0.0.0.0:9640", "another listener"},
		{"metrics-listen", "0.0.0.0:9642", ""},
		{"metrics-listen", "", ""},
		{"web.listen", "127.0.0.1:9100", "listens on port 9100"},
		{"web.listen", "127.0.0.1:9643", ""},
		{"listen", "[::]:9100", "listens on port 9100"},
		{"listen", "0.0.0.0:9642", "another listener"},
		{"listen", "192.0.2.9:9640", ""},
		{"listen", "192.0.2.0/24", ""},
		{"listen", "eth7", "no address of this host matches eth7"},
		{"advertise", "10.0.0.0/8", "no address of this host matches"},
		{"metrics-listen", "lo:9100", "listens on port 9100"},
		{"metrics-listen", "eth7", "no address of this host matches eth7"},
		{"bridge", "docker0", "not Stellar's bridge"},
		{"bridge", "lo", "not Stellar's bridge"},
		{"bridge", "former0", ""},
		{"bridge", "new0", ""},
	} {
		old, next := config.DefaultConfig(), config.DefaultConfig()
		text, err := config.Set("", tt.key, tt.value)
		if err == nil {
			err = config.Decode("test", []byte(text), &next)
		}
		if err != nil {
			t.Fatal(err)
		}
		err = host.Do(func() error { return ConfigChange(old, next) })
		wrongOutcome := (err == nil) != (tt.refusal == "")
		wrongMessage := err != nil && !strings.Contains(err.Error(), tt.refusal)
		if wrongOutcome || wrongMessage {
			t.Errorf("%s %s: %v; want %q", tt.key, tt.value, err, tt.refusal)
		}
	}

	inUse, renamed := config.DefaultConfig(), config.DefaultConfig()
	inUse.Bridge = "former0"
	if err := host.Do(func() error { return ConfigChange(inUse, renamed) }); err == nil || !strings.Contains(err.Error(), "former0 exists") {
		t.Errorf("another name for a bridge that exists: %v", err)
	}

	// One bad key does not block the change of another.
	old := config.DefaultConfig()
	old.MetricsListen = hostport.At(netip.MustParseAddrPort("127.0.0.1:9100"))
	next := old
	next.MTU = 1400
	if err := host.Do(func() error { return ConfigChange(old, next) }); err != nil {
		t.Error(err)
	}
}
