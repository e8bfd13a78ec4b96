//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestComposeSidecarsByName: a sidecar that names its owner's container follows an update, without depends_on. One of
// another project is stopped, so that the new owner gets its port; check names it, and its own `up` brings it back.
func TestComposeSidecarsByName(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	file := func(version string) string {
		return composeServer + `
services:
  app: {<<: *server, restart: unless-stopped, network_mode: "container:vpn", environment: {WHO: app}}
  vpn: {<<: *server, container_name: vpn, ports: ["8080:80", "8081:81"], command: [sleep, infinity], environment: {VERSION: "` + version + `"}}
`
	}
	media := b.project("media", file("1"))
	other := b.project("other", composeServer+`
services:
  tool: {<<: *server, restart: always, network_mode: "container:vpn", command: [sh, -c, "echo tool >/tmp/index.html; exec httpd -f -p 81 -h /tmp"]}
`)
	reported := func(name string) {
		t.Helper()
		b.eventually("check names "+name, func() error {
			if out := b.checkOutput(); !strings.Contains(out, `"sidecar"`) || !strings.Contains(out, name) {
				return errors.New(out)
			}
			return nil
		})
	}
	media.compose("up", "-d")
	other.compose("up", "-d")
	media.write("compose.yaml", file("2"))
	if r := media.compose("up", "-d"); !strings.Contains(r.stderr, "other-tool-1") {
		t.Errorf("no warning about the other project's sidecar: %v", r)
	}
	b.serves(b.outside, "192.0.2.1:8080", "app")
	reported("other-tool-1")
	other.compose("up", "-d")
	b.serves(b.outside, "192.0.2.1:8081", "tool")

	other.compose("down")
	b.nerd("rm", "--force", "vpn") // its sidecar keeps the namespace, and with it the ports
	reported("media-app-1")
	media.compose("up", "-d")
	b.serves(b.outside, "192.0.2.1:8080", "app")
	if out := b.checkOutput(); strings.Contains(out, `"sidecar"`) {
		t.Errorf("after up: %s", out)
	}
}

// TestComposeFixedBeforeAutomatic: a service that starts first leaves a later one its fixed port and address. The
// later one is a DNS server that answers only its subnet, and the first one names it under dns.
func TestComposeFixedBeforeAutomatic(t *testing.T) {
	t.Parallel()
	need.Programs(t, "dnsmasq")
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("home", composeServer+`
services:
  app: {<<: *server, ports: ["8080-8090:80"], dns: [10.57.0.2]}
  hole: {<<: *server, ports: ["8080:80"], depends_on: [app], networks: {default: {ipv4_address: 10.57.0.2}}}
networks:
  default: {ipam: {config: [{subnet: 10.57.0.0/24, ip_range: 10.57.0.0/25}]}}
`)
	d.compose("up", "-d")
	b.serves(b.outside, "192.0.2.1:8080", "hole")
	b.serves(b.outside, "192.0.2.1:8081", "app")

	b.background(b.host, "nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", b.runningPID("home-hole-1")), "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null",
		"--user=root", "--pid-file=", "--log-facility=-", "--no-resolv", "--no-hosts", "--local-service", "--local=/#/", "--host-record=www.example.test,192.0.2.80")
	b.eventually("app gets the server's answer", func() error {
		if out, err := b.shell("home-app-1", "timeout 3 nslookup -type=a www.example.test."); !strings.Contains(out, "192.0.2.80") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}
