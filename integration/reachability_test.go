package integration

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// reachabilityTable returns the column titles of the table in docs/security.md, and its cells by row.
func reachabilityTable(t *testing.T) (columns []string, rows map[string][]string) {
	t.Helper()
	page, err := os.ReadFile("../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Who can reach a container")
	section, _, _ = strings.Cut(section, "\n## ")
	rows = map[string][]string{}
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(strings.ReplaceAll(strings.Trim(line, "| \n"), "`", ""), " | ")
		if columns == nil {
			columns = cells[1:]
		} else {
			rows[cells[0]] = cells[1:]
		}
	}
	return columns, rows
}

// source is somebody who opens connections.
type source struct {
	in      func(func() error) error // runs a function in its namespace
	address string                   // "": the kernel's choice
	private bool                     // it calls the host from a private address
}

// dial reports whether a TCP connection to target is accepted. It waits long only if it should be.
func (s source) dial(target string, want bool) bool {
	d := net.Dialer{Timeout: time.Second}
	if want {
		d.Timeout = wait.Timeout
	}
	if s.address != "" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(s.address)}
	}
	return s.in(func() error {
		c, err := d.Dial("tcp4", target)
		if err != nil {
			return err
		}
		return c.Close()
	}) == nil
}

// containerSource starts a container in a network.
func (n *node) containerSource(network, id string, private bool) source {
	n.t.Helper()
	n.in(network, id)
	ns, err := netns.GetFromPid(n.pidOf(id))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = ns.Close() })
	return source{in: func(f func() error) error { return nsx.Do(ns, f) }, private: private}
}

// TestWhoReachesAContainer tries every cell of the table in docs/security.md with real
// connections, in the default and in a named network. The node's FORWARD policy is DROP.
func TestWhoReachesAContainer(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables")
	const host, private, listed, public = "192.0.2.1", "192.168.7.9", "198.51.100.9", "203.0.113.9"
	lan := testx.NewLAN(t, 3)
	lan.Hosts[0].Run(t, "iptables", "-P", "FORWARD", "DROP")
	a, b := newSiteNode(t, lan, 0, nodeOptions{}), newSiteNode(t, lan, 1, nodeOptions{})
	form([]*node{a, b})
	a.cli("network", "create", "back")
	for _, address := range []string{private, listed, public} {
		lan.Outside.Run(t, "ip", "address", "add", address+"/32", "dev", "lo")
	}
	lan.Outside.Run(t, "ip", "route", "add", "172.16.0.0/12", "via", host)
	var config string
	a.eventually("a client is added", func() (err error) {
		config, err = a.run("client", "add", "laptop", "--via", "a")
		return err
	})
	laptop := newLaptop(t, lan.Hosts[2], config)

	networks := []string{"default", "back"}
	members, targets := map[string][]source{}, map[string]endpoint{}
	for i, network := range networks {
		a.runContainer(testx.Run{ID: "web-" + network, Labels: map[string]string{
			"stellar.io/network": network, "stellar.io/publish": fmt.Sprintf("%d:80,private:%d:80,127.0.0.1:%d:80", 8000+10*i, 8001+10*i, 8002+10*i),
		}})
		targets[network] = a.await("web-"+network, "attached")
		a.echo("web-"+network, ":80")
		members[network] = []source{a.containerSource(network, "near-"+network, true), b.containerSource(network, "far-"+network, false)}
	}
	laptop.reaches(a, targets["default"].Address)

	columns, rows := reachabilityTable(t)
	ports := map[string]int{"port 80:80": 8000, "port private:80:80": 8001, "port 127.0.0.1:80:80": 8002}
	walk := func(column int) {
		var wg sync.WaitGroup
		defer wg.Wait()
		for i, network := range networks {
			sources := map[string][]source{
				"the container's host":                            {{in: a.host.Do}},
				"another node":                                    {{in: b.host.Do}},
				"a container of the same network":                 members[network],
				"a container of another network, without a grant": members[networks[1-i]],
				"a laptop or phone, to default":                   {{in: laptop.host.Do}},
				"a machine with a private address":                {{in: lan.Outside.Do, address: private}},
				"a machine in 198.51.100.0/24":                    {{in: lan.Outside.Do, address: listed}},
				"any other machine":                               {{in: lan.Outside.Do, address: public}},
			}
			if len(rows) != len(sources) {
				t.Fatalf("the table has %d rows, the test %d", len(rows), len(sources))
			}
			for row, list := range sources {
				if len(rows[row]) != len(columns) {
					t.Fatalf("row %q is %q", row, rows[row])
				}
				if strings.HasSuffix(row, "to default") && network != "default" {
					continue
				}
				target := targets[network].Address + ":80"
				if port, ok := ports[columns[column]]; ok {
					target = fmt.Sprintf("%s:%d", host, port+10*i)
					if row == "the container's host" && strings.Contains(columns[column], "127.0.0.1") {
						target = fmt.Sprintf("127.0.0.1:%d", port+10*i)
					}
				}
				for _, s := range list {
					want, ok := map[string]bool{"yes": true, "no": false, "by source": s.private}[rows[row][column]]
					wg.Go(func() {
						if got := s.dial(target, want); !ok || got != want {
							t.Errorf("%s → %s (network %s, %s): connected %t, the table says %q", row, columns[column], network, target, got, rows[row][column])
						}
					})
				}
			}
		}
	}

	// A new cluster and a new network admit no outside machine.
	walk(slices.Index(columns, "address, none"))
	a.finds()
	for column, title := range columns {
		allowFrom, isAddress := strings.CutPrefix(title, "address, ")
		if _, isPort := ports[title]; isPort {
			allowFrom = "none"
		} else if !isAddress {
			t.Fatalf("the test does not know the column %q", title)
		}
		for _, network := range networks {
			b.cli("network", "set", network, "--allow-from", allowFrom)
			a.followed(network)
		}
		walk(column)
		if isAddress {
			checkIngressDiagnosis(a, b, allowFrom, public, rows["any other machine"][column] == "yes")
		}
	}

	// The limits hold without an agent.
	_ = a.stopAgent(syscall.SIGKILL)
	walk(slices.Index(columns, "address, none"))
}

// checkIngressDiagnosis: `trace` on either node names the rule for an outside source, and `check`
// warns of networks that accept any.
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
