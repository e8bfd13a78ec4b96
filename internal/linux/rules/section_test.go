package rules

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// bed is a namespace with a keeper and a section that has all kinds of parts.
type bed struct {
	host     *testx.NetNS
	keeper   *Keeper
	section  *Section
	repaired int
}

func newBed(t *testing.T) *bed {
	b := &bed{host: testx.NewNetNS(t)}
	b.keeper = New(b.host.FD)
	t.Cleanup(b.keeper.Close)
	const unknown = 12 // DECnet: a family that no kernel has any more is no obstacle where it is not used
	b.section = b.keeper.Section("one", func() { b.repaired++ }, IPv4, INet, unknown)
	return b
}

// sample is a section; more gives it another rule.
func sample(more bool) []Table {
	input := Chain{Name: "input", Type: Filter, Hook: Input, Rules: []Rule{
		NewRule("named", In("names", InName), Count(), Goto("more")),
		NewRule("port", IsTCP(), DestPort.Is(0, 80), Drop()),
	}}
	if more {
		input.Rules = append(input.Rules, NewRule("another", Drop()))
	}
	return []Table{
		{Family: IPv4, Chains: []Chain{input, {Name: "more"}}, Sets: []Set{
			{Name: "names", Key: []Type{Ifname}},
			{Name: "ways", Key: []Type{IPv4Addr, Port}, Value: []Type{IPv4Addr, Port}},
		}},
		{Family: INet},
	}
}

func way(last, port byte) string { return Key([]byte{192, 0, 2, last}, []byte{0, port}) }

func elements() Elements {
	return Elements{"names": {string(Name("eth0")): ""}, "ways": {way(1, 80): way(2, 81)}}
}

func (b *bed) list(t *testing.T) string {
	t.Helper()
	return b.host.Run(t, "nft", "-a", "list", "ruleset")
}

// TestRestore: whatever somebody does to a section, it is as it was after Restore, which
// says so; without damage nothing is said.
func TestRestore(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	if err := b.section.Sync(sample(false), elements()); err != nil {
		t.Fatal(err)
	}
	want := b.host.Run(t, "nft", "list", "ruleset")
	for _, part := range []string{"192.0.2.1 . 80 : 192.0.2.2 . 81", `"eth0"`, `comment "port"`, "table inet one"} {
		if !strings.Contains(want, part) {
			t.Fatalf("no %q in\n%s", part, want)
		}
	}
	saved := filepath.Join(t.TempDir(), "saved")
	if err := os.WriteFile(saved, []byte("flush ruleset\n"+strings.Replace(want, "tcp dport 80", "tcp dport 8080", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	for damage, args := range map[string][]string{
		"everything":             {"flush ruleset"},
		"a table":                {"delete table inet one"},
		"rules":                  {"flush chain ip one input"},
		"asleep":                 {"add table ip one { flags dormant; }"},
		"another rule":           {"insert rule ip one more accept"},
		"an element":             {"delete element ip one names { eth0 }"},
		"another element":        {"add element ip one names { eth1 }"},
		"another value":          {"delete element ip one ways { 192.0.2.1 . 80 }; add element ip one ways { 192.0.2.1 . 80 : 192.0.2.3 . 81 }"},
		"an older configuration": {"-f", saved},
	} {
		b.repaired = 0
		b.host.Run(t, "nft", args...)
		if got := b.host.Run(t, "nft", "list", "ruleset"); got == want {
			t.Errorf("%s: no damage", damage)
		}
		if err := b.keeper.Restore(); err != nil {
			t.Fatalf("%s: %v", damage, err)
		}
		if got := b.host.Run(t, "nft", "list", "ruleset"); got != want || b.repaired != 1 {
			t.Errorf("%s: repaired %d times, now\n%s\nwant\n%s", damage, b.repaired, got, want)
		}
	}
	b.host.Run(t, "nft", "add table ip somebody")
	if err := b.keeper.Restore(); err != nil || b.repaired != 1 {
		t.Errorf("without damage: %v, repaired %d times", err, b.repaired-1)
	}
}

// TestSyncSets checks that a change of elements hides no damage from Restore, and that every other change repairs the damage.
func TestSyncSets(t *testing.T) {
	t.Parallel()
	const stranger = "insert rule ip one more accept comment stranger"
	moved := Elements{"names": {string(Name("eth1")): ""}, "ways": {way(1, 80): way(9, 9)}}
	for _, tt := range []struct {
		name, damage     string
		addsRule, repair bool
	}{
		{name: "another rule", damage: stranger},
		{name: "another element", damage: "add element ip one names { stranger }"},
		{name: "a change of rules", damage: stranger, addsRule: true, repair: true},
		{name: "a missing element", damage: stranger + "; delete element ip one names { eth0 }", repair: true},
		{name: "missing tables", damage: "flush ruleset", repair: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t)
			if err := b.section.Sync(sample(false), elements()); err != nil {
				t.Fatal(err)
			}
			check := func(step string, err error, repaired bool) {
				got := b.list(t)
				isCurrent := strings.Contains(got, `"eth1"`) && strings.Contains(got, "192.0.2.9 . 9") && !strings.Contains(got, `"eth0"`)
				if err != nil || !isCurrent {
					t.Fatalf("%s: %v, and the kernel has:\n%s", step, err, got)
				}
				if strings.Contains(got, "stranger") == repaired || (b.repaired == 1) != repaired {
					t.Fatalf("%s: %d repairs, want a repair: %t; the kernel has:\n%s", step, b.repaired, repaired, got)
				}
			}
			b.host.Run(t, "nft", tt.damage)
			check("SyncSets", b.section.SyncSets(sample(tt.addsRule), moved), tt.repair)
			check("Restore", b.keeper.Restore(), true)
		})
	}
}

func TestInstall(t *testing.T) {
	t.Parallel()
	for name, inPlace := range map[string]bool{"whole tables": false, "in place": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t)
			if inPlace {
				b.section.UpdateInPlace()
			}
			install := func(more bool) string {
				if err := b.section.Install(sample(more)); err != nil {
					t.Fatal(err)
				}
				return b.list(t)
			}
			first := install(false)
			if !strings.Contains(first, `comment "port"`) {
				t.Fatalf("a rule is missing:\n%s", first)
			}
			if second := install(false); second != first {
				t.Errorf("complete tables were written again:\n%s\nbefore:\n%s", second, first)
			}
			b.host.Run(t, "nft", "add element ip one names { eth1 }")
			got := install(true)
			if strings.Count(got, `comment "port"`) != 1 || !strings.Contains(got, `comment "another"`) || strings.Contains(got, "eth1") {
				t.Errorf("the outdated tables were not replaced:\n%s", got)
			}
		})
	}
}

// TestElements: a change of elements rewrites no rule, by either way.
func TestElements(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	if err := b.section.Change("names", nil, nil); !errors.Is(err, ErrNotWritten) {
		t.Errorf("before Sync: %v", err)
	}
	if err := b.section.Sync(sample(false), elements()); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, "nft", "add rule ip one more accept") // gone as soon as rules are written
	b.section.left, _ = b.section.read()
	before := b.list(t)
	if err := b.section.Sync(sample(false), Elements{"ways": {way(1, 80): way(9, 9)}}); err != nil {
		t.Fatal(err)
	}
	if err := b.section.Change("ways", []string{way(1, 80)}, map[string]string{way(1, 80): way(2, 81)}); err != nil {
		t.Fatal(err)
	}
	if err := b.section.Change("names", []string{string(Name("absent"))}, nil); err != nil {
		t.Errorf("an absent element: %v", err)
	}
	if err := b.section.Change("names", nil, map[string]string{string(Name("eth0")): ""}); err != nil {
		t.Fatal(err)
	}
	if after := b.list(t); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	b.host.Run(t, "nft", "flush ruleset")
	if err := b.section.Change("names", nil, map[string]string{string(Name("eth1")): ""}); err != nil || b.repaired != 1 {
		t.Errorf("a change of what is gone: %v, repaired %d times", err, b.repaired)
	}
	if after := b.list(t); !strings.Contains(after, `"eth0"`) || !strings.Contains(after, `"eth1"`) {
		t.Errorf("elements lost:\n%s", after)
	}
	if err := b.section.Remove(); err != nil || b.list(t) != "" {
		t.Errorf("removed: %v\n%s", err, b.list(t))
	}
}

// TestRefusedTransaction: the requests and replies of a failed write do not reach the next one, which shares its connection.
func TestRefusedTransaction(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	dangling := []Table{{Family: IPv4, Chains: []Chain{{Name: "input", Rules: []Rule{NewRule("to nowhere", Goto("absent"))}}}}}
	oversized := Elements{"names": {strings.Repeat("x", 1<<16): ""}}
	refused := b.keeper.Section("refused", nil, IPv4, INet)
	for name, write := range map[string]func() error{
		"by the kernel":  func() error { return refused.Sync(dangling, nil) },
		"by the library": func() error { return refused.Sync(sample(false), oversized) },
	} {
		if write() == nil {
			t.Fatalf("%s: the write has succeeded", name)
		}
		if err := errors.Join(b.section.Remove(), b.section.Sync(sample(false), elements())); err != nil {
			t.Errorf("%s: the next write: %v", name, err)
		}
		if rules := b.list(t); strings.Contains(rules, "refused") {
			t.Errorf("%s: the next write has sent the refused table:\n%s", name, rules)
		}
	}
}

// TestTogether: sections that change at the same time do not take each other for another
// program.
func TestTogether(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	before, err := b.keeper.Others()
	if err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	for i := range 4 {
		s := b.keeper.Section(fmt.Sprint("section", i), func() { t.Error("taken for damage") }, IPv4, INet)
		wait.Go(func() {
			for round := range 20 {
				if err := s.Sync(sample(round%2 == 0), elements()); err != nil {
					t.Error(err)
				}
				if err := s.Change("ways", []string{way(1, 80)}, map[string]string{way(3, byte(round)): way(4, 1)}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wait.Wait()
	if after, err := b.keeper.Others(); err != nil || after != before {
		t.Errorf("others were at %d, now %d: %v", before, after, err)
	}
}

// TestFlushDuringRead: another program deletes the tables between two requests of a read.
func TestFlushDuringRead(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	other := New(b.host.FD)
	t.Cleanup(other.Close)
	theirs := other.Section("one", nil, IPv4, INet)
	for range 30 {
		if err := b.section.Sync(sample(false), elements()); err != nil {
			t.Fatal(err)
		}
		flushed := make(chan error, 1)
		go func() { flushed <- other.replace(draft{section: theirs}) }()
		var readErr error
		for len(flushed) == 0 && readErr == nil {
			_, readErr = b.section.Elements()
		}
		if err := errors.Join(readErr, <-flushed); err != nil {
			t.Fatal(err)
		}
	}
}
