package integration

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// pid returns the process of a container, 0 if it does not run.
func (b *node) pid(name string) int {
	b.t.Helper()
	pid, _ := strconv.Atoi(strings.TrimSpace(b.nerd("inspect", "-f", "{{if .State.Running}}{{.State.Pid}}{{end}}", name))) // 0 for no number
	return pid
}

// TestComposeSidecars: after the crash of their owner, the agent restarts the sidecar that has a restart policy.
// check names the other one, and `up` repairs it. A stopped sidecar stays stopped.
func TestComposeSidecars(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("media", composeServer+`
services:
  vpn: {<<: *server, restart: always, ports: ["8080:80", "8081:81"], command: [sleep, infinity]}
  app: {<<: *server, restart: unless-stopped, network_mode: "service:vpn", environment: {WHO: app}}
  manual: {<<: *server, network_mode: "service:vpn", command: [sh, -c, "echo manual >/tmp/index.html; exec httpd -f -p 81 -h /tmp"]}
  stopped: {<<: *server, restart: always, network_mode: "service:vpn", command: [sleep, infinity]}
`)
	d.compose("up", "-d")
	d.compose("stop", "stopped")
	if err := syscall.Kill(b.runningPID("media-vpn-1"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	b.eventually("check names the sidecar", func() error {
		if out := b.checkOutput(); !strings.Contains(out, "nerdctl restart media-manual-1") || strings.Contains(out, "media-app-1") {
			return errors.New(out)
		}
		return nil
	})
	b.serves(b.outside, "192.0.2.1:8080", "app")
	if pid := b.pid("media-stopped-1"); pid != 0 {
		t.Error("the stopped sidecar runs")
	}
	d.compose("up", "-d", "vpn")
	b.serves(b.outside, "192.0.2.1:8081", "manual")
	if out := b.checkOutput(); strings.Contains(out, `"sidecar"`) {
		t.Errorf("after up: %s", out)
	}

	d.inNetworkOf("media-vpn-1", "nft", "flush", "ruleset")
	if out := b.checkOutput(); !strings.Contains(out, `"container-dns"`) {
		t.Errorf("without the rules for 127.0.0.11: %s", out)
	}
	b.cli("endpoint", "repair", "media-vpn-1")
	b.eventually("127.0.0.11 answers", func() error {
		_, err := b.shell("media-vpn-1", "nslookup -type=a vpn. 127.0.0.11")
		return err
	})
}

// inNetworkOf runs a program of the host in a container's network namespace.
func (b *node) inNetworkOf(name string, args ...string) {
	b.t.Helper()
	if r := b.output(b.command("/", "nsenter", append([]string{fmt.Sprintf("--net=/proc/%d/ns/net", b.runningPID(name))}, args...)...)); r.code != 0 {
		b.t.Fatal(r)
	}
}

func (b *node) runningPID(name string) int {
	b.t.Helper()
	pid := b.pid(name)
	if pid <= 1 {
		b.t.Fatalf("%s does not run", name)
	}
	return pid
}
