//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// awaitFindings waits until `check` reports exactly these codes and subjects, and returns its text. It
// ignores that the containers of startHomes share a name.
func (n *node) awaitFindings(want string, flags ...string) (text string) {
	n.t.Helper()
	n.eventually(n.name+" finds "+want, func() error {
		var r struct {
			Items []struct{ Code, Subject, Message, Mend string }
			Nodes []struct{ Error string }
		}
		out, _ := n.run(append([]string{"check", "-o", "json"}, flags...)...) // findings are an error
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&r); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var got []string
		text = ""
		for _, f := range r.Items {
			if f.Code != "name-shared" {
				got, text = append(got, f.Code+" "+f.Subject), text+f.Message+"\n    "+f.Mend+"\n"
			}
		}
		for _, node := range r.Nodes {
			if node.Error != "" {
				got = append(got, node.Error)
			}
		}
		if strings.Join(got, ", ") != want {
			return fmt.Errorf("it finds %q:\n%s", got, text)
		}
		return nil
	})
	n.t.Logf("%s: %s", n.name, text)
	return text
}

// TestCheckHealthyHomes: with two homes nothing is found, whoever asks, and nodes reach named
// and internal networks by every path.
func TestCheckHealthyHomes(t *testing.T) {
	t.Parallel()
	h := startHomes(t, "")
	h.server.cli("network", "create", "vault", "--internal")
	vault := h.d.in("vault", "safe").Address
	for _, m := range h.machines() {
		m.awaitFindings("", "--all-nodes")
		m.eventually(m.name+" reaches an internal network", func() error {
			_, err := m.host.Output("ping", "-c", "1", "-W", "1", vault)
			return err
		})
		for _, to := range h.machines() {
			if to != m {
				m.cli("trace", h.address[m], h.address[to])
			}
		}
	}
	for _, ends := range [][]string{{"a", vault}, {"b", vault}, {"b", "d"}, {"a", "b"}} {
		h.c.cli(append([]string{"trace"}, ends...)...)
	}
	for container, host := range map[string]string{h.address[h.b]: "d", h.address[h.d]: "a"} {
		if out, err := h.c.run("trace", container, host); err == nil || !strings.Contains(out, "Cause: "+cause.PathClosed) {
			t.Errorf("from a container to the programs of node %s: %v\n%s", host, err, out)
		}
	}
	if out, err := h.b.run("trace", vault, "a"); err == nil || !strings.Contains(out, "network-apart") {
		t.Errorf("from an internal network to another node: %v\n%s", err, out)
	}
	h.b.cli("trace", h.address[h.b], h.address[h.d], "--probe")
	h.b.cli("ping", "-c", "1", "d")
	h.server.cli("connectivity", "test")
}

// TestCheckEvents: check names each ordinary event as what it is.
func TestCheckEvents(t *testing.T) {
	t.Parallel()
	h := startHomes(t, "")
	wall := func(rules string) {
		h.second.router.Run(t, "nft", "add table ip wall; delete table ip wall; table ip wall { chain f { type filter hook forward priority 0; "+rules+"; }; }")
	}
	says := func(text string, words ...string) {
		t.Helper()
		for _, word := range words {
			if !strings.Contains(text, word) {
				t.Errorf("no %q in:\n%s", word, text)
			}
		}
		if strings.Contains(text, "raft recover") || strings.Contains(text, "192.168.1.") {
			t.Errorf("advice that does harm, or an address of another home:\n%s", text)
		}
	}
	traces := func(m *node, from, to *node, want string) {
		t.Helper()
		if out, _ := m.run("trace", h.address[from], h.address[to], "-o", "json"); !strings.Contains(out, `"`+want+`"`) || want != "udp-filtered" && strings.Contains(out, "udp-filtered") {
			t.Errorf("the trace does not name %s alone:\n%s", want, out)
		}
	}
	healthy := func() {
		for _, m := range []*node{h.d, h.b, h.server} {
			m.awaitFindings("")
		}
	}
	healthy()
	// Silence proves nothing about a peer that has never answered a probe.
	h.d.sees(h.server, "ready tunnel alive")
	h.server.sees(h.d, "ready tunnel alive")
	h.b.sees(h.d, "ready relay alive")

	wall("meta l4proto udp drop")
	if out, _ := h.d.run("check"); !strings.Contains(out, "udp-filtered") {
		t.Errorf("the first check after UDP was blocked:\n%s", out)
	}
	says(h.d.awaitFindings("udp-filtered a"), "192.0.2.1:9640", "the relay to b, c")
	says(h.server.awaitFindings("udp-filtered d"))
	says(h.b.awaitFindings("udp-filtered d"))
	traces(h.b, h.b, h.d, "udp-filtered")

	wall("meta l4proto tcp drop")
	says(h.d.awaitFindings("port-filtered a"), "192.0.2.1:9640")
	wall("drop")
	says(h.d.awaitFindings("peer-unreachable a, no-leader raft"), "192.0.2.1:9640", "stellar cluster join ADDRESS")
	h.d.eventually("status names the port", func() error {
		out, _ := h.d.run("status")
		if !strings.Contains(out, "a at 192.0.2.1:9640") || strings.Contains(out, "recover") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	wall("accept")
	healthy()

	_ = h.d.stopAgent(syscall.SIGKILL) // the error is the signal
	says(h.server.awaitFindings("agent-down d"))
	says(h.b.awaitFindings("agent-down d"))
	traces(h.b, h.b, h.d, "agent-down")
	h.d.startAgent()
	healthy()

	h.d.powerOff()
	says(h.server.awaitFindings("peer-unreachable d"))
	says(h.b.awaitFindings("peer-unreachable d"))
	traces(h.b, h.b, h.d, "peer-unreachable")
	if out, err := h.b.run("check", "--all-nodes"); err == nil || strings.Contains(out+err.Error(), "192.168.1.14") {
		t.Errorf("all nodes: %v\n%s", err, out)
	}
	h.d.powerOn()
	healthy()

	h.server.powerOff()
	says(h.d.awaitFindings("peer-unreachable a, no-leader raft"), "the relay to b, c")
	h.server.powerOn()
	healthy()
}

// TestCheckNamesOwnFirewall bans a home on a server that has just booted, and so has never seen the home's address.
func TestCheckNamesOwnFirewall(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(20), 14)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	near, far := server.serve("near").Address, home.serve("far").Address
	home.awaitPacket("far", near)

	server.powerOff()
	server.host.Run(t, "nft", "table ip crowdsec { set bans { type ipv4_addr; elements = { 192.0.2.20, 192.0.2.99 }; }; "+
		"chain input { type filter hook input priority -10; ip saddr @bans drop; }; }")
	server.powerOn()
	const ban = "port-filtered nftables chain ip crowdsec input (CrowdSec)"
	text := server.awaitFindings(ban)
	if !strings.Contains(text, "(192.0.2.20)") || !strings.Contains(text, "ip saddr @bans drop") {
		t.Errorf("check names no address or no rule:\n%s", text)
	}
	server.eventually("trace names the ban", func() error {
		if out, _ := server.run("trace", server.name, far); !strings.Contains(out, "ip saddr @bans drop") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	if text := home.awaitFindings("peer-unreachable a, no-leader raft"); !strings.Contains(text, "the firewall of node a") {
		t.Errorf("the home does not name the server's firewall:\n%s", text)
	}

	_, fix, _ := strings.Cut(strings.TrimSpace(text), "\n")
	server.host.Run(t, "sh", "-ec", strings.ReplaceAll(fix, "sudo ", ""))
	home.awaitPacket("far", near)
	server.awaitFindings("")

	home.powerOff()
	server.awaitFindings("peer-unreachable b")
}
