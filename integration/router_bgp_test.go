//go:build release

package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// neighbourConf is another router, which puts what it learns by BGP into its kernel.
const neighbourConf = `router id 192.0.2.2;
protocol device { }
protocol kernel { ipv4 { import none; export all; }; }
protocol bgp router1 {
  local 192.0.2.2 as 64513;
  neighbor 192.0.2.1 as 64512;
  connect delay time 1; connect retry time 1; error wait time 1, 2;
  ipv4 { import all; export none; };
}
`

// routersPage returns the block of docs/routers.md that begins with a line, as a file with the test's addresses.
func routersPage(t *testing.T, dir, first string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/routers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "\n"+first+"\n")
	text, _, ended := strings.Cut(rest, "```")
	if !found || !ended {
		t.Fatalf("docs/routers.md has no block that begins with %q", first)
	}
	text = strings.NewReplacer("10.64.0.0/12", "172.16.0.0/12", "198.51.100.", "192.0.2.").Replace(text)
	return fileIn(t, dir, strings.Fields(first)[1], text)
}

func fileIn(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, filepath.Base(name))
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// speakerDir is a directory that the user frr can write: its daemons give up root's rights.
func speakerDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "bgp")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if out, err := exec.Command("chown", "frr:frr", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// startBird runs BIRD in a namespace, until stop is called or the test ends.
func startBird(t *testing.T, n *node, host *testx.NetNS, dir, conf string) (stop func()) {
	t.Helper()
	return n.background(host, "bird", "-f", "-c", conf, "-s", filepath.Join(dir, "bird.ctl"), "-P", filepath.Join(dir, "bird.pid"))
}

// startFRR runs FRR's daemons in a namespace, zebra first. Each reads of the file what is its own.
func startFRR(t *testing.T, n *node, host *testx.NetNS, dir, conf string, daemons ...string) (stop func()) {
	t.Helper()
	var stops []func()
	for _, daemon := range daemons {
		stops = append(stops, n.background(host, "/usr/lib/frr/"+daemon, "-u", "frr", "-g", "frr", "-f", conf, "-i", filepath.Join(dir, daemon+".pid"), "-z", filepath.Join(dir, "zserv.api"), "--vty_socket", dir, "-P", "0"))
		if daemon == "zebra" {
			n.eventually("zebra listens", func() error {
				_, err := os.Stat(filepath.Join(dir, "zserv.api"))
				return err
			})
		}
	}
	return func() {
		for _, stop := range slices.Backward(stops) {
			stop()
		}
	}
}

// TestRouterBGP: the documented BIRD and FRR beside a router's agent tell a neighbour of exactly the
// subnets, also of a new one, and containers are reached from there.
func TestRouterBGP(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bird", "/usr/lib/frr/bgpd")
	for _, speaker := range []struct {
		name, file string
		start      func(t *testing.T, n *node, host *testx.NetNS, dir, conf string) func()
	}{{"BIRD", "# /etc/bird/bird.conf", startBird}, {"FRR", "! /etc/frr/frr.conf", func(t *testing.T, n *node, host *testx.NetNS, dir, conf string) func() {
		return startFRR(t, n, host, dir, conf, "zebra", "bgpd")
	}}} {
		t.Run(speaker.name, func(t *testing.T) {
			t.Parallel()
			s := testx.NewSwitches(t, 2)
			neighbour := testx.NewNetNS(t)
			s.Router.Run(t, "ip", "link", "add", "eth3", "type", "veth", "peer", "name", "eth0", "netns", neighbour.Name)
			s.Router.Run(t, "ip", "address", "add", "192.0.2.1/24", "dev", "eth3")
			s.Router.Run(t, "ip", "link", "set", "eth3", "up")
			neighbour.Run(t, "ip", "address", "add", "192.0.2.2/24", "dev", "eth0")
			neighbour.Run(t, "ip", "link", "set", "eth0", "up")
			s.Router.Run(t, "ip", "route", "add", "172.30.0.0/16", "via", "192.168.1.200") // not the cluster's

			a := newRoutedNode(t, s, 0, "[routes]\nrouter = \"192.168.1.2\"")
			a.startAgent("--init", "--allow-from", "192.0.2.0/24") // the neighbour's address is public
			a.awaitReady()
			gw := newRouter(t, s.Router)
			gw.startAgent()
			gw.join(a, a.token())
			dir := speakerDir(t)
			speaker.start(t, gw, s.Router, dir, routersPage(t, dir, speaker.file))
			other := t.TempDir()
			startBird(t, gw, neighbour, other, fileIn(t, other, "bird.conf", neighbourConf))
			learnt := func(want ...string) {
				t.Helper()
				a.eventually("the neighbour learns the subnets", func() error {
					var got []string
					out := neighbour.Run(t, "ip", "-4", "route", "show", "proto", "bird")
					for line := range strings.Lines(out) {
						got = append(got, strings.Join(strings.Fields(line)[:3], " "))
					}
					if !slices.Equal(got, want) {
						return errorText(out)
					}
					return nil
				})
			}
			learnt("172.16.0.0/22 via 192.0.2.1")
			b := newRoutedNode(t, s, 1, "[routes]\nrouter = \"192.168.2.2\"")
			b.startAgent()
			b.join(a, a.token())
			began := time.Now()
			learnt("172.16.0.0/22 via 192.0.2.1", "172.16.4.0/22 via 192.0.2.1")
			t.Logf("a node has joined: its subnet is at the neighbour after %s", time.Since(began).Round(time.Millisecond))
			neighbour.Run(t, "ip", "route", "add", "default", "via", "192.0.2.1")
			neighbour.Run(t, "ping", "-c1", "-W", pingWait, b.start("cb").Address)

			a.cli("network", "create", "big", "--subnet", "10.99.0.0/16")
			a.cli("network", "create", "staging", "--subnet", "172.31.0.0/24")
			all := []string{
				"10.99.0.0/26 via 192.0.2.1", "10.99.0.64/26 via 192.0.2.1", "172.16.0.0/22 via 192.0.2.1", "172.16.4.0/22 via 192.0.2.1",
				"172.31.0.0/26 via 192.0.2.1", "172.31.0.64/26 via 192.0.2.1",
			}
			learnt(all...)

			gw.stopAgent(9)
			time.Sleep(2 * time.Second)
			learnt(all...)
		})
	}
}
