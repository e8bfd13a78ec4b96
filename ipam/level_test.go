package ipam

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"stellar.io/stellar/ipam/ipampb"
)

// releasedLevel is the level of the latest release.
const releasedLevel = 9

// releasedNames returns the commands, fields and enum values of the releases, with the level
// whose file in testdata lists them. These files are never changed.
func releasedNames(t *testing.T) map[protoreflect.FullName]int {
	t.Helper()
	levels := map[protoreflect.FullName]int{}
	for level := 1; level <= releasedLevel; level++ {
		data, err := os.ReadFile(fmt.Sprintf("testdata/level%d.txt", level))
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.FieldsSeq(string(data)) {
			levels[protoreflect.FullName(name)] = level
		}
	}
	return levels
}

// TestEveryFieldHasALevel: released levels are fixed. Each command, field and enum value that
// no release has is declared with a later level, or belongs to a message that no release has.
func TestEveryFieldHasALevel(t *testing.T) {
	t.Parallel()
	released := releasedNames(t)
	here := names((&ipampb.Envelope{}).ProtoReflect().Descriptor())
	parents := map[protoreflect.FullName]int{} // the level at which each message came
	for name, level := range released {
		if !slices.Contains(here, name) {
			t.Errorf("%s is gone: old logs have it", name)
		}
		if first, ok := parents[name.Parent()]; !ok || level < first {
			parents[name.Parent()] = level
		}
	}
	for _, name := range here {
		level, declared := since[name]
		parent, parentReleased := parents[name.Parent()]
		if !declared {
			level = parent
		}
		switch was, old := released[name]; {
		case old && level != was:
			t.Errorf("%s was released at level %d, and now has level %d", name, was, level)
		case !old && (declared || parentReleased) && level <= releasedLevel:
			t.Errorf("no release can read %s: give it level %d in since, in level.go", name, releasedLevel+1)
		case level > Level:
			t.Errorf("%s is of level %d, this program of %d", name, level, Level)
		}
	}
	for name := range since {
		if !slices.Contains(here, name) {
			t.Errorf("%s has a level and does not exist", name)
		}
	}
}

// names returns the fields and enum values that an entry can hold, each once.
func names(root protoreflect.MessageDescriptor) (all []protoreflect.FullName) {
	seen := map[protoreflect.FullName]bool{}
	var walk func(protoreflect.MessageDescriptor)
	walk = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			all = append(all, f.FullName())
			if f.Message() != nil {
				walk(f.Message())
			}
			if e := f.Enum(); e != nil && !seen[e.FullName()] {
				seen[e.FullName()] = true
				for i := range e.Values().Len() {
					all = append(all, e.Values().Get(i).FullName())
				}
			}
		}
	}
	walk(root)
	return all
}

func TestEntryLevelRefusesGarbage(t *testing.T) {
	t.Parallel()
	if _, _, err := EntryLevel([]byte{1, 0xff}); err == nil {
		t.Error("garbage has a level")
	}
}

func TestVersion(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)
	for _, tt := range []struct {
		in    Version
		build string
		level int
	}{
		{"", "", 1},
		{"v0.1", "v0.1", 1}, // as the first programs write it
		{"v0.1 (level 2)", "v0.1", 2},
		{"v0.1 (level 17)", "v0.1", 17},
		{"v0.1 (level 1)", "v0.1 (level 1)", 1},
		{"v0.1 (level two)", "v0.1 (level two)", 1},
		{"v0.1 (level 3) (level 2)", "v0.1 (level 3)", 2}, // a build cannot pass for another level
		{VersionOf("v0.3"), "v0.3", Level},
		{VersionOf(""), "", Level},
		{VersionOf(long), long[:maxText-len(VersionOf(""))], Level},
	} {
		if tt.in.String() != tt.build || tt.in.Level() != tt.level || !plainLine(string(tt.in), maxText) {
			t.Errorf("%q: build %q of level %d", string(tt.in), tt.in, tt.in.Level())
		}
	}
}

// TestLevelIsKept: an entry of a level raises the cluster to it, for good. Before that
// nothing in a snapshot says so, and programs of level 1 can read it.
func TestLevelIsKept(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	level := func(s *State) int { c, _ := s.Cluster(); return c.Level }
	version := func(s *State) uint32 { return binary.BigEndian.Uint32(written(t, s)[8:]) }
	if level(s) != 1 || version(s) != plainVersion {
		t.Errorf("at first: level %d, snapshots of version %d", level(s), version(s))
	}
	before := s.Hash()
	for _, l := range []int{1, 2, 1, 2} {
		(&tx{State: s}).raise(l)
		if l == 1 && s.cluster.Level == 0 && s.Hash() != before {
			t.Error("level 1 leaves a trace")
		}
	}
	if level(s) != 2 || version(s) != levelVersion {
		t.Errorf("at level 2: level %d, snapshots of version %d", level(s), version(s))
	}
	back, err := Restore(bytes.NewReader(written(t, s)))
	if err != nil || level(back) != 2 || back.Hash() != s.Hash() {
		t.Errorf("after a restore: %v", err)
	}
	old, err := Restore(bytes.NewReader(written(t, cluster(t, 2))))
	if err != nil {
		t.Fatal(err)
	}
	for name, from := range map[string][2]*State{"an old backup": {old, s}, "a backup of now": {s, old}} {
		if merged, err := from[0].ForRestore(from[1], 7); err != nil || level(merged) != 2 {
			t.Errorf("%s: %v", name, err)
		}
	}
}
