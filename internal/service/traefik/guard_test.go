package traefik

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// guardsIn describes each guard on the socket of node a by its options, except its service.
func guardsIn(readers []Reader, containers ...Container) (guards []string) {
	for _, labels := range Separate(Network{Self: "a", Connected: true, Containers: containers, Readers: readers}).Labels {
		for _, d := range Parse("", labels).definitions {
			if !d.isGuard() {
				continue
			}
			var options []string
			for _, path := range slices.Sorted(maps.Keys(d.options)) {
				if path != "service" {
					options = append(options, path+"="+d.option(path))
				}
			}
			guards = append(guards, strings.Join(options, " "))
		}
	}
	return guards
}

func TestGuards(t *testing.T) {
	t.Parallel()
	const router = "http.routers.web."
	rule, login := host("web", "w"), uses("web", "sso@file")
	for _, tt := range []struct {
		name   string
		reader Reader
		labels []string
		want   string
	}{
		{"a plain router", Reader{}, []string{rule}, ""},
		{
			"the router's options", Reader{}, []string{rule, login, router + "entryPoints=web", router + "TLS.options=x", router + "ruleSyntax=v2"},
			"entrypoints=web priority=8 rule=Host(`w`) rulesyntax=v2 tls.options=x",
		},
		{"priority 1", Reader{}, []string{rule, login, router + "priority=1"}, "priority=-1 rule=Host(`w`)"},
		{"a service elsewhere", Reader{}, []string{rule, router + "service=nas@file"}, "priority=8 rule=Host(`w`)"},
		{"a known default rule", Reader{DefaultRule: "Host(`{{ index .Labels `stellar.io/node` }}`)"}, []string{login}, "priority=8"},
		{"an unknown default rule", Reader{DefaultRule: "Host(`{{ trunc 1 .Name }}`)"}, []string{login}, "priority=-1"},
		{"an entry point for the LAN", Reader{EntryPoints: []string{"web"}}, []string{rule, login, router + "entrypoints=lan"}, ""},
		{"a rule of Traefik 3", Reader{MajorVersion: 2}, []string{rule + "&&PathRegexp(`/a`)"}, "priority=26 rule=Host(`w`)"},
		{"a matcher's name in a string", Reader{MajorVersion: 3}, []string{rule + "&&Path(`/headers(`)"}, ""},
		{"TCP", Reader{}, []string{"tcp.routers.db.rule=HostSNI(`*`)", "tcp.routers.db.middlewares=lan@file"}, ""},
	} {
		if got := strings.Join(guardsIn([]Reader{tt.reader}, app("b/q/web", tt.labels...)), "\n"); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		if got := guardsIn([]Reader{tt.reader}, app("a/q/web", tt.labels...)); got != nil {
			t.Errorf("%s: the socket's own machine has the guards %q", tt.name, got)
		}
	}
}

// A guard must not refuse the requests that its router has lost to the socket's own machine.
func TestGuardFollowsConflicts(t *testing.T) {
	t.Parallel()
	got := guardsIn(nil, app("a/p/one", host("one", "w")),
		app("b/q/two", host("two", "w"), uses("two", "x@file"), host("both", "w")+" || Host(`x`)", uses("both", "x@file")))
	if diff := cmp.Diff([]string{"priority=21 rule=Host(`x`)"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestListOmitsGuardsAndMarksRefusals(t *testing.T) {
	t.Parallel()
	home := app("b/q/web", "enable=true", host("web", "w"), uses("web", "x@file"), host("api", "t"), "http.routers.api.service=api@internal")
	served := Separate(Network{Self: "a", Containers: []Container{home}}).Labels[0]
	refused := map[string]bool{}
	for _, r := range EnabledRoutes([]Labelled{{Labels: served}}, nil) {
		refused[r.Router] = r.Refused
	}
	if diff := cmp.Diff(map[string]bool{"api": true, "web": false}, refused); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
