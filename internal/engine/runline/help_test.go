//go:build faults || release

package runline

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// helpFlag matches a flag in nerdctl's help: its letter, its name, the type of its value, and its aliases.
var helpFlag = regexp.MustCompile(`(?m)^ +(?:-(\w), )?--([\w-]+)( \S+)?  .*?(?:\(aliases: ([^)]*)\).*)?$`)

// TestFlagsOfNerdctl: a switch that is taken for a flag with a value swallows the image's name.
func TestFlagsOfNerdctl(t *testing.T) {
	t.Parallel()
	listed := map[string]bool{}
	for _, command := range [][]string{{"run", "--help"}, {"--help"}} {
		help, err := exec.Command(testx.Nerdctl(t), command...).Output()
		if err != nil {
			t.Fatal(err)
		}
		global, found := len(command) == 1, helpFlag.FindAllStringSubmatch(string(help), -1)
		if lines := regexp.MustCompile(`(?m)^ +(-\w, )?--`).FindAll(help, -1); len(found) != len(lines) || len(found) < 20 {
			t.Fatalf("%d of %d flags are understood in:\n%s", len(found), len(lines), help)
		}
		for _, m := range found {
			letter, name, hasValue := m[1], m[2], m[3] != ""
			forms := append(strings.Fields(strings.ReplaceAll(m[4], ",", " ")), "--"+name)
			if letter != "" {
				forms = append(forms, "-"+letter)
			}
			for _, form := range forms {
				if listed[form] {
					continue // run gives this letter another meaning
				}
				listed[form] = true
				line := form + " nginx"
				if hasValue {
					line = form + " value nginx"
				}
				r := parse(t, line)
				if r.Image() != "nginx" || form == "-"+letter && r.Flags[0].Name != name {
					t.Errorf("%s (--%s) is read as %+v", line, name, r)
				}
				if want := global && name != "version"; (len(r.Global()) > 0) != want {
					t.Errorf("%s: global flags %q", line, r.Global())
				}
			}
		}
	}
	for _, name := range slices.Concat(switches, globals) {
		if !listed["--"+name] {
			t.Errorf("nerdctl has no --%s", name)
		}
	}
}
