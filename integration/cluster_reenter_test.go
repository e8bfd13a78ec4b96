//go:build release

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"

	"stellar.io/stellar/internal/cluster/pki"
)

// TestPromotionIsUndone: a follower behind a NAT is refused. One that the leader can no longer
// dial after it was promoted, as earlier versions left it, follows a server again by itself.
func TestPromotionIsUndone(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, b := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	b.startAgent()
	b.joinAt(server, "192.0.2.1")
	web := server.serve("web", "hostname", "web")
	b.serve("app")
	server.refuses(7, "cannot be a server", "raft", "promote", "b")
	if role, _ := server.roleOf(b); role != "follower" {
		t.Fatalf("after the refusal b is a %s", role)
	}

	// What a promotion of 2bc412c left: a server's certificate and the return marker.
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	serverID := b.certifyAsServer(server)
	marker := `{"aside": "raft.followed-1", "ask": {"` + serverID + `": "192.0.2.1:9640"}}`
	if err := os.WriteFile(filepath.Join(b.dir, "data", "return.json"), []byte(marker), 0o600); err != nil {
		t.Fatal(err)
	}
	b.startAgent()
	b.eventuallyAfter(15*time.Second, "b follows a server again", func() error {
		if s, err := b.follows(); err != nil || !s.Connected {
			return errors.Join(err, errorText("not connected"))
		}
		if role, status := server.roleOf(b); role != "follower" || status != "ready" {
			return errorText(role + " " + status)
		}
		return nil
	})
	b.awaitReady()
	b.asker("app").becomes("web.default.stellar.internal", web.Address)
	if out := server.cli("raft", "peers", "-o", "name"); out != "a\n" {
		t.Errorf("members of Raft:\n%s", out)
	}
}

// TestLeaveAndJoinAnother: nothing of the first cluster stays on the host. The machine may take another
// name only once it has left.
func TestLeaveAndJoinAnother(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	first, second := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	m := in.newNode(nodeOptions{}).atPublic(3)
	first.startAgent()
	first.cli("cluster", "init", "--network", "10.77.0.0/16")
	first.cli("network", "create", "oldnet")
	old := first.serve("oldweb", "hostname", "oldweb")
	second.startAgent("--init")
	second.awaitReady()
	m.startAgent()
	m.joinAt(first, "192.0.2.1")
	m.start("mine")
	m.awaitPacket("mine", old.Address)
	m.asker("mine").becomes("oldweb.default.stellar.internal", old.Address)
	cluster := strings.Fields(first.cli("status"))[3]
	rename := []string{"agent", "config", "set", "node-name", "nas", "--config", writeConfig(t, `data-dir = "`+filepath.Join(m.dir, "data")+`"`)}
	m.refuses(7, "cannot be renamed", rename...)
	m.cli("cluster", "leave", "-y", "--force")
	m.cli(rename...)
	if err := m.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.startAgent("--node-name", "nas")

	token := writeConfig(t, second.token())
	m.refuses(7, "still has that cluster's state (hint: delete that state with `stellar agent reset`", "cluster", "join", "192.0.2.2", "--token-file", token)
	if err := m.containerd.KillTask("default", "mine"); err != nil {
		t.Fatal(err)
	}
	m.eventually("the machine joins the second cluster", func() error {
		_, err := m.run("cluster", "join", "192.0.2.2", "--token-file", token)
		return err
	})
	m.awaitReady()
	second.cli("node", "inspect", "nas")
	web := second.serve("web", "hostname", "web")
	m.start("other")
	m.awaitPacket("other", web.Address)
	resolver := m.asker("other")
	resolver.becomes("web.default.stellar.internal", web.Address)
	resolver.becomes("oldweb.default.stellar.internal")

	left := m.host.Run(t, "sh", "-c", `ip address; ip route show table all; ip rule; ip neighbour show nud permanent; nft list ruleset
		find "$0/data" "$0/run" -type f -exec grep -aH '' {} +`, m.dir) + strings.Join(m.tunnelEndpoints(), "\n")
	for line := range strings.Lines(left) {
		for _, trace := range []string{"10.77.", "192.0.2.1:", "oldnet", "oldweb", cluster} {
			if strings.Contains(line, trace) {
				t.Errorf("%s is left in %.200q", trace, line)
			}
		}
	}
}

// certifyAsServer gives n, whose agent is stopped, a server's certificate. It returns the id of
// the node that has signed it.
func (n *node) certifyAsServer(signer *node) string {
	n.t.Helper()
	check := func(err error) {
		n.t.Helper()
		if err != nil {
			n.t.Fatal(err)
		}
	}
	theirs, err := pki.Open(filepath.Join(signer.dir, "data", "tls"), pki.Options{})
	check(err)
	own, err := pki.Open(filepath.Join(n.dir, "data", "tls"), pki.Options{})
	check(err)
	ca, err := theirs.CA()
	check(err)
	id, _ := own.Identity()
	id.Role, id.Raft = pki.RoleServer, true
	csr, err := own.Request(id)
	check(err)
	der, err := ca.Sign(csr, id, time.Now(), 0)
	check(err)
	check(own.Install(der, nil))
	id, _ = theirs.Identity()
	return string(id.Node)
}

// tunnelEndpoints returns the endpoint and the allowed addresses of each WireGuard peer.
func (m *node) tunnelEndpoints() (out []string) {
	m.t.Helper()
	err := m.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer wg.Close()
		device, err := wg.Device(m.wgName)
		if err != nil {
			return err
		}
		for _, p := range device.Peers {
			out = append(out, p.Endpoint.String())
			for _, allowed := range p.AllowedIPs {
				out = append(out, allowed.String())
			}
		}
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}
