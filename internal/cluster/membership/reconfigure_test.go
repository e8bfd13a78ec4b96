package membership

import (
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx/lone"
)

// memberWithStore creates a single-node cluster and returns its member. The member is named "a".
func memberWithStore(t *testing.T) *Self {
	t.Helper()
	cfg := lone.Config(t)
	cfg.NodeName = "a"
	n, err := Load(Options{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	lone.Init(t, n.StoreConfig(), n.Registration())
	return n
}

func TestCheckConfigChange(t *testing.T) {
	t.Parallel()
	rename := func(name string) func(*config.Config) { return func(c *config.Config) { c.NodeName = name } }
	toRouter := func(c *config.Config) { c.Role = config.RoleRouter }
	elsewhere := func(c *config.Config) { c.DataDir += "-new" }
	for _, tt := range []struct {
		name   string
		fence  error
		change func(*config.Config)
		hint   string // a substring of the expected hint, or "" if the change must be accepted
	}{
		{"member, new name", nil, rename("b"), "`stellar cluster leave`, then `stellar agent config set node-name b && "},
		{"member, no name", nil, rename(""), ""},
		{"left behind, new name", ErrLeftBehind, rename("b"), "stellar cluster leave"},
		{"removed, new name", ErrRemoved, rename("b"), ""},
		{"member, router", nil, toRouter, "`stellar cluster leave && stellar agent reset`"},
		{"removed, router", ErrRemoved, toRouter, "`stellar agent reset`"},
		{"member, empty data directory", nil, elsewhere, "cp -aT"},
		{"removed, empty data directory", ErrRemoved, elsewhere, ""},
		{"member, another key", nil, func(c *config.Config) { c.MTU = 1400 }, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := memberWithStore(t)
			n.fence.set(tt.fence, Incarnation{})
			next := *n.Config()
			tt.change(&next)
			err := CheckConfigChange(*n.Config(), next)
			if tt.hint != "" {
				if api.CodeOf(err) != api.CodeConflict || !strings.Contains(HintOf(err), tt.hint) {
					t.Errorf("%v%s; want a conflict with the hint %q", err, HintOf(err), tt.hint)
				}
				return
			}
			if err != nil {
				t.Fatalf("refused: %v", err)
			}
			if _, err := LoadIdentity(n.Config().DataDir, next.NodeName); err != nil {
				t.Errorf("the agent does not start after an accepted change: %v", err)
			}
		})
	}
}

// TestCheckConfigChangeRepairs checks that a member may correct a wrong node name back to its real name, and may switch
// to a copy of its data directory.
func TestCheckConfigChangeRepairs(t *testing.T) {
	t.Parallel()
	right := *memberWithStore(t).Config()
	wrong := right
	wrong.NodeName = "b"
	if err := CheckConfigChange(wrong, right); err != nil {
		t.Errorf("back to the member's name: %v", err)
	}
	copied := right
	copied.DataDir = t.TempDir()
	if err := os.CopyFS(copied.DataDir, os.DirFS(right.DataDir)); err != nil {
		t.Fatal(err)
	}
	if err := CheckConfigChange(right, copied); err != nil {
		t.Errorf("to a copy of the data directory: %v", err)
	}
}
