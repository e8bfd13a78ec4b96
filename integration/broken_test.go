package integration

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	brokenDir = "../testdata/broken"
	// notice is how long daemons get to see what was broken before a command is typed.
	notice = time.Second
)

// TestBrokenSample applies a few set-ups of testdata/broken to real nodes; each cause must be
// named. TestBroken, in the release tier, applies all.
func TestBrokenSample(t *testing.T) {
	t.Parallel()
	list, err := broken.Load(brokenDir)
	if err != nil {
		t.Fatal(err)
	}
	named := func(setups []broken.Setup, name string) broken.Setup {
		i := slices.IndexFunc(setups, func(s broken.Setup) bool { return s.Name == name })
		if i < 0 {
			t.Fatalf("no set-up %q in %s", name, brokenDir)
		}
		return setups[i]
	}
	b := newBrokenBed(t, "", false, nil)
	b.healthy(t)
	b.allNodes(t)
	healthy := named(list.Healthy, "three-nodes")
	t.Run("healthy/"+healthy.Name, func(t *testing.T) { b.findsNothing(t, healthy) })
	for _, name := range []string{"nft-forward-rule", "route-foreign-first", "rule-blackhole", "container-route", "route-deleted"} {
		s := named(list.Broken, name)
		t.Run(name, func(t *testing.T) {
			if o := b.judges(t, s); o.verdict() == "silent" {
				t.Errorf("no command names %s", s.Code)
			}
		})
	}
}

// outcome of one set-up.
type outcome struct {
	setup broken.Setup
	by    map[string]string // command: the code it named, "" for none
}

// verdict is right, silent or wrong.
func (o outcome) verdict() string {
	right := false
	for _, code := range o.by {
		switch code {
		case o.setup.Code:
			right = true
		case "":
		default:
			return "wrong"
		}
	}
	if right {
		return "right"
	}
	return "silent"
}

// judges is finds, and fails the test when another cause is named.
func (b *brokenBed) judges(t *testing.T, s broken.Setup) outcome {
	t.Helper()
	o := b.finds(t, s)
	switch o.verdict() {
	case "wrong":
		t.Errorf("wrong: want %s, have %v", s.Code, o.by)
	case "silent":
		t.Logf("silent: want %s, have %v", s.Code, o.by)
	}
	return o
}

// allNodes: one command has every node check itself.
func (b *brokenBed) allNodes(t *testing.T) {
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

// finds breaks, types and mends.
func (b *brokenBed) finds(t *testing.T, s broken.Setup) outcome {
	t.Helper()
	o := outcome{s, map[string]string{}}
	if len(s.Find) == 0 {
		return o
	}
	defer b.mend(t, s) // also of what was broken by half: the set-ups after this one need the bed
	b.wreck(t, s)
	if !s.Now {
		time.Sleep(notice)
	}
	for deadline := time.Now().Add(wait.Timeout); ; time.Sleep(200 * time.Millisecond) {
		said := b.ask(t, &o)
		if o.verdict() != "silent" || time.Now().After(deadline) {
			if o.verdict() != "right" {
				t.Log(said)
			}
			return o
		}
	}
}

// ask types the commands of a set-up.
func (b *brokenBed) ask(t *testing.T, o *outcome) (said string) {
	t.Helper()
	s := o.setup
	var found []api.CheckFinding
	if slices.Contains(s.Find, "check") {
		var err error
		found, err = b.check(b.nodes[s.At])
		if err != nil {
			t.Errorf("check: %v", err)
		}
		o.by["check"] = ""
		if len(found) > 0 {
			o.by["check"] = found[0].Code
			if s.Subject != "" && found[0].Subject != s.Subject && found[0].Code == s.Code {
				o.by["check"] = found[0].Code + " of " + found[0].Subject
			}
			if found[0].Message == "" || found[0].Mend == "" || found[0].Mend == hint.Unknown || found[0].Node == "" {
				t.Errorf("a finding without a message or a mend: %+v", found[0])
			}
		}
		said += "check finds:" + findingsText(found) + "\n"
	}
	if slices.Contains(s.Find, "trace") {
		code, text, err := b.traced(s)
		if err != nil {
			text = err.Error()
		}
		o.by["trace"] = code
		said += "trace says: " + text
		wantSameFix(t, found, text)
	}
	return said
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
func (b *brokenBed) findsNothing(t *testing.T, s broken.Setup) {
	if s.Bed != "" {
		b.healthy(t)
	}
	if err := b.sh(s.On, s.Setup); err != nil {
		t.Fatal(err)
	}
	defer b.mend(t, s)
	time.Sleep(2 * notice) // the agent may have something to do about it
	for _, n := range b.nodes {
		if found, err := b.check(n); err != nil {
			t.Errorf("check on %s: %v", n.name, err)
		} else if len(found) > 0 {
			t.Errorf("check on %s:%s", n.name, findingsText(found))
		}
	}
	code, text, err := b.traced(s)
	if err != nil {
		t.Errorf("trace: %v\n%s", err, text)
	} else if code != "" {
		t.Errorf("trace names %s:\n%s", code, text)
	}
	from := b.nodes[s.Trace[0][:1]]
	to := b.eps[s.Trace[1]].Address
	if s.IPv6 {
		to = mappedAddr(to)
	}
	if out, err := from.exec(s.Trace[0], "ping", "-c", "2", "-i", "0.1", "-w", "3", to); err != nil {
		t.Errorf("it is not healthy: %v\n%s", err, out)
	}
}
