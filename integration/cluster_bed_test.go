package integration

import (
	"errors"
	"os/exec"
	"strings"
)

// refuses fails the test unless the command ends with the exit code and says want.
func (n *node) refuses(code int, want string, args ...string) {
	n.t.Helper()
	out, err := n.run(args...)
	exit, _ := errors.AsType[*exec.ExitError](err)
	if exit == nil || exit.ExitCode() != code || !strings.Contains(err.Error(), want) {
		n.t.Errorf("on %s: %v %s; want exit code %d and %q", n.name, err, out, code, want)
	}
}

// returns starts the agent of a node again.
func (n *node) returns() {
	n.t.Helper()
	n.startAgent()
	n.awaitReady()
}

// cut drops the node-to-node port's packets in the host's hooks until heal is called.
func (n *node) cut(hooks ...string) (heal func()) {
	n.t.Helper()
	n.host.Run(n.t, "nft", "add table inet cut")
	for _, h := range hooks {
		n.host.Run(n.t, "nft", "add chain inet cut "+h+" { type filter hook "+h+" priority 0; policy accept; }")
		for _, port := range []string{"sport", "dport"} {
			n.host.Run(n.t, "nft", "add rule inet cut "+h+" tcp "+port+" 9640 drop")
		}
	}
	return func() {
		n.t.Helper()
		n.host.Run(n.t, "nft", "delete table inet cut")
	}
}

// plan is what a refusal must not change: who is a member and who has what.
func (n *node) plan() string {
	n.t.Helper()
	return n.cli("node", "ls") + n.cli("ipam", "ls")
}

// unchanged runs what must be refused and compares the plan before and after.
func (n *node) unchanged(what string, try func()) {
	n.t.Helper()
	before := n.plan()
	try()
	if after := n.plan(); after != before {
		n.t.Errorf("%s changed\n%sto\n%s", what, before, after)
	}
}

// revoked is a token that n has made and taken back.
func (n *node) revoked() (token string) {
	n.t.Helper()
	list := func() string { return n.cli("cluster", "token", "ls", "-o", "name") }
	before := list()
	token = n.token()
	for line := range strings.Lines(list()) {
		if !strings.Contains(before, line) {
			n.cli("cluster", "token", "revoke", "-y", strings.TrimSpace(line))
			return token
		}
	}
	n.t.Fatalf("no new token in\n%s", list())
	return ""
}

func (n *node) awaitStatus(want ...string) {
	n.t.Helper()
	n.eventually("status says "+strings.Join(want, ", "), func() error {
		out, _ := n.run("status") // its exit code says how it is
		out = strings.Join(strings.Fields(out), " ")
		for _, w := range want {
			if !strings.Contains(out, w) {
				return errors.New(out)
			}
		}
		return nil
	})
}

// wipe removes the data directory of a node whose agent is stopped.
func (n *node) wipe() {
	n.t.Helper()
	if err := n.removeData(); err != nil {
		n.t.Fatal(err)
	}
}
