package reach

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// TestJudgeRouter: a router is named when a node that is up is not reached by it, or nobody is;
// never for nodes that are off.
func TestJudgeRouter(t *testing.T) {
	t.Parallel()
	router := netip.MustParseAddr("192.168.2.2")
	b, c := behind{name: "b"}, behind{name: "c"}
	for _, tt := range []struct {
		name     string
		silent   []behind
		answered bool
		up       []string
		want     string // subject; "": nothing is wrong
	}{
		{name: "nobody is behind it"},
		{name: "all answer", answered: true},
		{name: "one is off", silent: []behind{b}, answered: true},
		{name: "one is up and not reached", silent: []behind{b, c}, answered: true, up: []string{"c"}, want: "c"},
		{name: "the only other one is up and not reached", silent: []behind{b}, up: []string{"b"}, want: "b"},
		{name: "nobody answers at all", silent: []behind{b, c}, want: "192.168.2.2"},
	} {
		got := ""
		for _, f := range judgeRouter(router, tt.silent, tt.answered, func(o behind) bool { return slices.Contains(tt.up, o.name) }) {
			got += f.Subject
			if !strings.Contains(f.Message, router.String()) || f.Mend == "" {
				t.Errorf("%s: %+v", tt.name, f)
			}
		}
		if got != tt.want {
			t.Errorf("%s: %q is named, want %q", tt.name, got, tt.want)
		}
	}
}
