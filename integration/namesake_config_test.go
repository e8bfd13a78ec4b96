//go:build release

package integration

import (
	"fmt"
	"net"
	"net/http"
	"strings"
)

// This file has the parts of the differential test in which the two Traefiks' own configurations differ.

const (
	// fileRouterHost is the host name of the router in each Traefik's file.
	fileRouterHost = "file.test"
	// customDefaultRule takes the host name from a label, so routers collide whose built-in default rules would differ.
	customDefaultRule = "Host(`{{ index .Labels `site` }}`)"
)

// At these host names, /admin has a login from the configuration of the host's Traefik. Only that Traefik can build the
// first login. Both Traefiks define the second login, each with its own password.
func (h *namesakeHost) localLoginHostName() string  { return "local." + h.name + ".test" }
func (h *namesakeHost) sharedLoginHostName() string { return "shared." + h.name + ".test" }

func (h *namesakeHost) dashboardHostName() string { return "dashboard." + h.name + ".test" }

// usersFile returns the path of a file that only the host's own Traefik has.
func (h *namesakeHost) usersFile() string { return "/users-" + h.name }

// fileProvider returns the file of the host's Traefik. Its router refers to names in Docker's labels, under which each
// Traefik must find its own host's definitions.
func (h *namesakeHost) fileProvider() string {
	return fmt.Sprintf(`http:
  routers:
    file: {rule: 'Host("%s")', service: app@docker, middlewares: [auth@docker]}
  middlewares:
    shared: &login {basicAuth: {users: [%q]}}
    only-%s: *login
`, fileRouterHost, basicAuthUser(h.password), h.name)
}

// drawRoutersWithDependencies adds the routers that depend on the configuration of the host's Traefik.
func (l *traefikLabeller) drawRoutersWithDependencies() {
	h, c := l.host, l.host.vault
	l.set(c, "HTTP.Middlewares", "users", "basicAuth.usersFile", h.usersFile())
	l.set(c, "HTTP.Middlewares", "filed", "chain.middlewares", "only-"+h.name+"@file")
	protect := func(hostName, login string) {
		rule := l.hostRule(hostName)
		l.addRouter(c, rule, l.serviceOf[c], nil)
		l.addRouter(c, rule+" && PathPrefix(`/admin`)", l.serviceOf[c], []string{login})
	}
	protect(h.localLoginHostName(), drawOne(l.r, "only-"+h.name+"@file", "users", "filed"))
	protect(h.sharedLoginHostName(), "shared@file")
	l.addRouter(h.app, "Host(`"+h.dashboardHostName()+"`)", "api@internal", nil)
}

// atOtherTraefik translates what a request has reached at its owner's Traefik to what it must reach at the other Traefik.
func (o *namesakeOracle) atOtherTraefik(r namesakeRequest, plain reachResult) reachResult {
	owner, other := o.hosts[r.host], o.hosts[1-r.host]
	switch {
	case r.path != "/admin" || !plain.works():
	case r.name == owner.localLoginHostName():
		return reachResult{}
	case r.name == owner.sharedLoginHostName():
		return reachResult{arrivals: []arrival{{container: owner.vault.id, password: other.password}}}
	}
	return plain
}

// checkDashboards checks that each Traefik shows its API only through the router of its own host.
func (b *namesakeCluster) checkDashboards() {
	for i, m := range b.machines {
		visitor, address := namespaceDialer{m.outside.Do, answerTimeout}, net.JoinHostPort(m.address, webEntryPoint.port)
		for h, want := range map[*namesakeHost]int{b.hosts[i]: http.StatusOK, b.hosts[1-i]: http.StatusTeapot} {
			if status, _, err := visitor.get(address, h.dashboardHostName(), "/api/version", ""); status != want {
				b.t.Errorf("%s at the Traefik of %s: status %d, want %d: %v", h.dashboardHostName(), b.hosts[i].name, status, want, err)
			}
		}
	}
}

// checkNamesDependencies checks that a command on the server has named both logins of the home's Traefik.
func (b *namesakeCluster) checkNamesDependencies(result composeResult) {
	b.t.Helper()
	words := strings.Join(strings.Fields(result.String()), " ")
	for _, want := range []string{"which this node's Traefik lacks", "shared@file, and this node's Traefik applies its own definition"} {
		if !strings.Contains(words, want) {
			b.t.Errorf("the output lacks %q: %v", want, result)
		}
	}
}
