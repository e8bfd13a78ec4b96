//go:build faults || release

package catalog

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/testx/traefiktest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// startNodes runs the keepers of the nodes a and b with their containers, and returns node a.
func startNodes(t *testing.T, own, other []directory.Container) *testNode {
	a, b := newTestNodes(t)
	for _, n := range []*testNode{a, b} {
		n.switchOn()
		n.start()
	}
	b.connect(other...)
	a.connect(own...)
	return a
}

func (n *testNode) socket() string { return socketPath(n.cfg.RunDir, ipam.DefaultNetwork) }

// reasons returns the texts of the node's checks that have the given name and state.
func (n *testNode) reasons(name string, state api.CheckState) (text string) {
	for _, c := range n.keeper.Load().Checks() {
		if c.Name == name && c.State == state {
			text += c.Reason + "\n"
		}
	}
	return text
}

func awaitPage(t *testing.T, proxy *traefiktest.Traefik, host, path, want string) {
	t.Helper()
	wait.Until(t, host+path+" answers "+want, func() error {
		if got := proxy.Visit(host, path); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// appWithAdmin returns a container of node b with the routers open, for a host name, and admin, for its path /admin. The
// routers' names get the host name as a prefix, also in the given labels.
func (lab traefikLab) appWithAdmin(host, labels string) directory.Container {
	routers := fmt.Sprintf("http.routers.open.rule=Host(`%s`) http.routers.admin.rule=Host(`%[1]s`)&&PathPrefix(`/admin`) ", host)
	return lab.webServer("b", host, strings.ReplaceAll(routers+labels, "routers.", "routers."+host+"-"))
}

// droppedRouters lists the reasons for which Traefik drops the router admin, with a text of the finding. An empty text
// stands for a cause that Stellar does not foresee.
var droppedRouters = []struct{ host, labels, finding string }{
	{"file", "http.routers.admin.middlewares=lan@file", "the middleware lan@file"},
	{"plugin", "http.routers.admin.middlewares=geo http.middlewares.geo.plugin.geoblock.allow=de", "the plugin geoblock"},
	{"users", "http.routers.admin.middlewares=auth http.middlewares.auth.basicauth.usersfile=secret", "the usersFile of the middleware auth"},
	{"service", "http.routers.admin.service=login@file", "the service login@file"},
	{"entry", "http.routers.admin.middlewares=shared@file http.routers.admin.entrypoints=https", "names only entry points"},
	{"invalid", "http.routers.admin.middlewares=bad http.middlewares.bad.ipallowlist.sourcerange=secret", ""},
	{"lowest", "http.routers.admin.middlewares=none http.routers.admin.priority=1 http.routers.open.priority=-2", ""},
}

// TestDroppedRouterRefuses gives each app of node b an open router, and a router for /admin that the Traefik of node a
// cannot build. It then applies the fix for the missing middleware.
func TestDroppedRouterRefuses(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	apps := []directory.Container{
		lab.appWithAdmin("sound", "http.routers.admin.middlewares=shared@file"), lab.appWithAdmin("dashboard", "http.routers.open.service=api@internal"),
	}
	for _, c := range droppedRouters {
		apps = append(apps, lab.appWithAdmin(c.host, c.labels))
	}
	a := startNodes(t, []directory.Container{lab.webServer("a", "own", "http.routers.own.service=api@internal")}, apps)
	const file = "http: {middlewares: {shared: &login {headers: {customRequestHeaders: {Login: ann}}}%s}}"
	proxy := lab.startTraefik(a.socket(), fmt.Sprintf(file, ""), "--api")
	awaitPage(t, proxy, "sound", "/admin", "sound@b ann")

	failures := a.reasons(cause.MiddlewareMissing, api.Warn) + a.reasons(cause.Discovery, api.Warn)
	for _, c := range droppedRouters {
		if open, admin := proxy.Visit(c.host, "/"), proxy.Visit(c.host, "/admin"); open != c.host+"@b" || admin != "status 418" {
			t.Errorf("%s: / answers %q, and /admin %q", c.host, open, admin)
		}
		if !strings.Contains(failures, c.finding) {
			t.Errorf("%s: no check names %q:\n%s", c.host, c.finding, failures)
		}
	}
	if strings.Contains(failures, "secret") || strings.Contains(failures, "sound") {
		t.Errorf("the checks quote a label, or blame the sound router:\n%s", failures)
	}
	if own, other := proxy.Visit("own", "/api/version"), proxy.Visit("dashboard", "/api/version"); !strings.Contains(own, "Version") || other != "status 418" {
		t.Errorf("the own router to the API answers %q, and the router of node b %q", own, other)
	}

	if err := os.WriteFile(filepath.Join(lab.dir, routesFile), fmt.Appendf(nil, file, ", lan: *login"), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitPage(t, proxy, "file", "/admin", "file@b ann")
	socket := a.keeper.Load().Describe(t.Context(), ipam.DefaultNetwork)
	if strings.Contains(fmt.Sprint(socket.Problems, socket.Notes), "lan@file") {
		t.Errorf("after the fix, the problems are %q and the notes %q", socket.Problems, socket.Notes)
	}
}

// TestRuleOfOtherVersionRefuses gives node b a rule in the syntax of each major version. Traefik 3 rejects the first.
func TestRuleOfOtherVersionRefuses(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	const login = " http.routers.admin.middlewares=login http.middlewares.login.headers.customrequestheaders.login=ann"
	a := startNodes(t, nil, []directory.Container{
		lab.appWithAdmin("v2", "http.routers.admin.rule=Host(`v2`)&&PathPrefix(`/admin`,`/x`)"+login),
		lab.appWithAdmin("v3", "http.routers.admin.rule=Host(`v3`)&&PathRegexp(`^/admin`)"+login),
	})
	proxy := lab.startTraefik(a.socket(), "")
	a.warns("has a rule for another version of Traefik")
	awaitPage(t, proxy, "v3", "/admin", "v3@b ann")
	if open, admin := proxy.Visit("v2", "/"), proxy.Visit("v2", "/admin"); open != "v2@b" || admin != "status 418" {
		t.Errorf("with the rule for Traefik 2, / answers %q, and /admin %q", open, admin)
	}
}

// TestConflictsFollowDefaultRule gives a stopped container of node a and a running container of node b one host name, but
// only by Traefik's default rule.
func TestConflictsFollowDefaultRule(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	site := func(node, name, host, labels string) directory.Container {
		c := lab.webServer(node, name, "enable=true "+labels)
		c.Labels["site"] = host
		return c
	}
	public := site("a", "public", "wiki", "")
	public.State = api.ServiceStopped
	// The built-in rule of the second container is longer than its real rule. Its guard must still have the lower priority.
	guarded := site("b", "guarded-app", "g", "http.routers.g.middlewares=zip http.middlewares.zip.compress=true")
	a := startNodes(t, []directory.Container{public}, []directory.Container{site("b", "private", "wiki", ""), guarded})
	const conflict = "the router private of private on node b has the same rule as the router public"
	// With this delay, Traefik keeps the first list that it gets. That list must follow the rule already.
	proxy := lab.startTraefik(a.socket(), "", "--providers.docker.defaultrule=Host(`{{index .Labels \"site\"}}`)", "--providers.providersthrottleduration=1h")
	awaitPage(t, proxy, "g", "/", "guarded-app@b")
	if got := proxy.Visit("wiki", "/"); got != "status 404" {
		t.Errorf("while the own wiki is stopped, its host name answers %q", got)
	}
	a.warns(conflict)

	proxy.Stop()
	a.stop()
	a.start()
	a.count()
	list, err := dockerstate.NewAPI(a.socket()).List(t.Context())
	hasLost := func(c dockerstate.Listed) bool { return c.Labels["traefik.http.routers.private.rule"] != "" }
	if err != nil || !slices.ContainsFunc(list, hasLost) {
		t.Errorf("the next agent has forgotten the default rule: %v, %v", list, err)
	}

	awaitPage(t, lab.startTraefik(a.socket(), ""), "private", "/", "private@b")
	if got := a.reasons(cause.Discovery, api.Warn); got != "" {
		t.Errorf("with the built-in rule, the node warns: %s", got)
	}
}
