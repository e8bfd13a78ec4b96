//go:build release

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

// The IPv6 addresses of a single node's LAN.
const portsHost6, portsClient6 = "2001:db8:1::1", "2001:db8:1::fe"

func (n *node) addIPv6LAN() {
	n.t.Helper()
	n.host.Run(n.t, "ip", "address", "add", portsHost6+"/64", "dev", "eth0", "nodad")
	n.outside.Run(n.t, "ip", "address", "add", portsClient6+"/64", "dev", "lan", "nodad")
}

// awaitPorts waits until the API lists these ports and this reason for a container. A port that is
// open to IPv6 clients ends in " 6".
func (n *node) awaitPorts(name, reason string, want ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprint(name, " has the ports ", want), func() error {
		return n.ask(func(ctx context.Context, c *client.Client) error {
			endpoints, err := c.Endpoints(ctx, "")
			for _, e := range endpoints {
				if e.Name != name {
					continue
				}
				var got []string
				for _, p := range e.Ports {
					mapping, _, _ := strings.Cut(p.String(), "/")
					got = append(got, mapping+map[bool]string{true: " 6"}[p.IPv6])
				}
				if !slices.Equal(got, want) || !strings.Contains(e.Reason, reason) || reason == "" && e.Reason != "" {
					return fmt.Errorf("%q, reason %q", got, e.Reason)
				}
				return nil
			}
			return errors.Join(errors.New("no endpoint"), err)
		})
	})
}

// TestIPv6RunPorts: each form of `stellar run -p` serves its families. With IPv6 off, those for IPv6 get a
// warning, and open later.
func TestIPv6RunPorts(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	b.addIPv6LAN()
	flags := strings.Fields("-d --name web -p 8080:7000 -p 0.0.0.0:8081:7000 -p [::]:8082:7000 -p [::]::7000 -p 0.0.0.0:8083:7000 -p [::]:8083:7000 -p [" + portsHost6 + "]:8084:7000")
	out, code := b.stellarRun(append(flags, runServer...)...)
	const waiting = "port [::]:8082:7000/tcp is not published until the container has an IPv6 address"
	if code != 0 || !strings.Contains(out, "stellar: warning: "+waiting) {
		t.Fatalf("exit code %d\n%s", code, out)
	}
	b.awaitPorts("web", waiting, "8080:7000", "8083:7000", "0.0.0.0:8081:7000", "[::]:8082:7000", "[::]:61000:7000", "["+portsHost6+"]:8084:7000")
	b.answers(b.outside, "192.0.2.1:8083")

	b.cli("cluster", "set", "ipv6=on", "--yes")
	b.awaitPorts("web", "", "8080:7000 6", "8083:7000 6", "0.0.0.0:8081:7000", "[::]:8082:7000 6", "[::]:61000:7000 6", "["+portsHost6+"]:8084:7000 6")
	for _, port := range []string{"8080", "8082", "8083", "8084", "61000"} {
		if seen := b.answers(b.outside, "["+portsHost6+"]:"+port); seen != portsClient6 {
			t.Errorf("port %s: the container sees %s", port, seen)
		}
	}
	for _, closed := range []string{"[" + portsHost6 + "]:8081", "192.0.2.1:8082"} {
		if out, err := b.outside.Output("timeout", "2", probe, "call", closed); err == nil {
			t.Errorf("%s answers %s", closed, out)
		}
	}
	b.serve("second", "-p", "[::]:8081:7000")
	b.awaitPorts("second", "", "[::]:8081:7000 6")

	// nerdctl itself stores 0.0.0.0 for a mapping without an address.
	b.lines(slices.Concat(strings.Fields("run -d --name plain --pull=never --net none -l stellar.io/network=true -p 9000:7000 -p [::]:9001:7000"), runServer)...)
	b.awaitPorts("plain", "", "9000:7000 6", "[::]:9001:7000 6")
	b.answers(b.outside, "["+portsHost6+"]:9000")
}

// TestIPv6ComposePorts: a compose file's ports at IPv6 addresses are published, and 0.0.0.0 stays IPv4.
func TestIPv6ComposePorts(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	b.addIPv6LAN()
	d := b.project("shop", `services:
  web:
    image: `+testx.ProbeName+`
    pull_policy: never
    stop_signal: SIGKILL
    container_name: web
    command: [/bin/probe, serve, "0.0.0.0:7000"]
    ports: ["8080:7000", "0.0.0.0:8081:7000", "[::]:8082:7000", "0.0.0.0:8083:7000", "[::]:8083:7000", "[::1]:8084:7000"]
`)
	r := d.compose("up", "-d")
	for _, warning := range []string{"port [::]:8082:7000/tcp is not published until", "port [::1]:8084:7000/tcp is not published"} {
		if !strings.Contains(r.stderr, warning) {
			t.Errorf("no warning %q in %v", warning, r)
		}
	}
	b.cli("cluster", "set", "ipv6=on", "--yes")
	b.awaitPorts("web", "Linux cannot forward from ::1", "8080:7000 6", "8083:7000 6", "0.0.0.0:8081:7000", "[::]:8082:7000 6", "[::1]:8084:7000")
	b.answers(b.outside, "["+portsHost6+"]:8082")
}
