//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/internal/testx"
)

// The kernel remembers connections to containers for longer than the cluster remembers their subnet.
func TestCheckAfterNetworkIsRemoved(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token("--role", "node"))
	a.cli("network", "create", "shop")
	a.in("default", "other") // keeps the host's addresses
	b.runContainer(testx.Run{ID: "web", Labels: map[string]string{"stellar.io/network": "shop"}, Args: []string{"/bin/httpd", "-f", "-h", "/bin"}})
	web := b.await("web", "attached").Address
	a.eventually("the host remembers a connection to the container", func() error {
		if out, err := a.host.Output("timeout", "5", "busybox", "wget", "-qO/dev/null", "http://"+web+"/httpd"); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		_, err := a.host.Output("ip", "tcp_metrics", "show", web)
		return err
	})

	paths := filepath.Join(a.dir, "data", reach.PathsFile)
	var stale []byte
	a.eventually("the subnet is saved", func() (err error) {
		stale, err = os.ReadFile(paths)
		if subnet := web[:strings.LastIndex(web, ".")+1]; err == nil && !strings.Contains(string(stale), subnet) {
			return errorText(stale)
		}
		return err
	})

	b.removeContainers("web")
	a.cli("network", "rm", "shop", "--force", "--yes")
	a.eventually("the route is removed", func() error {
		if out, _ := a.host.Output("ip", "route", "get", web); strings.Contains(out, " dev ") { // it fails once the route is gone
			return errorText(out)
		}
		return nil
	})
	a.finds()

	if err := a.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	run := filepath.Join(a.dir, "run")
	out, _ := a.host.Output(binary, "-a", "unix://"+filepath.Join(run, "stellar.sock"), "check", // findings are an error
		"--data-dir", filepath.Join(a.dir, "data"), "--run-dir", run, "--containerd-address", a.containerd.Address)
	if !strings.Contains(out, "agent-down") || strings.Contains(out, "range-overlap") {
		t.Errorf("check without an agent:\n%s", out)
	}
	a.startAgent()
	a.awaitReady()
	a.finds()

	// The file is written in the background, so it can be older than the state.
	if err := os.WriteFile(paths, stale, 0o600); err != nil {
		t.Fatal(err)
	}
	a.finds()
}
