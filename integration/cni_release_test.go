//go:build release

package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestCNITool: a client without containerd, with a namespace that it has made.
func TestCNITool(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	b := newCNIBed(n)
	must := func(args ...string) string {
		t.Helper()
		out, err := b.cnitool(args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, n.tail())
		}
		return out
	}
	pod := testx.NewNetNS(t)
	must("status", "stellar", pod.Path)
	if out := must("add", "stellar", pod.Path); !strings.Contains(out, `"address": "172.16.0.2/22"`) || !strings.Contains(out, `"0.0.0.0/0"`) {
		t.Errorf("ADD: %s", out)
	}
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	must("check", "stellar", pod.Path)
	// Killed between ADD and anything else: the agent knows what it gave.
	_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	n.startAgent()
	must("check", "stellar", pod.Path)
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	pod.Run(t, "ip", "link", "set", "eth0", "down")
	must("del", "stellar", pod.Path)
	if out, err := pod.Output("ip", "link", "show", "eth0"); err == nil {
		t.Errorf("after DEL: %s", out)
	}
	must("del", "stellar", pod.Path)
	// A DEL without an agent succeeds, and the next agent carries it out.
	must("add", "stellar", pod.Path)
	_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	must("del", "stellar", pod.Path)
	n.startAgent()
	n.eventually("the interface and the address are gone", func() error {
		if out, err := pod.Output("ip", "link", "show", "eth0"); err == nil {
			return errors.New(out)
		}
		if left, err := n.list(); len(left) > 0 || err != nil {
			return errors.Join(err, fmt.Errorf("endpoints: %+v", left))
		}
		return nil
	})
	// Its cache is empty now, and CHECK has nothing to compare with.
	if _, err := b.cnitool("check", "stellar", pod.Path); err == nil {
		t.Error("CHECK of what never was")
	}
	for name, path := range map[string]string{"the host": n.host.Path, "a file": "/proc/version", "of process 1": "/proc/1/ns/net"} {
		if out, err := b.cnitool("add", "stellar", path); err == nil {
			t.Errorf("ADD in %s: %s", name, out)
		}
	}
	if es := n.endpoints(); len(es) > 0 {
		t.Errorf("left behind: %+v", es)
	}
}

// TestCNIGC: what a client that crashed has left is freed, and nothing else. With
// the reference plugins nobody would.
func TestCNIGC(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	b := newCNIBed(n)
	plugin := filepath.Join(b.bins, "stellar-cni")
	conf := func(more string) string {
		return fmt.Sprintf(`{"cniVersion":"1.1.0","name":"stellar","type":"stellar-cni","address":%q%s}`, b.socket(), more)
	}
	pods := map[string]*testx.NetNS{"kept": testx.NewNetNS(t), "crashed": testx.NewNetNS(t), "gone": testx.NewNetNS(t)}
	for id, ns := range pods {
		if e := callPlugin(t, plugin, conf(""), "ADD", id, ns.Path); e != nil {
			t.Fatalf("ADD %s: %+v", id, e)
		}
	}
	if err := pods["gone"].Close(); err != nil {
		t.Fatal(err)
	}
	_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	n.startAgent()
	valid := `,"cni.dev/valid-attachments":[{"containerID":"kept","ifname":"eth0"}]`
	if e := callPlugin(t, plugin, conf(valid), "GC", "", ""); e != nil {
		t.Fatalf("GC: %+v", e)
	}
	n.eventually("only what is valid is left", func() error {
		es, err := n.list()
		if err == nil && (len(es) != 1 || es["stellar/kept"].State != "attached") {
			err = fmt.Errorf("%+v", es)
		}
		return err
	})
	pods["kept"].Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	if out, err := pods["crashed"].Output("ip", "link", "show", "eth0"); err == nil {
		t.Errorf("after GC: %s", out)
	}
	n.checked()
}

// TestCNIAddsAtOnce: many clients at a time, as with CRI, each get their own.
func TestCNIAddsAtOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	b := newCNIBed(n)
	plugin := filepath.Join(b.bins, "stellar-cni")
	conf := fmt.Sprintf(`{"cniVersion":"1.1.0","name":"stellar","type":"stellar-cni","timeout":"1m","address":%q}`, b.socket())
	const pods = 20
	var spaces []*testx.NetNS
	for range pods {
		spaces = append(spaces, testx.NewNetNS(t))
	}
	began := time.Now()
	done := make(chan error, pods)
	for i, ns := range spaces {
		go func() {
			if e := callPlugin(t, plugin, conf, "ADD", fmt.Sprintf("pod%d", i), ns.Path); e != nil {
				done <- fmt.Errorf("pod%d: %+v", i, e)
				return
			}
			done <- nil
		}()
	}
	for range pods {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d ADDs at once took %v", pods, time.Since(began))
	addresses := map[string]string{}
	for id, e := range n.endpoints() {
		if other, taken := addresses[e.Address]; taken || e.State != "attached" {
			t.Errorf("%s and %s: %+v", id, other, e)
		}
		addresses[e.Address] = id
	}
	if len(addresses) != pods {
		t.Errorf("%d addresses", len(addresses))
	}
}
