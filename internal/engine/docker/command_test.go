package docker

import (
	"strings"
	"testing"
)

// Docker's own `up --yes` agrees to delete volumes, so Docker gets the flag only if the user types it after the verb.
func TestYesIsNotPassedToDocker(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		typed, passed string
		yes           bool
	}{
		{"--yes up -d", "compose up -d", true},
		{"-p shop -y up", "compose -p shop up", true},
		{"-yp shop up", "compose --project-name shop up", true},
		{"-yf a.yaml up", "compose --file a.yaml up", true},
		{"--yes=false up", "compose up", false},
		{"up --yes", "compose up --yes", false},
		{"--yes up -y", "compose up -y", true},
	} {
		line, err := parseCommand(strings.Fields(c.typed))
		if err != nil {
			t.Fatal(err)
		}
		if passed := strings.Join(line.Argv(), " "); passed != c.passed || line.Yes() != c.yes {
			t.Errorf("%s: Docker gets %q and yes is %t, want %q and %t", c.typed, passed, line.Yes(), c.passed, c.yes)
		}
	}
}
