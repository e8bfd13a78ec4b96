package traefik

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// app returns a running container. Its place has the form NODE/PROJECT/SERVICE. Each label has the form KEY=VALUE, and
// its key lacks the prefix "traefik.".
func app(place string, labels ...string) Container {
	parts := strings.Split(place, "/")
	c := Container{
		Identity: project.Identity{Node: ipam.NodeID(parts[0]), Project: parts[1], Service: parts[2]},
		NodeName: parts[0], Name: parts[2], UniqueName: "id-" + parts[0], State: Running,
		Labels: map[string]string{"com.docker.compose.project": parts[1], "com.docker.compose.service": parts[2]},
	}
	for _, l := range labels {
		key, value, _ := strings.Cut(l, "=")
		c.Labels["traefik."+key] = value
	}
	return c
}

func inState(state State, c Container) Container {
	c.State = state
	return c
}

func aliased(c Container) Container {
	c.Aliases, c.Domains = []string{"login"}, []string{"proxy"}
	return c
}

func unready(c Container) Container {
	c.IsUnready = true
	return c
}

// changes lists the labels that Separate has added or changed, as "NAME@NODE KEY=VALUE". TestGuards covers the guards.
func changes(t *testing.T, n Network) (list []string) {
	t.Helper()
	r := Separate(n)
	for i, c := range n.Containers {
		maps.DeleteFunc(r.Labels[i], func(key, _ string) bool { return strings.Contains(key, guardPrefix) })
		for _, key := range slices.Sorted(maps.Keys(r.Labels[i])) {
			if old, had := c.Labels[key]; !had || old != r.Labels[i][key] {
				list = append(list, fmt.Sprintf("%s@%s %s=%s", c.Name, c.Node, strings.TrimPrefix(key, "traefik."), r.Labels[i][key]))
			}
		}
		// A definition that has moved to a new name must not stay under the old name too.
		before, after := Parse(c.Name, c.Labels), Parse(c.Name, r.Labels[i])
		for _, kind := range []string{routerKind, serviceKind} {
			if was, is := len(before.ofKind(httpProtocol, kind)), len(after.ofKind(httpProtocol, kind)); was != is {
				t.Errorf("%s had %d %s, and now has %d", c.Name, was, kind, is)
			}
		}
	}
	return list
}

const (
	annsLogin = "http.middlewares.auth.basicauth.users=ann:secret"
	bensLogin = "http.middlewares.auth.basicauth.users=ben:secret"
	appPort   = "http.services.app.loadbalancer.server.port=80"
	refuses   = ".ipallowlist.sourcerange=" + noClient
)

func host(router, name string) string { return "http.routers." + router + ".rule=Host(`" + name + "`)" }

func uses(router, middlewares string) string {
	return "http.routers." + router + ".middlewares=" + middlewares
}

func TestSeparate(t *testing.T) {
	t.Parallel()
	labelled := func(c Container) Container {
		c.ServiceLabel = "shop"
		return c
	}
	for _, tt := range []struct {
		name       string
		managed    bool
		containers []Container
		leftOut    []LeftOut
		want       []string
	}{{
		name:       "a login that is defined twice, also while the local container is stopped",
		containers: []Container{inState(Stopped, app("a/p/vault", annsLogin)), app("b/q/films", bensLogin, host("films", "f"), uses("films", "zip@file, auth@docker"))},
		want:       []string{"films@b http.middlewares.auth-b.basicauth.users=ben:secret", "films@b http.routers.films.middlewares=zip@file,auth-b"},
	}, {
		name:       "a login that only one machine defines",
		containers: []Container{app("a/p/vault", host("vault", "v"), uses("vault", "auth")), app("b/q/sso", bensLogin), app("c/r/films", host("films", "f"), uses("films", "auth"))},
	}, {
		name:       "identical middlewares",
		containers: []Container{app("a/p/vault", annsLogin), app("b/q/films", "HTTP.Middlewares.auth.basicAuth.users=ann:secret")},
	}, {
		name: "an identical middleware beside a different one",
		containers: []Container{
			app("a/p/vault", annsLogin, "http.middlewares.zip.compress=true"), app("b/q/films", bensLogin, "http.middlewares.zip.compress=true"),
		},
		want: []string{"films@b http.middlewares.auth-b.basicauth.users=ben:secret"},
	}, {
		name: "equal chains of different logins, and a shared chain",
		containers: []Container{
			app("a/p/one", annsLogin), app("a/p/two", "http.middlewares.all.chain.middlewares=auth", host("two", "t"), uses("two", "sso")),
			app("b/q/one", bensLogin), app("b/q/two", "http.middlewares.all.chain.middlewares=auth"), app("b/q/three", "http.middlewares.sso.chain.middlewares=all"),
		},
		want: []string{
			"one@b http.middlewares.auth-b.basicauth.users=ben:secret", "two@b http.middlewares.all-b.chain.middlewares=auth-b",
			"three@b http.middlewares.sso.chain.middlewares=all-b",
		},
	}, {
		name: "one service name, with an error page",
		containers: []Container{
			app("a/p/blog", appPort, host("blog", "public")),
			app("b/q/diary", appPort, host("diary", "private"), "http.routers.diary.service=app", "http.middlewares.oops.errors.service=app"),
		},
		want: []string{
			"diary@b http.middlewares.oops.errors.service=app-b", "diary@b http.routers.diary.service=app-b", "diary@b http.services.app-b.loadbalancer.server.port=80",
		},
	}, {
		name:       "derived names and the default rule",
		containers: []Container{app("a/p/web"), app("b/p/web")},
		want: []string{
			"web@b http.routers.web-p-b.rule=" + ruleMatchingNothing, "web@b http.routers.web-p-b.service=web-p-b", "web@b http.services.web-p-b.loadbalancer.server.port=",
		},
	}, {
		name:       "a suffix that is taken",
		containers: []Container{app("a/p/one", annsLogin, "http.middlewares.Auth-B.compress=true"), app("b/q/two", bensLogin)},
		want:       []string{"two@b http.middlewares.auth-b-b.basicauth.users=ben:secret"},
	}, {
		name:       "a disabled container defines nothing",
		containers: []Container{app("a/p/web", annsLogin, "enable=false"), app("b/p/web", bensLogin)},
	}, {
		name:       "replicas in a split project",
		containers: []Container{app("a/split/web", appPort, host("web", "w")), app("b/split/web", appPort, host("web", "w")), app("b/split/canary", appPort, host("canary", "w"))},
	}, {
		name:       "replicas by label",
		containers: []Container{labelled(app("a/p/web", appPort, host("web", "w"))), labelled(app("b/q/web", appPort, host("web", "w")))},
	}, {
		name: "replicas get one login, or Traefik would delete their router",
		containers: []Container{
			app("a/split/web", host("web", "w"), uses("web", "auth")), app("a/p/one", annsLogin),
			app("b/split/web", host("web", "w"), uses("web", "auth")), app("b/q/two", bensLogin),
		},
		want: []string{"two@b http.middlewares.auth-b.basicauth.users=ben:secret"},
	}, {
		name:       "a split project's login comes before the login of the socket's machine",
		containers: []Container{app("a/p/one", annsLogin), app("b/split/sso", bensLogin), app("c/split/web", host("web", "w"), uses("web", "auth"))},
		want:       []string{"sso@b http.middlewares.auth-b.basicauth.users=ben:secret", "web@c http.routers.web.middlewares=auth-b"},
	}, {
		name:       "only other machines define a login, and they differ",
		containers: []Container{app("a/p/web", host("web", "w"), uses("web", "auth")), app("b/q/one", annsLogin), app("c/r/two", bensLogin)},
		want: []string{
			"web@a http.middlewares.stellar-refuse" + refuses, "web@a http.routers.web.middlewares=stellar-refuse",
			"one@b http.middlewares.auth-b.basicauth.users=ann:secret", "one@b http.middlewares.auth" + refuses,
			"two@c http.middlewares.auth-c.basicauth.users=ben:secret", "two@c http.middlewares.auth" + refuses,
		},
	}, {
		name:       "the container of a login is stopped",
		containers: []Container{inState(Stopped, app("b/p/sso", annsLogin, uses("sso", "auth"))), app("b/q/web", host("web", "w"), uses("web", "auth"))},
		want:       []string{"web@b http.middlewares.stellar-refuse" + refuses, "web@b http.routers.web.middlewares=stellar-refuse"},
	}, {
		name:       "or has not passed its health check",
		containers: []Container{unready(app("a/p/sso", annsLogin)), app("b/q/web", host("web", "w"), uses("web", "auth"))},
		want:       []string{"web@b http.middlewares.stellar-refuse" + refuses, "web@b http.routers.web.middlewares=stellar-refuse"},
	}, {
		name:       "but Traefik reads the labels of that stopped container",
		containers: []Container{inState(Stopped, app("a/p/sso", annsLogin, "docker.allowNonRunning=true")), app("b/q/web", host("web", "w"), uses("web", "auth"))},
	}, {
		name:       "a machine's own login is outside the network",
		containers: []Container{app("a/p/one", annsLogin), app("b/q/web", host("web", "w"), uses("web", "auth"))},
		leftOut:    []LeftOut{{Node: "b", Middleware: "traefik.http.middlewares.auth"}},
		want:       []string{"web@b http.middlewares.stellar-refuse" + refuses, "web@b http.routers.web.middlewares=stellar-refuse"},
	}, {
		name:       "and was copied into the network",
		containers: []Container{app("a/p/one", annsLogin), app("b/q/web", host("web", "w"), uses("web", "auth"))},
		leftOut:    []LeftOut{{Node: "b", Middleware: "traefik.http.middlewares.auth", IsCopied: true}},
	}, {
		name: "each machine has its own login server",
		containers: []Container{
			app("a/p/authelia", "http.middlewares.sso.forwardauth.address=http://authelia:9091/api?rd=x"),
			app("b/q/authelia", "http.middlewares.sso.forwardauth.address=http://authelia:9091/api?rd=x"),
		},
		want: []string{"authelia@b http.middlewares.sso-b.forwardauth.address=http://id-b:9091/api?rd=x"},
	}, {
		name: "and names it by an alias with its network",
		containers: []Container{
			aliased(app("a/p/one", "http.middlewares.sso.forwardauth.address=http://Login.proxy./api")),
			aliased(app("b/q/two", "http.middlewares.sso.forwardauth.address=http://Login.proxy./api")),
		},
		want: []string{"two@b http.middlewares.sso-b.forwardauth.address=http://id-b/api"},
	}, {
		name:       "the other machine's login server is outside the network",
		containers: []Container{app("a/p/authelia"), app("b/q/web", "http.middlewares.sso.forwardauth.address=http://authelia:9091")},
		leftOut:    []LeftOut{{Node: "b", Host: "authelia"}},
		want:       []string{"web@b http.middlewares.sso.forwardauth.address=http://" + unresolvableHost + ":9091"},
	}, {
		name:       "the own machine's login server is outside the network",
		containers: []Container{app("b/q/authelia", "http.middlewares.sso.forwardauth.address=http://authelia:9091")},
		leftOut:    []LeftOut{{Node: "a", Host: "authelia"}},
		want:       []string{"authelia@b http.middlewares.sso.forwardauth.address=http://id-b:9091"},
	}, {
		name: "a split project's login server is on a third machine",
		containers: []Container{
			app("a/p/authelia"), app("b/split/web", "http.middlewares.sso.forwardauth.address=http://authelia"), app("c/split/authelia"),
		},
		want: []string{"web@b http.middlewares.sso.forwardauth.address=http://id-c"},
	}, {
		name: "a service on the other machine's host",
		containers: []Container{
			app("a/p/one", "http.services.one.loadbalancer.server.url=http://127.0.0.1:80"), app("b/q/two", "http.services.two.loadbalancer.server.url=http://host.docker.internal:8123"),
		},
		want: []string{"two@b http.services.two.loadbalancer.server.url=http://" + unresolvableHost + ":8123"},
	}, {
		name:       "an app that has moved between two other machines outside connected networks",
		managed:    true,
		containers: []Container{inState(Stopped, app("b/p/web", appPort, host("web", "w"))), app("c/p/web", appPort, host("web", "w"), "http.routers.web.tls=true")},
		want: []string{
			"web@b http.routers.web-b.rule=" + ruleMatchingNothing, "web@c http.routers.web-c.rule=Host(`w`)", "web@c http.routers.web-c.tls=true",
		},
	}, {
		name:    "copies with different ports stay merged outside connected networks",
		managed: true,
		containers: []Container{
			app("b/p/web", appPort, host("web", "w")), app("c/p/web", "http.services.app.loadbalancer.server.port=8080", host("web", "w")),
		},
	}, {
		name: "chains that Traefik takes for different, and chains that it takes for equal",
		containers: []Container{
			app("a/p/one", annsLogin, "http.middlewares.all.chain.middlewares=auth@docker", "http.middlewares.two.chain.middlewares=x, y"),
			app("b/q/two", annsLogin, "http.middlewares.all.chain.middlewares=auth", "http.middlewares.two.chain.middlewares=x,y"),
		},
		want: []string{"two@b http.middlewares.all-b.chain.middlewares=auth"},
	}, {
		name:       "a router's service is named on one machine and implied on the other",
		managed:    true,
		containers: []Container{app("b/p/web", appPort, host("web", "w")), app("c/p/web", appPort, host("web", "w"), "http.routers.web.service=app")},
	}, {
		name: "both machines use one login server",
		containers: []Container{
			app("a/p/web", "http.middlewares.sso.forwardauth.address=http://authelia:9091"),
			app("b/q/authelia", "http.middlewares.sso.forwardauth.address=http://authelia:9091"),
		},
	}, {
		name:       "equal definitions stay merged outside connected networks",
		managed:    true,
		containers: []Container{app("a/p/web", appPort, host("web", "w")), app("b/q/web", appPort, host("web", "w")), app("c/r/worker", appPort, "http.routers.web.rule=Host(`w`)")},
	}, {
		name:       "but not a service with other rules",
		managed:    true,
		containers: []Container{app("a/p/blog", appPort, host("blog", "public")), app("b/q/diary", appPort, host("diary", "private"))},
		want:       []string{"diary@b http.services.app-b.loadbalancer.server.port=80"},
	}, {
		name:       "and not a router that lacks the login",
		managed:    true,
		containers: []Container{app("a/p/web", appPort, host("web", "w"), uses("web", "sso@file")), app("b/p/web", appPort, host("web", "w"))},
		want:       []string{"web@b http.routers.web-b.rule=" + ruleMatchingNothing},
	}, {
		name:       "a fallback with a lower priority outside connected networks",
		managed:    true,
		containers: []Container{app("a/p/sorry", host("sorry", "w"), "http.routers.sorry.priority=1"), app("b/q/web", host("web", "w"))},
	}, {
		name:       "one rule in other spellings",
		containers: []Container{inState(Stopped, app("a/p/one", "http.routers.one.rule=Host(`w`) && Path(`/x`)")), app("b/q/two", `http.routers.two.Rule=(path("/x")&&host("W"))`)},
		want:       []string{"two@b http.routers.two.Rule=" + ruleMatchingNothing},
	}, {
		name:       "one rule on different entry points",
		containers: []Container{app("a/p/one", host("one", "w"), "http.routers.one.entrypoints=lan"), app("b/q/two", host("two", "w"), "http.routers.two.entrypoints=web")},
	}, {
		name:       "different paths of one host",
		containers: []Container{app("a/p/one", host("one", "w")), app("b/q/two", "http.routers.two.rule=Host(`w`) && PathPrefix(`/api`)")},
	}, {
		name:       "one rule on two other machines",
		containers: []Container{app("b/p/one", host("one", "w")), app("c/q/two", host("two", "w"))},
		want:       []string{"one@b http.routers.one.rule=" + ruleMatchingNothing, "two@c http.routers.two.rule=" + ruleMatchingNothing},
	}, {
		name: "a lost host name takes its paths along, and leaves other host names",
		containers: []Container{
			app("a/p/one", host("one", "w")),
			app("b/q/two", "http.routers.two.rule=Host(`w`) || Host(`x`)", "http.routers.admin.rule=Host(`w`) && PathPrefix(`/admin`)"),
		},
		want: []string{"two@b http.routers.admin.rule=" + ruleMatchingNothing, "two@b http.routers.two.priority=22", "two@b http.routers.two.rule=Host(`x`)"},
	}, {
		name: "a lost path does not fall to the router without the login",
		containers: []Container{
			app("a/p/one", "http.routers.one.rule=Host(`w`) && Path(`/admin`)"),
			app("b/q/two", host("two", "w"), "http.routers.admin.rule=Host(`w`) && Path(`/admin`)"),
		},
		want: []string{
			"two@b http.routers.admin.rule=" + ruleMatchingNothing, "two@b http.routers.two.priority=9", "two@b http.routers.two.rule=Host(`w`) && !(Host(`w`) && Path(`/admin`))",
		},
	}, {
		name: "a lost catch-all leaves the machine's other apps",
		containers: []Container{
			app("a/p/errors", "http.routers.one.rule=HostRegexp(`.+`)"), app("b/q/errors", "http.routers.two.rule=HostRegexp(`.+`)"), app("b/q/web", host("web", "w")),
		},
		want: []string{"errors@b http.routers.two.rule=" + ruleMatchingNothing},
	}, {
		name: "identical routers to Traefik's own service",
		containers: []Container{
			app("a/p/traefik", host("api", "t"), "http.routers.api.service=api@internal"), app("b/q/traefik", host("api", "t"), "http.routers.api.service=api@internal"),
		},
	}, {
		name: "TCP and UDP",
		containers: []Container{
			app("a/p/dns", "tcp.routers.dns.rule=HostSNI(`*`)", "udp.routers.dns.entrypoints=dns"),
			app("b/p/dns", "tcp.routers.dns.rule=HostSNI(`*`)", "udp.routers.dns.entrypoints=dns"),
		},
		want: []string{
			"dns@b tcp.routers.dns-b.rule=" + ruleMatchingNothing, "dns@b tcp.services.dns-p-b.loadbalancer.server.port=",
			"dns@b udp.routers.dns-b.entrypoints=" + unusedEntryPoint, "dns@b udp.services.dns-p-b.loadbalancer.server.port=",
		},
	}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := Network{Self: "a", Connected: !tt.managed, Splits: project.Splits{"split": {"a", "b", "c"}}, Containers: tt.containers, LeftOut: tt.leftOut}
			if diff := cmp.Diff(tt.want, changes(t, n)); diff != "" {
				t.Errorf("changed labels (-want +got):\n%s", diff)
			}
		})
	}
}

func TestKeepAfterRemoval(t *testing.T) {
	t.Parallel()
	r := Separate(Network{Self: "a", Connected: true, Containers: []Container{
		app("a/p/sso", annsLogin), app("a/p/web", uses("web", "auth,zip"), "http.middlewares.zip.compress=true"), app("a/p/db"), app("b/p/db"),
	}})
	if want := []bool{true, false, true, true}; !slices.Equal(r.KeepAfterRemoval, want) {
		t.Errorf("got %v, want %v", r.KeepAfterRemoval, want)
	}
}

func TestOwnMachineKeepsTLSStore(t *testing.T) {
	t.Parallel()
	const key = "tls.stores.default.defaultgeneratedcert.domain.main"
	own, other := app("a/p/one", key+"=a.test"), app("b/q/two", key+"=b.test")
	labels := Separate(Network{Self: "a", Containers: []Container{own, other}}).Labels
	if labels[0]["traefik."+key] != "a.test" || labels[1]["traefik."+key] != "" {
		t.Errorf("with two stores, the labels are %v", labels)
	}
	labels = Separate(Network{Self: "a", Containers: []Container{inState(Stopped, own), other}}).Labels
	if labels[1]["traefik."+key] != "b.test" {
		t.Errorf("while the own container is stopped, the labels are %v", labels)
	}
}

func TestFindings(t *testing.T) {
	t.Parallel()
	blog, diary := app("a/p/blog", host("blog", "secret")), app("b/q/diary", host("diary", "secret"))
	const conflict = "the router diary of diary on node b has the same rule as the router blog of blog on node a, so this node's discovery socket serves only the second"
	for _, tt := range []struct {
		name       string
		containers []Container
		severities []cause.Severity
		want       string
	}{
		{"one rule", []Container{blog, diary}, []cause.Severity{cause.Warning}, conflict + " give one of the routers another rule"},
		{"a stopped winner", []Container{inState(Stopped, blog), diary}, []cause.Severity{cause.Warning}, "blog on node a is stopped"},
		{"a removed winner", []Container{inState(Removed, blog), diary}, []cause.Severity{cause.Warning}, "wait up to 5 minutes"},
		{"a stopped loser", []Container{blog, inState(Stopped, diary)}, nil, ""},
		{"a lost machine", []Container{diary, inState(Unreachable, app("c/r/old", host("old", "secret")))}, []cause.Severity{cause.Warning}, "stellar node rm c --force --dead"},
		{"namesakes without labels", []Container{app("a/p/db"), app("b/p/db")}, nil, ""},
		{"a login server on the host", []Container{app("b/q/web", uses("web", "sso"), "http.middlewares.sso.forwardauth.address=http://172.17.0.1/secret")}, []cause.Severity{cause.Note}, "this node's Traefik asks its own host"},
		{"two logins", []Container{app("a/p/one", annsLogin), app("b/q/two", bensLogin)}, nil, ""},
		{"two logins on other machines", []Container{app("b/q/one", annsLogin), app("c/r/two", bensLogin)}, []cause.Severity{cause.Note}, "auth@docker refuses every request"},
		{
			"and a router that uses the name in a chain",
			[]Container{app("a/p/web", uses("web", "all"), "http.middlewares.all.chain.middlewares=all,auth"), app("b/q/one", annsLogin), app("c/r/two", bensLogin)},
			[]cause.Severity{cause.Error, cause.Note}, "the router web of web on node a uses the middleware auth, which one on node b and two on node c define differently",
		},
	} {
		wantFindings(t, tt.name, findingsWith(nil, tt.containers...), tt.want, tt.severities...)
	}
}

// FuzzSeparate checks that no label makes Separate panic or modify its input, and that the socket's own machine keeps
// its labels.
func FuzzSeparate(f *testing.F) {
	for _, value := range []string{"", "(", ")", "()", "Host(`", `"`, "||", "&& ||", "Host(`a`) || (Host(`b`) && !Path(`/`))", "http://web:80", "auth,,@docker"} {
		for _, key := range []string{"http.routers.web.rule", "http.routers..middlewares", "tcp.routers.x.rule", "http.middlewares.m.forwardauth.address", "udp.routers.u.service"} {
			f.Add(key, value)
		}
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		own, other := app("a/p/web", key+"="+value), app("b/p/web", key+"="+value)
		before := maps.Clone(other.Labels)
		r := Separate(Network{Self: "a", Connected: true, Containers: []Container{own, other}, Readers: []Reader{{MajorVersion: 3, DefaultRule: value}}})
		if !maps.Equal(r.Labels[0], before) || !maps.Equal(other.Labels, before) {
			t.Errorf("own labels %v, input %v; want %v", r.Labels[0], other.Labels, before)
		}
	})
}
