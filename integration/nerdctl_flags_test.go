package integration

import (
	"os/exec"
	"regexp"
	"testing"

	"stellar.io/stellar/internal/runtime/nerdctl"
	"stellar.io/stellar/internal/testx"
)

// TestFlagsOfNerdctl: `stellar run` knows of each flag whether a value follows.
func TestFlagsOfNerdctl(t *testing.T) {
	t.Parallel()
	help, err := exec.Command(testx.Nerdctl(t), "run", "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)( \w+)?  `)
	flags := line.FindAllStringSubmatch(string(help), -1)
	if len(flags) < 80 {
		t.Fatalf("%d flags are found in\n%s", len(flags), help)
	}
	for _, f := range flags {
		for _, name := range f[1:3] {
			if name == "" {
				continue
			}
			want := "first"
			if f[3] != "" {
				want = "second"
			}
			r, err := nerdctl.ParseRun([]string{name, "first", "second"})
			if err != nil || r.Image() != want {
				t.Errorf("%s%s: the image is %q, want the %s argument: %v", name, f[3], r.Image(), want, err)
			}
		}
	}
}
