package cniplugin

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/pendingdel"
)

func queueOf(address string) pendingdel.Queue {
	return pendingdel.Beside(strings.TrimPrefix(address, "unix://"))
}

func queuedAt(t *testing.T, address string) []pendingdel.Del {
	t.Helper()
	all, err := queueOf(address).List()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestDelWithoutAgentIsQueued(t *testing.T) {
	t.Parallel()
	a := start(t)
	mustSucceed(t, a.run(t, call{command: "ADD"}))
	added := a.added[0]
	for plugin, ipamOnly := range map[string]bool{"stellar-cni": false, "stellar-cni-ipam": true} {
		address := a.address + "-" + plugin
		down := map[string]any{"address": address}
		mustSucceed(t, a.run(t, call{plugin: plugin, command: "DEL", keys: down, ipam: down}))
		want := []pendingdel.Del{{Network: added.Network, ContainerID: added.ContainerID, Ifname: added.Ifname, NetNS: added.NetNS, IPAMOnly: ipamOnly}}
		if diff := cmp.Diff(want, queuedAt(t, address)); diff != "" {
			t.Errorf("%s: queued DELs (-want +got):\n%s", plugin, diff)
		}
	}
	// Stellar has been purged, or its agent has not run since the boot.
	mustSucceed(t, a.run(t, call{command: "DEL", keys: map[string]any{"address": "unix:///nonexistent/s"}}))
}

func TestAddCancelsQueuedDel(t *testing.T) {
	t.Parallel()
	a := start(t)
	a.Fail("DelAttachment", api.Errorf(api.CodeNotInitialized, "no cluster yet"))
	mustSucceed(t, a.run(t, call{command: "DEL"}))
	if queued := queuedAt(t, a.address); len(queued) != 1 {
		t.Fatalf("queued DELs: %v, want one", queued)
	}
	mustSucceed(t, a.run(t, call{command: "ADD"}))
	if queued := queuedAt(t, a.address); len(queued) != 0 {
		t.Errorf("queued DELs after an ADD: %v", queued)
	}
}

func TestDelFailsIfItCannotBeQueued(t *testing.T) {
	t.Parallel()
	a := start(t)
	address := a.address + "-down"
	if err := os.WriteFile(string(queueOf(address)), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	e := a.run(t, call{command: "DEL", keys: map[string]any{"address": address}}).Error()
	if e == nil || e.Code != 11 || !strings.Contains(e.Msg, "cannot be queued") {
		t.Errorf("DEL: %+v, want code 11", e)
	}
}
