package integration

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/wait"
)

// advice is a fix as a command has printed it.
type advice struct {
	node   string // the node of the finding, or of the trace's cause
	text   string
	caveat api.Caveat
}

func adviceOf(node string, f api.CheckFinding) advice { return advice{node, f.Mend, f.Caveat} }

// resolve returns the commands of a printed fix. If the fix refers to another node's `stellar check`, resolve returns the fix
// of that node's first finding. The second result is false for prose, and for a second referral.
func (b *brokenCluster) resolve(t *testing.T, a advice) (broken.Fix, bool) {
	t.Helper()
	t.Logf("%s advises: %s\n%s", a.node, a.text, cause.Caveat(a.caveat).Line())
	fix, isCommand := broken.ParseFix(a.text)
	if fix.Refers() {
		a = adviceOf(fix.Node, b.awaitFinding(t, fix.Node, ""))
		t.Logf("%s advises: %s\n%s", a.node, a.text, cause.Caveat(a.caveat).Line())
		fix, isCommand = broken.ParseFix(a.text)
	}
	if !isCommand || fix.Refers() {
		return broken.Fix{}, false
	}
	if fix.Node == "" {
		fix.Node = a.node
	}
	fix.Keep = a.caveat.Keep
	return fix, true
}

// awaitFinding waits until `stellar check` on the node has a finding with the code. An empty code stands for any.
func (b *brokenCluster) awaitFinding(t *testing.T, node, code string) (finding api.CheckFinding) {
	t.Helper()
	wait.Until(t, "check on "+node+" finds "+code, func() error {
		found, err := b.check(b.nodes[node])
		i := slices.IndexFunc(found, func(f api.CheckFinding) bool { return code == "" || f.Code == code })
		if i < 0 {
			return errors.Join(err, fmt.Errorf("it finds:%s", findingsText(found)))
		}
		finding = found[i]
		return nil
	})
	return finding
}

// doByHand runs the scripts that stand for what a person does.
func (b *brokenCluster) doByHand(t *testing.T, scripts []broken.Script) {
	t.Helper()
	for _, script := range scripts {
		if service, isRestart := strings.CutPrefix(script.Run, "systemctl restart "); isRestart {
			b.restart(t, script.On, service)
		} else {
			b.mustRun(t, script.On, script.Run)
		}
	}
}

// proves runs the fix that the commands have printed, and those of the set-up's further causes. The fix is zero if it is
// prose. Then the user's traffic must pass, the commands must find nothing, and nothing else may have opened.
// All that must still hold later; see lasts.
func (b *brokenCluster) proves(t *testing.T, s broken.Setup, commands []string, fix broken.Fix) {
	t.Helper()
	if !s.Passes {
		b.awaitCut(t, s)
	}
	b.doByHand(t, s.ByHand)
	others := b.probeBystanders(s, fix)
	b.apply(t, fix)
	b.doByHand(t, s.Afterwards)
	when := "after the fix of " + strings.Join(commands, " and ")
	for _, code := range s.Then {
		if code == cause.AgentDown { // An agent that starts may repair the fault by itself.
			b.awaitOpen(t, when, s.Traffic)
		}
		next, isCommand := b.resolve(t, adviceOf(s.At, b.awaitFinding(t, s.At, code)))
		if !isCommand {
			t.Fatalf("the fix of %s is no command", code)
		}
		b.apply(t, next)
	}
	if s.Instead != "" {
		s.Trace = []string{s.Trace[0], s.Instead}
	}
	b.awaitRepaired(t, when, s, commands, others)
	b.lasts(t, s, commands, others)
}

// awaitRepaired waits until the user's traffic passes, check finds nothing, and nothing else has changed. If trace is among
// the commands, it must name no cause.
func (b *brokenCluster) awaitRepaired(t *testing.T, when string, s broken.Setup, commands []string, others bystanders) {
	t.Helper()
	b.awaitOpen(t, when, slices.Concat(s.Traffic, others.open))
	if err := wait.Poll(func() error { return b.checkPasses(s, commands) }); err != nil {
		t.Errorf("%s: %v", when, err)
	}
	if slices.Contains(commands, "trace") {
		if err := wait.Poll(func() error { return b.tracePasses(s) }); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	b.awaitClosed(t, when, slices.Concat(s.Closed, others.closed))
}

// checkPasses returns an error while check finds anything but the warnings that the set-up lists in its field remains.
// commands have printed the fix. A fix of trace opens only the traced path, so if check has printed another fix, its finding
// may remain until the round for that fix.
func (b *brokenCluster) checkPasses(s broken.Setup, commands []string) error {
	checkHasOwnFix := slices.Contains(s.Find, "check") && !slices.Contains(commands, "check")
	found, err := b.check(b.nodes[s.At])
	found = slices.DeleteFunc(found, func(f api.CheckFinding) bool {
		isTolerated := f.Severity == api.SeverityWarning && slices.Contains(s.Remains, f.Code)
		return isTolerated || checkHasOwnFix && f.Code == s.Code
	})
	if len(found) > 0 {
		return fmt.Errorf("check still finds:%s", findingsText(found))
	}
	return err
}

func (b *brokenCluster) tracePasses(s broken.Setup) error {
	named, text, err := b.traced(s)
	if err == nil && named.Code != "" {
		return fmt.Errorf("trace still says: %s", text)
	}
	return err
}

// apply runs a fix in a root shell of its node. The bed stands in for the service manager. The user confirms each question,
// and knows the address of the router.
func (b *brokenCluster) apply(t *testing.T, fix broken.Fix) {
	t.Helper()
	nodes := []string{fix.Node}
	if fix.Node == broken.EveryNode {
		nodes = slices.Sorted(maps.Keys(b.nodes))
	}
	for _, node := range nodes {
		for _, command := range fix.Commands {
			t.Logf("%s# %s", node, command)
			command = strings.Replace(command, "systemctl reload ", "systemctl restart ", 1)
			if service, isRestart := strings.CutPrefix(command, "systemctl restart "); isRestart {
				b.restart(t, node, service)
				continue
			}
			if strings.HasPrefix(command, "stellar agent config ") {
				command += " --config " + b.nodes[node].configFile()
			}
			if strings.HasPrefix(command, "stellar ") && !strings.HasPrefix(command, "stellar compose ") {
				command += " --yes"
			}
			command = strings.ReplaceAll(command, " via ROUTER", " via $ROUTER")
			b.noteChange(t, node, command)
			if err := b.sh(node, "set +e; "+command); err != nil {
				t.Fatalf("the fix fails: %v", err)
			}
		}
		if fix.Keep != "" {
			b.changes = append(b.changes, hostChange{node: node, edits: broken.ParseKeep(fix.Keep)})
		}
	}
	if fix.Next != nil {
		b.apply(t, *fix.Next)
	}
}

// restart restarts a service as systemd does, which also ends a stopped process.
func (b *brokenCluster) restart(t *testing.T, node, service string) {
	t.Helper()
	n := b.nodes[node]
	switch {
	case service == "stellar":
		if n.agent != nil {
			_ = n.agent.Process.Signal(syscall.SIGTERM) // Both fail if the agent has ended.
			_ = n.agent.Process.Signal(syscall.SIGCONT)
		}
		_ = n.stopAgent(syscall.SIGCONT) // It only waits. How the agent ends does not matter.
		n.startAgent()
	case service == "containerd":
		if err := n.containerd.Start(); err != nil { // Only a dead containerd gets this fix.
			t.Fatal(err)
		}
		delete(b.deadContainerd, node)
	case service == "docker" && b.docker[node] != nil:
		b.docker[node].daemon.stop(syscall.SIGTERM)
		b.docker[node].daemon.start(n)
	case service == "systemd-networkd" || service == "NetworkManager": // The bed has only their files.
	default:
		t.Fatalf("node %s has no service %q", node, service)
	}
}
