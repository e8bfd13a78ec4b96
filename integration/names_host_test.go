//go:build release

package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// withResolved gives a node that has no agent yet a systemd-resolved, and has its agents run beside that.
func (n *node) withResolved() *testx.Resolved {
	n.t.Helper()
	r := testx.NewResolved(n.t, n.host)
	r.Start("")
	program, err := agentBinary()
	if err != nil {
		n.t.Fatal(err)
	}
	n.build = filepath.Join(n.dir, "agent.sh")
	script := "#!/bin/sh\nexec " + strings.Join(r.Enter(program), " ") + ` "$@"` + "\n"
	// Not os.WriteFile: a process that another test forks meanwhile would keep the file busy.
	n.host.Run(n.t, "sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, n.build, script)
	return r
}

// hostResolves waits until the C library of a host gives a name one address.
func (n *node) hostResolves(r *testx.Resolved, name, want string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%s is %s on host %s", name, want, n.name), func() error {
		if out, err := r.Output("getent", "hosts", name); !strings.HasPrefix(out, want+" ") || strings.Count(out, "\n") != 1 {
			return fmt.Errorf("got %q: %w", out, err)
		}
		return nil
	})
}

// findings waits until `check --all-nodes` has exactly these, each as CODE SUBJECT.
func (n *node) findings(want ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("check finds %q", want), func() error {
		out, runErr := n.run("check", "--all-nodes", "-o", "json")
		var report api.CheckReport
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return errors.Join(runErr, err)
		}
		var got []string
		for _, f := range report.Items {
			if strings.HasPrefix(f.Code, "name") || f.Code == "host-names" || strings.Contains(f.Subject+f.Message, "stellar-dns") {
				got = append(got, f.Code+" "+f.Subject)
			}
		}
		if !slices.Equal(got, want) {
			return errors.New(out)
		}
		return nil
	})
}

// TestNamesOfHosts: on a node of each mode, the host resolves containers and containers their host.
func TestNamesOfHosts(t *testing.T) {
	t.Parallel()
	need.Programs(t, "getent", "dnsmasq", "busybox")
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{mode: "bridge"}), newNode(t, lan, 1, nodeOptions{mode: "routed"})
	resolved := map[*node]*testx.Resolved{a: a.withResolved(), b: b.withResolved()}
	form([]*node{a, b})
	a.cli("network", "create", "vault", "--internal")
	webA, webB, db := unique("web"), unique("web"), unique("db")

	there := b.start(webB, "service", "web", "hostname", "twin")
	a.hostResolves(resolved[a], "nearest.web"+inDefault, there.Address) // a's bridge has no carrier yet
	here, vault := a.start(webA, "service", "web"), a.in("vault", db)
	for n, near := range map[*node]endpoint{a: here, b: there} {
		n.hostResolves(resolved[n], "nearest.web"+inDefault, near.Address)
		n.hostResolves(resolved[n], db+".vault.stellar.internal", vault.Address)
		n.background(n.host, probe, "serve", "0.0.0.0:7000")
	}
	for id, n := range map[string]*node{webA: a, db: a, webB: b} {
		n.eventually(id+" calls its host", func() error {
			_, err := n.exec(id, "timeout", "5", "probe", "call", "host.stellar.internal:7000")
			return err
		})
	}

	t.Log("dnsmasq, with the line of the manual")
	page, err := os.ReadFile("../docs/names.md")
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Replace(string(regexp.MustCompile(`(?m)^server=.*`).Find(page)), "10.64.0.1", "172.16.0.1", 1)
	a.background(a.host, "dnsmasq", "-k", "-C", "/dev/null", "--pid-file=", "--no-resolv", "--bind-interfaces", "--listen-address=127.0.0.1", "--"+line)
	a.eventually("dnsmasq answers", func() error {
		if out, err := a.host.Output("busybox", "nslookup", "-type=a", webB+inDefault, "127.0.0.1"); !strings.Contains(out, there.Address) {
			return fmt.Errorf("got %q: %w", out, err)
		}
		return nil
	})

	t.Log("conflicts")
	a.findings()
	b.start(unique("other"), "hostname", "twin")
	a.cli("dns", "set", "web", "192.0.2.7")
	b.findings("name-shadowed web"+inDefault, "name-shared twin"+inDefault)

	t.Log("without the agent, and after its cleanup")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.hostResolves(resolved[b], webA+inDefault, here.Address)
	b.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", filepath.Join(b.dir, "data"), "--run-dir", filepath.Join(b.dir, "run"))
	b.eventually("resolved has forgotten the domain", func() error {
		if out, err := resolved[b].Ctl("status"); err != nil || strings.Contains(out, "stellar") {
			return fmt.Errorf("got %q: %w", out, err)
		}
		return nil
	})
}
