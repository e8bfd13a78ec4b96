package hostaddr

import (
	"errors"
	"testing"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestMonitor: each change that Uplinks depends on is reported, and without the subscription
// every call reports one.
func TestMonitor(t *testing.T) {
	t.Parallel()
	host := testx.NewNetNS(t)
	host.Run(t, "ip", "link", "add", "one", "type", "veth", "peer", "name", "two")
	changed, stop := monitor(t.Context(), netns.NsHandle(host.FD))
	defer stop()
	until := func(what string, want bool) {
		t.Helper()
		wait.Until(t, what, func() error {
			if changed() != want {
				return errors.New("not yet")
			}
			return nil
		})
	}
	until("the first call", true)
	for _, script := range []string{"ip address add 192.0.2.1/24 dev one", "ip link set one name new", "ip link del new"} {
		until("no change before "+script, false)
		host.Run(t, "sh", "-ec", script)
		until(script, true)
	}
	stop()
	if first, second := changed(), changed(); !first || !second {
		t.Error("no change is reported without a subscription")
	}
}
