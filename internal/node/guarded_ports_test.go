package node

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
)

func TestOnlyNamedMetricsAddressIsOpenToContainers(t *testing.T) {
	t.Parallel()
	for listen, want := range map[string]struct{ guardsOwn, guardsOthers bool }{
		"127.0.0.1:9642":    {guardsOwn: true},
		"[::1]:9642":        {guardsOwn: true},
		"0.0.0.0:9642":      {guardsOwn: true, guardsOthers: true},
		"[::]:9642":         {guardsOwn: true, guardsOthers: true},
		"192.168.1.11:9642": {},
		"[fd00::11]:9642":   {},
	} {
		cfg := config.DefaultConfig()
		cfg.Listen, cfg.MetricsListen = hostport.At(netip.MustParseAddrPort("192.168.1.11:9640")), hostport.At(netip.MustParseAddrPort(listen))
		cfg.DataDir, cfg.NodeName = t.TempDir(), "a"
		n, err := New(Options{Config: cfg})
		if err != nil {
			t.Fatal(err)
		}
		guarded := n.guardedPorts()
		if !slices.Contains(guarded, n.ListenAddress()) || slices.Contains(guarded, cfg.MetricsAddress()) != want.guardsOwn {
			t.Errorf("metrics at %s: containers are kept from %v", listen, guarded)
		}
		if _, guardsOthers := guardedMetricsPort(cfg); guardsOthers != want.guardsOthers {
			t.Errorf("metrics at %s: the other nodes' metrics are guarded: %t", listen, guardsOthers)
		}
	}
}
