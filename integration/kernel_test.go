package integration

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

const kernelRefusalLog = "the kernel refuses Stellar's rules or interfaces"

// occupyGuardTable makes the kernel refuse the table that keeps containers from forging addresses, until release is
// called. Only the process that has created a table with the flag "owner" may change it.
func (n *node) occupyGuardTable() (release func()) {
	n.t.Helper()
	nft, start := n.host.Command("nft", "--interactive")
	input, err := nft.StdinPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	if err := start(); err != nil {
		n.t.Fatal(err)
	}
	release = sync.OnceFunc(func() { _, _ = nft.Process.Kill(), nft.Wait() })
	n.t.Cleanup(release)
	if _, err := io.WriteString(input, "add table arp stellar { flags owner; }\n"); err != nil {
		n.t.Fatal(err)
	}
	n.eventually("nft has created its table", func() error {
		_, err := n.host.Output("nft", "list", "table", "arp", "stellar")
		return err
	})
	return release
}

// findingsOf returns the findings of a report that have the code.
func findingsOf(report api.CheckReport, code string) (found []api.CheckFinding) {
	for _, f := range report.Items {
		if f.Code == code {
			found = append(found, f)
		}
	}
	return found
}

// TestRefusedRules: an agent whose rules the kernel refuses keeps running, attaches nothing, and says why.
// It recovers by itself, and it can leave the cluster.
func TestRefusedRules(t *testing.T) {
	t.Parallel()
	const reason = "the kernel refuses the nftables table stellar"
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	a.mayLog, b.mayLog = kernelRefusalLog, kernelRefusalLog

	a.startAgent("--init")
	a.awaitReady()
	if err := a.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	a.host.Run(t, "nft", "delete", "table", "arp", "stellar")
	release := a.occupyGuardTable()
	a.startAgent()
	a.awaitStatus(reason)
	a.runContainer(testx.Run{ID: "web", Labels: networked()})
	if found := findingsOf(a.checkReport(), cause.Kernel); len(found) != 1 || !strings.Contains(found[0].Message, reason) {
		t.Errorf("check finds %+v", found)
	}
	if _, err := a.run("trace", "web", "192.0.2.2"); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("trace: %v", err)
	}
	if links, err := a.exec("web", "ls", "/sys/class/net"); err != nil || strings.Contains(links, "eth0") {
		t.Errorf("the unprotected container has the interfaces %s: %v", links, err)
	}
	release()
	a.await("web", "attached")

	b.occupyGuardTable()
	b.startAgent()
	if _, err := b.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("join: %v", err)
	}
	b.cli("cluster", "leave", "--yes")
	a.eventually("b is no member", func() error {
		return a.ask(func(ctx context.Context, c *client.Client) error {
			nodes, err := c.Nodes(ctx)
			for _, member := range nodes {
				if member.Name == b.name && member.Status != api.NodeRemoved {
					return errors.New("its status is " + member.Status)
				}
			}
			return err
		})
	})
}
