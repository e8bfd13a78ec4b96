package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/sshd"
)

func (n *node) addressEnv() string {
	return "STELLAR_ADDRESS=unix://" + filepath.Join(n.dir, "run", "stellar.sock")
}

// startSSHD gives the node's host an sshd whose `stellar` calls the node's agent.
func (n *node) startSSHD(listen string) *sshd.Server {
	n.t.Helper()
	return sshd.Start(n.t, sshd.Config{Netns: n.host.Path, Listen: listen, Env: []string{n.addressEnv()}, Programs: []string{binary}})
}

// sshCommand is a command of the CLI on a node's host, with an ssh that trusts one server.
type sshCommand struct {
	*exec.Cmd
	t              testing.TB
	stdout, stderr bytes.Buffer
}

func (n *node) startWithSSH(server *sshd.Server, args ...string) *sshCommand {
	n.t.Helper()
	cmd, start := n.host.Command(binary, args...)
	c := &sshCommand{Cmd: cmd, t: n.t}
	cmd.Env = append(append(os.Environ(), raceOptions, n.addressEnv()), server.ClientEnv()...)
	cmd.Stdout, cmd.Stderr = &c.stdout, &c.stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no terminal, and a group to interrupt
	if err := start(); err != nil {
		n.t.Fatal(err)
	}
	return c
}

// ends waits for the command, and checks its exit code and output.
func (c *sshCommand) ends(code int, want ...string) {
	c.t.Helper()
	_ = c.Wait() // the exit code is checked below
	out := c.stderr.String() + c.stdout.String()
	c.t.Logf("stellar %s\n%s", strings.Join(c.Args[1:], " "), out)
	if got := c.ProcessState.ExitCode(); got != code {
		c.t.Fatalf("exit code %d, want %d", got, code)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			c.t.Errorf("the output lacks %q", text)
		}
	}
	if strings.Contains(out, "STELLAR1-") || strings.Contains(out, "\x1b") {
		c.t.Error("the output has a token or an escape sequence")
	}
}

// fails is ends for a command that may end at any step.
func (c *sshCommand) fails() {
	c.t.Helper()
	err := c.Wait()
	c.t.Logf("%s%s", &c.stderr, &c.stdout)
	if err == nil {
		c.t.Error("the command has succeeded")
	}
}

// allTokens returns the cluster's tokens in any state.
func (n *node) allTokens() (tokens []api.Token) {
	n.t.Helper()
	if err := n.ask(func(ctx context.Context, c *client.Client) (err error) { tokens, err = c.Tokens(ctx); return err }); err != nil {
		n.t.Fatal(err)
	}
	return tokens
}

// awaitNoValidToken waits far less than the five minutes after which the commands' tokens expire.
func (n *node) awaitNoValidToken() {
	n.t.Helper()
	n.eventually("no token is valid", func() error {
		for _, token := range n.allTokens() {
			if token.State == api.TokenValid {
				return fmt.Errorf("%s is", token.ID)
			}
		}
		return nil
	})
}

// interruptsJoin runs a join that hangs on another node or the server n, and presses Ctrl-C once n
// has a token for it.
func (n *node) interruptsJoin(on *node, server *sshd.Server, args ...string) {
	n.t.Helper()
	before := len(n.allTokens())
	command := on.startWithSSH(server, args...)
	n.eventually("there is a new token", func() error {
		if len(n.allTokens()) == before {
			return errors.New("none")
		}
		return nil
	})
	if err := syscall.Kill(-command.Process.Pid, syscall.SIGINT); err != nil {
		n.t.Fatal(err)
	}
	command.fails()
	n.awaitNoValidToken()
}

// TestNodeAdd joins machines whose agents run already, over the real sshd: b by `node add`, and
// home, behind a NAT, by `cluster join --ssh`. packaging.TestNodeAdd covers the installation.
func TestNodeAdd(t *testing.T) {
	t.Parallel()
	need.Root(t)
	in := newLab(t)
	a, b := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(3), 10)
	a.startAgent("--init")
	b.startAgent("--init")
	home.startAgent()
	a.awaitReady()
	b.awaitReady()
	sshdA, sshdB := a.startSSHD("192.0.2.1:22"), b.startSSHD("192.0.2.2:2222")

	a.startWithSSH(sshdB, "node", "add", "root@remote").ends(7, "root@remote is a member of another cluster")
	b.startWithSSH(sshdA, "cluster", "join", "--ssh", "root@remote").ends(7, "this node is a member of another cluster")
	a.startWithSSH(sshdB, "node", "add", "prompted@remote").ends(8, "needs a password, and there is no terminal", `rc\x1b[2J`)
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	a.startWithSSH(sshdB, "node", "add", "root@remote").ends(7, "neither systemd nor OpenRC is running")
	if out, err := b.host.Output(binary, "agent", "cleanup", "--yes", "--data-dir", b.dir+"/data", "--run-dir", b.dir+"/run", b.flags[0], b.flags[1]); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := b.removeData(); err != nil {
		t.Fatal(err)
	}
	b.startAgent()

	a.startWithSSH(sshdB, "node", "add", "root@remote", "--server", "192.0.2.1:1").ends(3, "192.0.2.1:1", "--server")
	a.awaitNoValidToken()
	// A port that drops packets keeps the join waiting.
	a.host.Run(t, "nft", "table ip test { chain in { type filter hook input priority 0; tcp dport 2 drop; }; }")
	a.interruptsJoin(a, sshdB, "node", "add", "root@remote", "--server", "192.0.2.1:2", "--role", "node")
	a.interruptsJoin(home, sshdA, "cluster", "join", "--ssh", "root@remote", "192.0.2.1:2")

	before := sshdB.Connections()
	a.startWithSSH(sshdB, "node", "add", "ssh://admin@192.0.2.2:2222").ends(0, "already installed", "Role:     server", "Path:     tunnel to b")
	if n := sshdB.Connections() - before; n != 1 {
		t.Errorf("%d connections, want 1", n)
	}
	again := a.startWithSSH(sshdB, "node", "add", "root@remote", "-o", "json")
	again.ends(0, "nothing changed: node b is a member already", `"changed": false`)
	var result struct {
		Node string
		Path struct{ Peer, Path string }
	}
	if err := json.Unmarshal(again.stdout.Bytes(), &result); err != nil || result.Node != "b" || result.Path.Peer != "b" || result.Path.Path != "tunnel" {
		t.Errorf("the JSON is %+v: %v", result, err)
	}
	a.startWithSSH(sshdB, "node", "add", "root@remote", "--name", "other").ends(7, "cannot be renamed")
	a.awaitNoValidToken()

	// The join passes by TCP, but the tunnel's port is closed.
	home.host.Run(t, "nft", "table ip test { chain out { type filter hook output priority 0; udp dport 9640 drop; }; }")
	join := home.startWithSSH(sshdA, "cluster", "join", "--ssh", "admin@192.0.2.1")
	home.eventually("home is a member", func() error { _, err := home.run("wait", "route", "172.16.0.0/22", "--timeout", "1s"); return err })
	home.startWithSSH(sshdA, "cluster", "join", "--ssh", "root@192.0.2.1", "--timeout", "4s").fails()
	home.host.Run(t, "nft", "delete table ip test")
	join.ends(0, "Joining the cluster at 192.0.2.1:9640", "Role:     node", "Path:     tunnel to a")
	a.awaitNoValidToken()
	tokens := a.cli("cluster", "token", "ls", "-o", "name")
	home.startWithSSH(sshdA, "cluster", "join", "--ssh", "root@192.0.2.1", "-o", "json").ends(0, "nothing changed", `"changed": false`)
	if now := a.cli("cluster", "token", "ls", "-o", "name"); now != tokens {
		t.Errorf("a repeated join has made a token: before\n%safterwards\n%s", tokens, now)
	}
	home.startWithSSH(sshdB, "node", "add", "root@remote").ends(8, "node "+home.name+" may not add nodes (hint: type the command on node a or b;")
}
