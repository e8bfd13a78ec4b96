//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const killedProject = composeServer + `services:
  db: {<<: *server, environment: {WHO: db}, restart: %s, networks: {default: {aliases: [sql]}}}
  backup: {<<: *server, command: [sleep, infinity], network_mode: "service:db"}
networks:
  default: {name: shared_net, external: true}
`

// newKilledProject returns killedProject with the given restart policy. Its external network exists only in Stellar, so
// `stellar compose up` makes it a managed network.
func (b *node) newKilledProject(restart string) *composeDir {
	b.cli("network", "create", "shared-net", "--subnet-prefix", "24")
	return b.project("shop", fmt.Sprintf(killedProject, restart))
}

// killAtEachStep repeatedly starts a project in a managed network, and reverts that network. Each revert is interrupted at
// a later Docker API call, by killing the CLI, the agent or dockerd. The agent must then complete the revert without a
// further command from the user.
func killAtEachStep(t *testing.T, l *homelab) {
	var proxy dockerProxy
	b := l.newHost(t, proxy.serve)
	b.initCluster()
	project := b.newKilledProject(drawOne(l.rand, `"no"`, "unless-stopped", "always"))
	victims, turn := []string{"command", "agent", "dockerd"}, l.rand.IntN(3)
	for step := 1; ; step++ {
		project.compose("up", "-d")
		b.docker("create", "--name", "idle", "--network", "shared_net", testx.BusyboxName, "sleep", "infinity")
		b.awaitConversion(true)
		before := b.recordSettings()

		release := make(chan struct{})
		held := proxy.holdAt(step, l.oneIn(2), release)
		killed := b.killWhenHeld(b.command("/", binary, "docker", "revert", "--yes"), victims[(turn+step)%len(victims)], held, release)
		b.awaitConversion(false)
		if err := unlisted(t, before, b.recordSettings(), append(conversionAllowances(), managedAllowances("shared_net")...)...); err != nil {
			t.Errorf("step %d: %v", step, err)
		}
		// A revert makes at least seven calls: it stops two containers, removes and creates the network, connects a
		// container, and starts two containers.
		if !killed && step <= 7 {
			t.Errorf("only %d steps were interrupted", step-1)
		}
		if !killed {
			return
		}
		proxy.intercept.Store(nil)
		b.docker("rm", "--force", "idle", "shop-backup-1", "shop-db-1")
		b.docker("network", "rm", "shared_net")
	}
}

// killWhenHeld runs cmd, and kills the victim as soon as the proxy blocks an API call. The victim is "command", "agent"
// or "dockerd". A killed daemon is restarted, as under systemd. The result is false if cmd exits before any call is
// blocked.
func (b *node) killWhenHeld(cmd *exec.Cmd, victim string, held <-chan string, release chan<- struct{}) bool {
	b.t.Helper()
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		close(release)
		if err != nil {
			b.t.Fatalf("%v: %s", err, &output)
		}
		return false
	case call := <-held:
		b.t.Logf("killing the %s at %s", victim, call)
	}
	switch victim {
	case "agent":
		_ = b.stopAgent(syscall.SIGKILL) // The error only reports that the agent was killed.
		defer b.awaitReady()
		defer b.startAgent()
	case "dockerd":
		b.daemon.stop(syscall.SIGKILL)
		defer b.daemon.start(b)
	}
	// Always kill the command too. Otherwise compose could start containers that the agent has wrongly left stopped.
	_ = cmd.Process.Kill() // Kill fails harmlessly if the command has already exited.
	b.t.Logf("the interrupted command ended with: %v", <-ended)
	close(release)
	return true
}

// awaitConversion waits until the agent has finished converting networks. It then checks that the test's containers
// work. Pass true to expect a Stellar-managed network, or false to expect an ordinary Docker network.
func (b *node) awaitConversion(managed bool) {
	b.t.Helper()
	b.eventually("the conversion is complete", func() error {
		if _, err := os.Stat(filepath.Join(b.dir, "data", "docker-conversion.json")); err == nil {
			return errors.New("the agent still has its file")
		}
		return nil
	})
	running := strings.Fields(b.docker("ps", "--format", "{{.Names}}"))
	if err := sameNames(running, "shop-backup-1", "shop-db-1"); err != nil || b.isManaged("shared_net") != managed {
		b.t.Fatalf("the network is managed: %t, want %t; the running containers: %v\n%s", b.isManaged("shared_net"), managed, err, b.tail())
	}
	b.eventually("the sidecar reaches the alias", func() error {
		_, err := b.daemon.do("exec", "shop-backup-1", "timeout", "5", "wget", "-qO-", "http://sql/")
		return err
	})
}
