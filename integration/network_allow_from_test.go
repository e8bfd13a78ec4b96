package integration

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// testAllowFrom gives the networks default and back each kind of --allow-from, and connects from outside the cluster.
// The diagnosis must agree with the connections.
func testAllowFrom(t *testing.T, a, b *node) {
	const private, listed, public = "192.168.7.9", "198.51.100.9", "203.0.113.9"
	sources := []string{private, listed, public}
	for _, address := range sources {
		a.outside.Run(t, "ip", "address", "add", address+"/32", "dev", "lo")
	}
	a.outside.Run(t, "ip", "route", "add", "172.16.0.0/12", "via", "192.0.2.1")
	targets := map[string]string{}
	for _, network := range []string{"default", "back"} {
		targets[network] = a.in(network, "web-"+network).Address + ":80"
		a.echo("web-"+network, ":80")
	}
	for _, tt := range []struct {
		allowFrom string
		admitted  []string
	}{
		{"none", nil},
		{"any", sources},
		{"private", []string{private}},
		{"198.51.100.0/24", []string{listed}},
	} {
		var probes sync.WaitGroup
		for network, target := range targets {
			if tt.allowFrom != "none" { // That is the default.
				b.cli("network", "set", network, "--allow-from", tt.allowFrom)
				a.followed(network)
			}
			for _, source := range sources {
				probes.Go(func() {
					want := slices.Contains(tt.admitted, source)
					if got := a.acceptsFromOutside(source, target, want); got != want {
						t.Errorf("%s to network %s under --allow-from %s: connected %t, want %t", source, network, tt.allowFrom, got, want)
					}
				})
			}
		}
		probes.Wait()
		checkIngressDiagnosis(a, b, tt.allowFrom, public, slices.Contains(tt.admitted, public))
	}
}

// acceptsFromOutside reports whether a TCP connection from an outside address is accepted. It waits long only if that
// is expected.
func (n *node) acceptsFromOutside(source, target string, expected bool) bool {
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	if expected {
		dialer.Timeout = wait.Timeout
	}
	return n.outside.Do(func() error {
		conn, err := dialer.Dial("tcp4", target)
		if err != nil {
			return err
		}
		return conn.Close()
	}) == nil
}

// checkIngressDiagnosis checks that `trace` on either node names the rule for an outside source, and that `check`
// warns of networks that accept any source.
func checkIngressDiagnosis(a, b *node, allowFrom, source string, open bool) {
	a.t.Helper()
	for _, n := range []*node{a, b} {
		for _, target := range []string{"web-default", "web-back"} {
			code, text := n.causeOf(source, target)
			if open != (code == "") || !open && code != "allow-from" || !strings.Contains(text, "--allow-from "+allowFrom) {
				a.t.Errorf("trace %s %s on %s under --allow-from %s:\n%s", source, target, n.name, allowFrom, text)
			}
		}
	}
	var report struct {
		Items []struct{ Code, Subject string }
	}
	out, _ := a.run("check", "-o", "json") // findings are in the output
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		a.t.Fatalf("%v: %s", err, out)
	}
	want := map[bool]string{true: "[{allow-from back} {allow-from default}]", false: "[]"}[allowFrom == "any"]
	if got := fmt.Sprint(report.Items); got != want {
		a.t.Errorf("check under --allow-from %s finds %s, want %s", allowFrom, got, want)
	}
}
