package dockernet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestRemovedContainerFailsConversion(t *testing.T) {
	t.Parallel()
	for _, ran := range []bool{true, false} {
		s := newSituation(t)
		s.converted()
		s.action, s.containers[0].running = api.DockerRevert, ran
		d := s.decide()
		c := conversionOf([]decision{d}, s.host)
		if got := c.failureMessages(s.host, s.host); len(got) > 0 {
			t.Errorf("a container that still exists: %q", got)
		}
		if got := strings.Join(c.failureMessages(s.host, host{}), ""); strings.Contains(got, "the container db ran before") != ran {
			t.Errorf("a removed container that ran (%t): %q", ran, got)
		}
	}
}

func TestRevertWithFixedMAC(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		version, mac string
		uncertain    bool
	}{
		{"26.1.5", "02:42:0a:40:01:82", true},
		{"26.1.5", "02:42:ac:11:00:02", false},
		{"26.1.5", "6e:11:22:33:44:55", false},
		{"28.0.0", "6e:11:22:33:44:55", true},
		{"28.0.0", "00:11:22:33:44:55", false},
	} {
		s := newSituation(t)
		s.converted()
		s.action, s.info.ServerVersion = api.DockerRevert, tt.version
		s.containers[0].endpoints["shop_front"] = endpoint{fixedMAC: tt.mac}
		o := outcomeOf("shop_front", s.decide(), s.saved, s.host, s.host)
		if o.Blocked == "" || (o.UncertainMACs["db"] == tt.mac) != tt.uncertain {
			t.Errorf("%+v: without the caller's consent, the outcome is %+v", tt, o)
		}
		s.replaceableMACs = []string{"db"}
		if restarts := conversionOf([]decision{s.decide()}, s.host).member("db") != nil; restarts != tt.uncertain {
			t.Errorf("%+v: with the caller's consent, the revert restarts the container: %t", tt, restarts)
		}
	}
}

func TestConversionLeavesConnectedNetwork(t *testing.T) {
	t.Parallel()
	s := newSituation(t)
	c := Cluster{Networks: map[string]StellarNetwork{s.stellar.Name: s.stellar}, Connected: map[string]string{"shop_front": "shop-front"}}
	for _, current := range []network{s.current, {}} {
		s.networks["shop_front"] = current
		d := decide(s.request, records{}, c, s.host)
		if o := outcomeOf("shop_front", d, record{}, s.host, s.host); d.replacement != nil || d.record.Name != "" || o.Changed {
			t.Errorf("the decision is %q, and the outcome %+v", d.summary(), o)
		}
	}
}

func TestRefuseUnreadableDataRoot(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := refuseUnreadableDataRoot(root); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("a hidden data-root: %v", err)
	}
	if err := os.Mkdir(filepath.Join(root, "containers"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := refuseUnreadableDataRoot(root); err != nil {
		t.Errorf("a data-root without containers: %v", err)
	}
}
