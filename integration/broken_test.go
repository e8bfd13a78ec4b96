package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	brokenDir = "../testdata/broken"
	// notice is how long daemons get to see what was broken before a command is typed.
	notice = time.Second
)

// TestBrokenSample applies the set-ups of testdata/broken that have the field sample, and TestBroken all others.
// `-run 'TestBroken//^NAME$'` applies a single set-up, whichever test has it.
func TestBrokenSample(t *testing.T) {
	t.Parallel()
	applySetups(t, true)
}

// TestBroken breaks real nodes in each way of testdata/broken. `stellar check` and `stellar trace` must name the right
// cause first, and find nothing in a healthy set-up. After each fix, the user's traffic must pass, check must find
// nothing, and nothing else may have opened.
func TestBroken(t *testing.T) {
	t.Parallel()
	applySetups(t, false)
}

// applySetups runs a parallel subtest for each cluster. STELLAR_SEED shuffles the set-ups.
func applySetups(t *testing.T, sample bool) {
	list, err := broken.Load(brokenDir)
	if err != nil {
		t.Fatal(err)
	}
	setups := slices.DeleteFunc(slices.Concat(list.Healthy, list.Broken), func(s broken.Setup) bool { return s.Sample != sample })
	if os.Getenv(faults.EnvSeed) != "" {
		random := rand.New(rand.NewPCG(faults.Seed(t, "./integration"), 0))
		random.Shuffle(len(setups), func(i, j int) { setups[i], setups[j] = setups[j], setups[i] })
	}
	for _, group := range broken.Groups(setups) {
		t.Run(group.Name, func(t *testing.T) {
			t.Parallel()
			applyInTurn(t, group.Setups)
		})
	}
}

// applyInTurn applies set-ups to one cluster, each in a subtest. The first subtest that runs starts the cluster, so -run
// starts no needless one. A set-up that fails may leave the cluster broken, so the next one gets a new cluster.
func applyInTurn(owner *testing.T, setups []broken.Setup) {
	var b *brokenCluster
	for _, s := range setups {
		passed := owner.Run(s.Name, func(t *testing.T) {
			if b == nil {
				b = newBrokenCluster(owner, s)
			}
			b.lendTo(t)
			b.prepare(t, s)
			if s.IsHealthy() {
				b.findsNothing(t, s)
			} else {
				b.finds(t, s)
			}
		})
		if !passed || s.Lasting {
			b = nil
		}
	}
}

// outcome is what the commands have said of a broken set-up.
type outcome struct {
	setup broken.Setup
	by    map[string]string // command: the code it named, "" for none
	// advice has the fix of each command that has named the right cause.
	advice map[string]advice
	// run and prose list the commands whose fix was carried out, and those whose fix is no command.
	run, prose []string
}

// isWrong reports whether a command has named another cause than the right one.
func (o outcome) isWrong() bool {
	for _, code := range o.by {
		if code != "" && code != o.setup.Code {
			return true
		}
	}
	return false
}

// isComplete reports whether each command that must name the right cause has done so.
func (o outcome) isComplete() bool {
	for command, code := range o.by {
		if code == "" && command != o.setup.MayMiss {
			return false
		}
	}
	return len(o.advice) > 0
}

// allNodes: one command has every node check itself.
func (b *brokenCluster) allNodes(t *testing.T) {
	t.Helper()
	text, err := b.typed(b.nodes["a"], "check", "--all-nodes", "-o", "json")
	var r api.CheckReport
	if err == nil {
		err = json.Unmarshal([]byte(text), &r)
	}
	if err != nil || len(r.Items) > 0 || len(r.Nodes) != 3 || len(r.Notes) > 0 || strings.Contains(text, `"error"`) {
		t.Errorf("check --all-nodes: %v\n%s", err, text)
	}
}

// finds breaks the bed, types the commands and proves their fixes. If check and trace print different fixes, it breaks the bed
// once for each.
func (b *brokenCluster) finds(t *testing.T, s broken.Setup) {
	t.Helper()
	o, other := b.round(t, s, s.Find)
	if other != "" {
		if s.Bed == broken.DockerBed {
			t.Fatalf("check and trace print different fixes: %v", o.advice)
		}
		second, _ := b.round(t, s, []string{other})
		if len(second.run) == 0 {
			t.Errorf("the fix of %s was not run", other)
		}
	}
	if len(o.prose) == 0 && s.Prose != "" {
		t.Error("the set-up has the field prose, but no command has printed prose")
	}
}

// round breaks the bed, types the commands, proves the first fix, and restores the bed. other is the command
// whose different fix is still to be proved, if there is one.
func (b *brokenCluster) round(t *testing.T, s broken.Setup, commands []string) (o outcome, other string) {
	t.Helper()
	b.wreck(t, s)
	o = b.diagnose(t, s, commands)
	var first broken.Fix
	for _, command := range commands {
		a, named := o.advice[command]
		if !named {
			continue
		}
		if len(s.ByHand) > 0 && s.Prose == "" {
			a.text = broken.AfterFirstStep(a.text)
		}
		fix, isCommand := b.resolve(t, a)
		if !isCommand && s.Prose == "" {
			t.Fatalf("the fix of %s is no command, and the set-up lacks the fields prose and by-hand", command)
		}
		if !isCommand {
			o.prose = append(o.prose, command)
		}
		if len(o.run) == 0 || reflect.DeepEqual(fix, first) {
			o.run, first = append(o.run, command), fix
		} else {
			other = command
		}
	}
	if isCommand := len(first.Commands) > 0; isCommand && s.Prose != "" { // Only the other command's fix is prose.
		s.ByHand = nil
	}
	b.proves(t, s, o.run, first)
	b.mend(t, s)
	return o, other
}

// diagnose types the commands until they name the right cause.
//
// With Docker, a machine notices a silent peer only after some time, and may name a consequence until then. In the other
// clusters, a wrong cause fails the test at once.
func (b *brokenCluster) diagnose(t *testing.T, s broken.Setup, commands []string) outcome {
	t.Helper()
	if !s.Now {
		time.Sleep(notice)
	}
	for deadline := time.Now().Add(wait.Timeout); ; time.Sleep(notice) {
		b.renewFault(t, s)
		o, said := b.ask(t, s, commands)
		if o.isComplete() && !o.isWrong() {
			return o
		}
		isFinal := o.isWrong() && s.Bed != broken.DockerBed
		if isFinal || time.Now().After(deadline) {
			t.Fatalf("want %s of each command, have %v\n%s", s.Code, o.by, said)
		}
	}
}

// ask types commands of a set-up.
func (b *brokenCluster) ask(t *testing.T, s broken.Setup, commands []string) (o outcome, said string) {
	t.Helper()
	o = outcome{setup: s, by: map[string]string{}, advice: map[string]advice{}}
	var found []api.CheckFinding
	if slices.Contains(commands, "check") {
		var err error
		found, err = b.check(b.nodes[s.At])
		if err != nil {
			t.Errorf("check: %v", err)
		}
		o.by["check"] = ""
		if len(found) > 0 {
			f := found[0]
			code := f.Code
			if s.Subject != "" && f.Subject != s.Subject && f.Code == s.Code {
				code += " of " + f.Subject
			}
			if f.Message == "" || f.Mend == "" || f.Mend == hint.Unknown || f.Node == "" {
				t.Errorf("a finding without a message or a mend: %+v", f)
			}
			o.record("check", code, f.Message, adviceOf(s.At, f))
		}
		said += "check finds:" + findingsText(found) + "\n"
	}
	if slices.Contains(commands, "trace") {
		named, text, err := b.traced(s)
		if err != nil {
			text = err.Error()
		}
		o.record("trace", named.Code, text, advice{named.Node, named.Mend, named.Caveat})
		said += "trace says: " + text
		wantSameFix(t, found, text)
	}
	return o, said
}

// record notes the cause that a command has named. The cause is not the right one if the output lacks one of the set-up's texts.
func (o outcome) record(command, code, output string, a advice) {
	for _, text := range o.setup.Says {
		if code == o.setup.Code && !strings.Contains(output+"\n"+a.text+"\n"+cause.Caveat(a.caveat).Text(), text) {
			code += fmt.Sprintf(" without %q", text)
		}
	}
	o.by[command] = code
	if code == o.setup.Code {
		o.advice[command] = a
	}
}

// wantSameFix compares the fix of a trace's cause with that of check, if check has found the same cause on the same
// node. Firewall rules are left out: those of check cover more packets.
func wantSameFix(t *testing.T, found []api.CheckFinding, traced string) {
	t.Helper()
	var trace api.Trace
	if json.Unmarshal([]byte(traced), &trace) != nil || trace.Cause == nil || strings.Contains(trace.Cause.Mend, "stellar check tells") {
		return
	}
	var fixes []string
	for _, f := range found {
		if f.Code == trace.Cause.Code && f.Node == trace.Cause.Node && !strings.Contains(f.Subject, " chain ") {
			fixes = append(fixes, f.Mend)
		}
	}
	if len(fixes) > 0 && !slices.ContainsFunc(fixes, func(fix string) bool { return strings.HasPrefix(fix, trace.Cause.Mend) }) {
		t.Errorf("%s: trace advises %q, check %q", trace.Cause.Code, trace.Cause.Mend, fixes)
	}
}

// findsNothing types both commands in a healthy set-up.
func (b *brokenCluster) findsNothing(t *testing.T, s broken.Setup) {
	b.mustRun(t, s.On, s.Setup)
	time.Sleep(2 * notice) // the agent may have something to do about it
	for _, n := range b.nodes {
		if found, err := b.check(n); err != nil {
			t.Errorf("check on %s: %v", n.name, err)
		} else if len(found) > 0 {
			t.Errorf("check on %s:%s", n.name, findingsText(found))
		}
	}
	cause, text, err := b.traced(s)
	if err != nil {
		t.Errorf("trace: %v\n%s", err, text)
	} else if cause.Code != "" {
		t.Errorf("trace names %s:\n%s", cause.Code, text)
	}
	for _, want := range s.Says {
		if !strings.Contains(text, want) {
			t.Errorf("trace does not say %q:\n%s", want, text)
		}
	}
	b.awaitOpen(t, "in the healthy set-up", s.Traffic)
	if len(s.From) > 0 {
		b.nodes["a"].wantHops(t, s.Name, s.From, s.To, "--ipv6="+strconv.FormatBool(s.IPv6))
	}
	b.mend(t, s)
}
