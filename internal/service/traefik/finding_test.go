package traefik

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
)

// wantFindings compares the findings' severities, and looks for a text in their problems and fixes.
func wantFindings(t *testing.T, name string, findings []cause.Finding, want string, wantSeverities ...cause.Severity) {
	t.Helper()
	var severities []cause.Severity
	var text string
	for _, f := range findings {
		if isRefusal := f.Severity == cause.Error; isRefusal != (f.Code == cause.MiddlewareMissing) {
			t.Errorf("%s: the code does not fit the severity: %+v", name, f)
		}
		severities, text = append(severities, f.Severity), text+f.Message+" "+f.Mend+"\n"
	}
	if !slices.Equal(severities, wantSeverities) || !strings.Contains(text, want) || strings.Contains(text, "secret") {
		t.Errorf("%s: got %v:\n%s", name, severities, text)
	}
}

func findingsWith(readers []Reader, containers ...Container) []cause.Finding {
	return Separate(Network{Self: "a", Connected: true, Containers: containers, Readers: readers}).Findings
}

func TestLoginThatIsDown(t *testing.T) {
	t.Parallel()
	web, login, moved := app("b/q/web", host("web", "w"), uses("web", "auth")), app("b/p/sso", annsLogin, host("sso", "s")), app("a/r/sso", bensLogin)
	wantFindings(t, "stopped", findingsWith(nil, inState(Stopped, login), web), "start the container sso on node b", cause.Error)
	wantFindings(t, "unhealthy", findingsWith(nil, unready(login), web), "fails its health check", cause.Error)
	wantFindings(t, "removed", findingsWith(nil, inState(Removed, login), web), "create it again", cause.Error)
	wantFindings(t, "moved", findingsWith(nil, moved, inState(Stopped, login), web), "moved to sso on node a, remove the stopped container sso on node b", cause.Error)
	wantFindings(t, "moved and removed", findingsWith(nil, moved, inState(Removed, login), web), "wait up to 5 minutes", cause.Error)
	wantFindings(t, "after the wait", findingsWith(nil, moved, web), "")
	wantFindings(t, "the app is stopped too", findingsWith(nil, inState(Stopped, login), inState(Stopped, web)), "")
}

func TestEqualCatchAllRouters(t *testing.T) {
	t.Parallel()
	const redirect, raw = "http.routers.all.rule=HostRegexp(`.+`)", "tcp.routers.all.rule=HostSNI(`*`)"
	a, b, c, reader := app("a/p/traefik", redirect), app("b/p/traefik", redirect), app("c/p/traefik", redirect), []Reader{{}}
	wantFindings(t, "the own router wins", findingsWith(reader, a, b), "serves only the second", cause.Note)
	wantFindings(t, "a third machine without Traefik", findingsWith(nil, b, c), "serves neither", cause.Note, cause.Note)
	wantFindings(t, "a third machine with Traefik", findingsWith(reader, b, c), "serves neither", cause.Warning, cause.Warning)
	wantFindings(t, "TCP", findingsWith(reader, app("a/p/db", raw), app("b/p/db", raw)), "serves only the second", cause.Warning)
}

func TestDefaultRuleFindings(t *testing.T) {
	t.Parallel()
	own, other := app("a/site/wiki", "enable=true"), app("b/family/wiki", "enable=true")
	byService := Reader{DefaultRule: "Host(`{{ index .Labels \"com.docker.compose.service\" }}.secret`)", OnlyEnabled: true}
	wantFindings(t, "a conflict", findingsWith([]Reader{byService, byService}, own, other), "wiki-family of wiki on node b has the same rule", cause.Warning)
	wantFindings(t, "an ignored container", findingsWith([]Reader{byService}, app("a/site/wiki"), other), "")
	wantFindings(t, "unreadable", findingsWith([]Reader{{}}, own, other), "cannot read the defaultRule", cause.Warning)
	wantFindings(t, "too complex", findingsWith([]Reader{{DefaultRule: "{{ secret }}"}}, own, other), "cannot evaluate the defaultRule", cause.Warning)
	wantFindings(t, "two readers", findingsWith([]Reader{byService, {DefaultRule: builtInRule}}, own, other), "different settings", cause.Warning)
	wantFindings(t, "a reader that has exited", findingsWith([]Reader{{HasExited: true}}, own, other), "")
	wantFindings(t, "explicit rules", findingsWith([]Reader{{}}, app("a/p/one", host("one", "a")), app("b/q/two", host("two", "b"))), "")
}

func TestGuardTiesWithRouter(t *testing.T) {
	t.Parallel()
	vault := func(labels ...string) []cause.Finding {
		return findingsWith([]Reader{{}}, app("b/q/vault", append(labels, host("admin", "w")+"&&Path(`/admin`)", uses("admin", "x@file"))...))
	}
	const open, admin = "http.routers.open.priority=", "http.routers.admin.priority="
	wantFindings(t, "a tie", vault(host("open", "w"), open+"1", admin+"2"), "traefik."+admin+"3", cause.Note)
	wantFindings(t, "after the fix", vault(host("open", "w"), open+"1", admin+"3"), "")
	wantFindings(t, "a router with a login", vault(host("open", "w"), uses("open", "login@file"), open+"99", admin+"100"), "")
	for taken, want := range map[string]string{"2": "renumber", "3": "renumber", "4": "renumber", "5": admin + "3"} {
		feed := []string{host("feed", "w") + "&&Path(`/admin/feed`)", "http.routers.feed.priority=" + taken}
		wantFindings(t, "a third router at "+taken, vault(append(feed, host("open", "w"), open+"1", admin+"2")...), want, cause.Note)
	}
	wantFindings(t, "a catch-all router", vault(host("open", "w"), open+"1", admin+"2", "http.routers.all.rule=Path(`/a`)", "http.routers.all.priority=3"), "renumber", cause.Note)
	wantFindings(t, "the next priority is 0", vault(host("open", "w"), open+"-2", admin+"-1"), "renumber", cause.Note)
	wantFindings(t, "another host", vault(host("open", "x"), open+"1", admin+"2"), "")
	wantFindings(t, "another path that is one letter shorter", vault(host("open", "w")+"&&Path(`/auth`)"), "")
}

func TestDependencies(t *testing.T) {
	t.Parallel()
	dependents := func(place string) []*Dependents {
		vault := app(place, host("admin", "w"), uses("admin", "all"), "http.middlewares.all.chain.middlewares=lan@file")
		return Separate(Network{Self: "a", Containers: []Container{vault}}).Dependents
	}
	own, other := dependents("a/p/vault"), dependents("b/p/vault")
	lacking, having := Installation{Static: Static{}}, Installation{Static: Static{}}
	file := map[string]any{"http": map[string]any{"middlewares": map[string]any{"lan": "secret"}}}
	having.Files.Add(file, WatchedChange)
	unwatched, malformed := lacking, having
	unwatched.Files.Add(file, UnwatchedChange)
	malformed.Files.Malformed = []string{"/conf/nas.yml"}
	partial, constrained := Installation{Static: Static{}, Files: Files{IsPartial: true}}, Installation{Static: Static{"providers.docker.constraints": "x"}}
	const usage = "the router admin of vault on node b uses the middleware lan@file"
	wantFindings(t, "missing", lacking.Examine(other), usage+", which this node's Traefik lacks", cause.Error)
	wantFindings(t, "missing for an own router", lacking.Examine(own), "other routers may serve", cause.Error)
	wantFindings(t, "defined", having.Examine(other), usage+", and this node's Traefik applies its own definition", cause.Note)
	wantFindings(t, "defined for an own router", having.Examine(own), "")
	wantFindings(t, "an unreadable file", partial.Examine(other), "cannot tell", cause.Note)
	wantFindings(t, "edited in a subfolder", unwatched.Examine(other), "restart Traefik", cause.Note)
	wantFindings(t, "a malformed file", malformed.Examine(other), "/conf/nas.yml of this node's Traefik is malformed", cause.Warning)
	wantFindings(t, "a malformed file that no router needs", malformed.Examine(nil), "/conf/nas.yml", cause.Warning)
	wantFindings(t, "constraints", constrained.Examine(other), usage, cause.Note)
	wantFindings(t, "no Traefik", DependencyNotes(other), usage, cause.Note)

	vault := app("b/p/vault", host("admin", "w"), uses("admin", "lan@file"), "http.routers.admin.priority=2", host("open", "w"), "http.routers.open.priority=1")
	tied := Separate(Network{Self: "a", Containers: []Container{vault}, WithoutTraefik: []ipam.NodeID{"b"}}).Dependents
	wantFindings(t, "defined only on this machine", having.Examine(tied), "")
	wantFindings(t, "missing, and the guard may lose", lacking.Examine(tied), "other routers may serve", cause.Error)
}
