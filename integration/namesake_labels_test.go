//go:build release

package integration

import (
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Both hosts draw the names in their Traefik labels from these pools. Some entries equal the names that Traefik derives
// from a container of the other host.
var (
	routerPool   = []string{"web", "app", "admin", "main", "wiki", "vault", "secure", "web-shop", "app-blog", "Site"}
	servicePool  = []string{"web", "wiki", "backend", "web-shop", "app-blog"}
	hostNamePool = []string{"www.test", "dash.test"}
	passwordPool = []string{"red", "green", "blue"}
)

// These host names belong to the login that only one host defines. See namesakeHosts.borrower.
const (
	lentLoginHost     = "lent.test"
	borrowedLoginHost = "borrowed.test"
)

// loginUser is the user of every basic authentication. Only the passwords differ.
const loginUser = "admin"

// traefikLabeller draws the Traefik labels of one host. The labels are valid on that host alone: every container in the
// network proxy is served, and no router has more than one login.
type traefikLabeller struct {
	r    *rand.Rand
	host *namesakeHost

	routers, services, middlewares, hostNames takenNames

	serviceOf map[*namesakeContainer]string
	// singleServices are the services with one server. An error page uses only these, because its requests would
	// disturb the rotation among several servers.
	singleServices []string
	logins         []string // the middlewares that ask for a password
	extras         []string // the other middlewares
}

// drawTraefikLabels labels the containers of a host. The container panel is served at the given host name.
func drawTraefikLabels(r *rand.Rand, h *namesakeHost, panelHostName string) *traefikLabeller {
	l := &traefikLabeller{
		r: r, host: h, serviceOf: map[*namesakeContainer]string{},
		routers: takenNames{}, services: takenNames{}, middlewares: takenNames{}, hostNames: takenNames{},
	}
	for i, c := range h.proxied() {
		c.labels["traefik.enable"] = "true"
		if h.hasCustomDefaultRule {
			c.labels["site"] = fmt.Sprintf("site%d.test", i)
		}
		l.routers[c.derivedName()], l.services[c.derivedName()] = true, true
		h.hostNames = append(h.hostNames, c.defaultHostName())
	}
	l.drawServices()
	l.drawMiddlewares()
	for _, c := range h.proxied() {
		switch c {
		case h.panel:
			l.drawRouters(c, panelHostName)
		case h.vault:
			l.drawVaultRouters()
		case h.app:
			l.drawAppRouters()
		case h.containers[3]: // With a custom default rule, this container has the same host name on both hosts.
			l.drawRouters(c, c.defaultHostName())
		default:
			l.drawRouters(c, l.drawHostName(c))
		}
	}
	l.drawRoutersWithDependencies()
	l.drawTCPRouter()
	l.drawUDPRouter()
	return l
}

// set adds or replaces the label traefik.SECTION.NAME.OPTION. Traefik ignores the case of the section and of the option.
func (l *traefikLabeller) set(c *namesakeContainer, section, name, option, value string) {
	mixedCase := "traefik." + section + "." + name + "." + option
	lowerCase := "traefik." + strings.ToLower(section) + "." + name + "." + strings.ToLower(option)
	delete(c.labels, mixedCase)
	delete(c.labels, lowerCase)
	c.labels[drawOne(l.r, lowerCase, lowerCase, lowerCase, mixedCase)] = value
}

// reference returns a name as a label may refer to it: with or without the provider.
func (l *traefikLabeller) reference(name string) string {
	if strings.Contains(name, "@") {
		return name
	}
	return name + drawOne(l.r, "", "", "@docker")
}

func (l *traefikLabeller) anyContainer() *namesakeContainer { return drawOne(l.r, l.host.proxied()...) }

func (l *traefikLabeller) drawServices() {
	proxied := l.host.proxied()
	balanced := map[*namesakeContainer]bool{}
	if oneIn(l.r, 3) {
		balanced[proxied[len(proxied)-1]], balanced[proxied[len(proxied)-2]] = true, true
	}
	for _, c := range proxied {
		var name string
		switch {
		case c == l.host.app:
			name = "app"
		case balanced[c]:
			name = "balanced"
		case oneIn(l.r, 2):
			name = l.services.draw(l.r, servicePool...)
		}
		if name == "" {
			name = c.derivedName()
		} else {
			l.set(c, "HTTP.Services", name, "loadBalancer.server.port", "80")
		}
		l.serviceOf[c] = name
		if !balanced[c] {
			l.singleServices = append(l.singleServices, name)
		}
	}
}

// drawMiddlewares defines each middleware on any container of the host.
func (l *traefikLabeller) drawMiddlewares() {
	l.host.definesAuth = l.anyContainer()
	l.defineLogin(l.host.definesAuth, "auth", l.host.password)
	login := l.middlewares.draw(l.r, "login", "Guard")
	l.defineLogin(l.anyContainer(), login, drawOne(l.r, passwordPool[1:]...))

	headers := l.middlewares.draw(l.r, "headers", "extra")
	l.set(l.anyContainer(), "HTTP.Middlewares", headers, "headers.customFrameOptionsValue", drawOne(l.r, "DENY", "DENY", "SAMEORIGIN"))
	chain := l.middlewares.draw(l.r, "secured", "Guard")
	members := l.reference(headers) + drawOne(l.r, ",", ", ") + l.reference(drawOne(l.r, "auth", login))
	l.set(l.anyContainer(), "HTTP.Middlewares", chain, "chain.middlewares", members)

	errorPages, c := l.middlewares.draw(l.r, "errors", "extra"), l.anyContainer()
	l.set(c, "HTTP.Middlewares", errorPages, "errors.status", "404")
	l.set(c, "HTTP.Middlewares", errorPages, "errors.query", "/")
	l.set(c, "HTTP.Middlewares", errorPages, "errors.service", l.reference(drawOne(l.r, "app", drawOne(l.r, l.singleServices...))))

	forward, server := l.middlewares.draw(l.r, "forward", "Guard"), drawOne(l.r, l.host.panel, l.anyContainer())
	address := drawOne(l.r, server.name(), cmp.Or(server.service, server.name())) + drawOne(l.r, "", ":80", ".proxy")
	l.set(l.anyContainer(), "HTTP.Middlewares", forward, "forwardAuth.address", "http://"+address+"/login")

	l.logins, l.extras = []string{"auth", login, chain, forward}, []string{headers, errorPages}
}

func (l *traefikLabeller) defineLogin(c *namesakeContainer, name, password string) {
	l.set(c, "HTTP.Middlewares", name, "basicAuth.users", basicAuthUser(password))
}

func basicAuthUser(password string) string {
	hash := sha1.Sum([]byte(password))
	return loginUser + ":{SHA}" + base64.StdEncoding.EncodeToString(hash[:])
}

func (l *traefikLabeller) drawVaultRouters() {
	c, rule := l.host.vault, l.hostRule(l.host.vaultHostName())
	l.addRouter(c, rule, l.serviceOf[c], l.drawExtras())
	l.addRouter(c, rule+" && PathPrefix(`/admin`)", l.serviceOf[c], append(l.drawExtras(), "auth"))
}

// drawAppRouters adds a router for the service app, and a router for the service of any container.
func (l *traefikLabeller) drawAppRouters() {
	c := l.host.app
	l.addRouter(c, l.hostRule(l.host.appHostName()), "app", l.drawMiddlewareList())
	l.addRouter(c, l.hostRule("other."+l.host.name+".test"), l.serviceOf[l.anyContainer()], l.drawMiddlewareList())
}

// drawHostName returns the host name of Traefik's default rule, a name that the other host may use too, or a unique name.
func (l *traefikLabeller) drawHostName(c *namesakeContainer) string {
	switch {
	case oneIn(l.r, 2):
		return c.defaultHostName()
	case oneIn(l.r, 3):
		return c.derivedName() + "." + l.host.name + ".test"
	}
	return l.hostNames.draw(l.r, hostNamePool...)
}

// drawRouters serves a container at a host name. For its default host name, the container relies on Traefik's default rule.
func (l *traefikLabeller) drawRouters(c *namesakeContainer, hostName string) {
	service := l.serviceOf[c]
	if hostName != c.defaultHostName() {
		rule := l.hostRule(hostName)
		l.addRouter(c, rule, service, l.drawMiddlewareList())
		if oneIn(l.r, 2) {
			l.addRouter(c, rule+" && PathPrefix(`/admin`)", service, []string{drawOne(l.r, l.logins...)})
		}
		return
	}
	// Without these labels, the container gets Traefik's default router.
	switch {
	case oneIn(l.r, 3):
		l.addRouter(c, "", service, append(l.drawExtras(), drawOne(l.r, l.logins...)))
	case oneIn(l.r, 2) && slices.Contains(l.singleServices, service):
		l.set(c, "HTTP.Services", service, "loadBalancer.server.port", "80")
		l.set(c, "HTTP.Services", service, "Middlewares", l.reference(drawOne(l.r, l.logins...)))
	}
}

func (h *namesakeHost) vaultHostName() string { return "secret." + h.name + ".test" }
func (h *namesakeHost) appHostName() string   { return "site." + h.name + ".test" }

// hostRule returns the rule for a host name, and adds the name to the names that the test requests.
func (l *traefikLabeller) hostRule(hostName string) string {
	l.host.hostNames = append(l.host.hostNames, hostName)
	return "Host(`" + hostName + "`)"
}

// drawExtras returns at most one middleware, which is no login.
func (l *traefikLabeller) drawExtras() []string {
	if oneIn(l.r, 2) {
		return nil
	}
	return []string{drawOne(l.r, l.extras...)}
}

// drawMiddlewareList returns middlewares with at most one login.
func (l *traefikLabeller) drawMiddlewareList() []string {
	if oneIn(l.r, 2) {
		return l.drawExtras()
	}
	return append(l.drawExtras(), drawOne(l.r, l.logins...))
}

// addRouter adds an HTTP router. An empty rule stands for Traefik's default rule. A router for the container's own
// service may get no service label.
func (l *traefikLabeller) addRouter(c *namesakeContainer, rule, service string, middlewares []string) {
	name := l.routers.draw(l.r, routerPool...)
	if rule != "" {
		l.set(c, "HTTP.Routers", name, "Rule", rule)
	}
	if service != l.serviceOf[c] || oneIn(l.r, 2) {
		l.set(c, "HTTP.Routers", name, "Service", l.reference(service))
	}
	if oneIn(l.r, 2) {
		l.set(c, "HTTP.Routers", name, "entryPoints", webEntryPoint.name)
	}
	var references []string
	for _, middleware := range middlewares {
		references = append(references, l.reference(middleware))
	}
	if len(references) > 0 {
		l.set(c, "HTTP.Routers", name, "Middlewares", strings.Join(references, ","))
	}
}

// drawTCPRouter adds a TCP router that leads to a container's HTTP server. Its allow-list admits the test's clients.
func (l *traefikLabeller) drawTCPRouter() {
	l.host.tcpEntryPoint = drawOne(l.r, tcpEntryPoints...)
	c, router, service := l.anyContainer(), drawOne(l.r, "raw", "raw", "app"), drawOne(l.r, "raw", "raw", "app")
	l.set(c, "TCP.Routers", router, "Rule", "HostSNI(`*`)")
	l.set(c, "TCP.Routers", router, "entryPoints", l.host.tcpEntryPoint.name)
	l.set(c, "TCP.Routers", router, "Middlewares", l.reference("allowed"))
	l.set(c, "TCP.Middlewares", "allowed", "ipAllowList.sourceRange", drawOne(l.r, "0.0.0.0/0", "192.0.0.0/8"))
	l.set(c, "TCP.Services", service, "loadBalancer.server.port", "80")
	if oneIn(l.r, 2) {
		l.set(c, "TCP.Routers", router, "Service", l.reference(service))
	}
	l.keepHTTPService(c)
}

func (l *traefikLabeller) drawUDPRouter() {
	l.host.udpEntryPoint = drawOne(l.r, udpEntryPoints...)
	c, router, service := l.anyContainer(), drawOne(l.r, "game", "game", "app"), drawOne(l.r, "game", "game", "app")
	l.set(c, "UDP.Routers", router, "entryPoints", l.host.udpEntryPoint.name)
	l.set(c, "UDP.Services", service, "loadBalancer.server.port", respondPort)
	if oneIn(l.r, 2) {
		l.set(c, "UDP.Routers", router, "Service", l.reference(service))
	}
	l.keepHTTPService(c)
}

// keepHTTPService gives a container an HTTP label if it has none. Traefik derives no HTTP router and no HTTP service for
// a container that has only TCP or UDP labels.
func (l *traefikLabeller) keepHTTPService(c *namesakeContainer) {
	for key := range c.labels {
		if strings.HasPrefix(strings.ToLower(key), "traefik.http.") {
			return
		}
	}
	l.set(c, "HTTP.Services", l.serviceOf[c], "loadBalancer.server.port", "80")
}

// lendLogin defines the middleware sso, and a router that shows which passwords sso accepts.
func (l *traefikLabeller) lendLogin() {
	c := drawOne(l.r, l.host.vault, l.host.app)
	if oneIn(l.r, 2) {
		l.defineLogin(c, "sso", drawOne(l.r, passwordPool...))
	} else {
		l.set(c, "HTTP.Middlewares", "sso", "chain.middlewares", l.reference("auth"))
	}
	l.addRouter(c, l.hostRule(lentLoginHost), l.serviceOf[c], []string{"sso"})
}

// borrowLogin adds a router with the middleware sso, which the host does not define.
func (l *traefikLabeller) borrowLogin() {
	l.addRouter(l.host.app, l.hostRule(borrowedLoginHost), "app", []string{"sso"})
}
