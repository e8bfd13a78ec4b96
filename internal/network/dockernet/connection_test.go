package dockernet

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const iccOption = "com.docker.network.bridge.enable_icc"

// TestOptionsAfterUpgrade starts with the file of an earlier release, which has connected a network with any option but enable_icc.
func TestOptionsAfterUpgrade(t *testing.T) {
	t.Parallel()
	for option, tt := range map[string]struct{ value, network, problem string }{
		"gateway_mode_ipv4": {value: "isolated", problem: "it has gateway_mode_ipv4=isolated"},
		"sealed":            {value: "true", network: "proxy"},
	} {
		b := newConnectionBed(t)
		b.must(os.WriteFile(filepath.Join(b.dir, ConnectionFile), []byte(`{"proxy": {"network": "proxy", "cluster": "one", "seen": {"id": "aaaa"}}}`), 0o600))
		b.network.Store(&networkFields{Name: "proxy", ID: "aaaa", Driver: "bridge", Options: map[string]string{"com.docker.network.bridge." + option: tt.value}})
		b.wantProblem(b.newKeeper(), tt.problem)
		b.setPID("") // The verdict must also hold at the next boot, before dockerd answers.
		b.wantNetwork(b.newKeeper(), "proxy", "aaaa", tt.network)
	}
}

func TestSavedICCSuspends(t *testing.T) {
	t.Parallel()
	b := newConnectionBed(t)
	b.must(os.WriteFile(filepath.Join(b.dir, ConnectionFile), []byte(`{"proxy": {"network": "proxy", "cluster": "one", "seen": {"id": "aaaa", "iccDisabled": true}}}`), 0o600))
	b.wantNetwork(b.newKeeper(), "proxy", "aaaa", "")
}

func TestRefuseUnknownOption(t *testing.T) {
	t.Parallel()
	later := defaultNetwork("proxy")
	later.Options = map[string]string{"com.docker.network.bridge.sealed": "true"}
	if err := (connections{}).refuseUnknownOption("proxy", network{}, later); !strings.Contains(fmt.Sprint(err), "unknown option com.docker.network.bridge.sealed") {
		t.Errorf("a new connection gives %v", err)
	}
	if err := (connections{"proxy": {}}).refuseUnknownOption("proxy", later); err != nil {
		t.Errorf("an existing connection gives %v", err)
	}
}
