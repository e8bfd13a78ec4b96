package catalog

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

func (n *testNode) damageReports() {
	if err := os.WriteFile(filepath.Join(n.cfg.DataDir, fileName), []byte("{"), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) isListed() bool {
	return n.keeper.Load().published.Load().networks[ipam.DefaultNetwork].isListed
}

func TestFirstReportWithoutDocker(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		err     error
		damaged bool
		hint    string // if it is empty, both nodes must list all containers without a warning
	}{
		{"idle", dockerstate.ErrStopped, false, ""},
		{"lost", dockerstate.ErrStopped, true, "systemctl start docker"},
		{"slow", context.DeadlineExceeded, false, "systemctl status docker"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a, b := newTestNodes(t)
			a.dockerErr = tt.err
			if tt.damaged {
				a.damageReports()
			}
			for _, n := range []*testNode{a, b} {
				n.switchOn()
				n.start()
			}
			ofNerdctl := running("proxy", "10.1.0.2")
			ofNerdctl.Namespace = "default"
			b.connect(running("web", "10.1.1.2"))
			a.connect(ofNerdctl)
			if tt.hint != "" {
				a.warns(tt.hint)
				if a.keeper.Load().published.Load().networks[ipam.DefaultNetwork].own != nil {
					t.Error("the node reports a list that may lack Docker's containers")
				}
				return
			}
			if b.count() != 2 || a.count() != 2 {
				t.Error("a list is incomplete")
			}
			if got := fmt.Sprint(a.keeper.Load().Checks()); strings.Contains(got, "docker") {
				t.Errorf("an idle Docker causes a warning: %s", got)
			}
		})
	}
}

func TestLossOutlastsRestarts(t *testing.T) {
	t.Parallel()
	a, _ := newTestNodes(t)
	a.damageReports()
	a.switchOn()
	a.start()
	a.stop() // This agent has never learned the networks.
	for restart := range 2 {
		a.start()
		a.connect(running("proxy", "10.1.0.2"))
		a.warns("node b has not reported")
		if a.isListed() {
			t.Errorf("restart %d: the socket serves a list without node b", restart)
		}
		a.stop()
	}
}

func TestLossEnds(t *testing.T) {
	t.Parallel()
	a, _ := newTestNodes(t)
	a.damageReports()
	a.switchOn()
	a.start()
	a.connect()
	a.warns("node b has not reported")
	a.apply(ipam.SetNetwork{Name: ipam.DefaultNetwork, Discovery: new(false)})
	wait.Until(t, "the saved reports are deleted", func() error {
		if files, err := os.ReadDir(a.cfg.DataDir); len(files) > 0 || err != nil {
			return fmt.Errorf("%v remains: %w", files, err)
		}
		return nil
	})
	a.switchOn()
	a.warns("node b has not reported")
	if !a.isListed() {
		t.Error("a new socket waits for a node whose report was never lost")
	}
}
