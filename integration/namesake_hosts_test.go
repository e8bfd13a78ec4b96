//go:build release

package integration

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"stellar.io/stellar/internal/testx"
)

// Both hosts draw from these pools. The pools are small and overlap, so that most names exist on both hosts.
var (
	projectPool       = []string{"shop", "blog"}
	composePool       = []string{"app", "web", "db"}
	containerNamePool = []string{"web", "db", "wiki", "vault", "cloud", "git"}
	aliasPool         = []string{"api", "db", "wiki", "cache"}
)

// namesakeHost is the generated setup of one Docker host.
type namesakeHost struct {
	name       string
	password   string // of the middleware auth, and of each container's page /login; the other host has another
	containers []*namesakeContainer
	hostNames  []string // the host names for which the labels may define an HTTP router

	hasCustomDefaultRule bool // The host's Traefik uses customDefaultRule.

	// The entry points of the host's TCP router and of its UDP router.
	tcpEntryPoint, udpEntryPoint entryPoint

	// Each host has these containers, whatever the seed.
	panel *namesakeContainer // has the container name panel
	vault *namesakeContainer // has the middleware auth in front of /admin
	app   *namesakeContainer // is the only server of the Traefik service app

	definesAuth *namesakeContainer // has the labels of the middleware auth
}

// namesakeContainer is a generated container. It answers HTTP requests at port 80, and TCP and UDP at respondPort, with
// its ID.
type namesakeContainer struct {
	id               string // unique on both hosts, and never a name in DNS or in Traefik
	project, service string // empty for a container of `docker run`
	containerName    string // empty if compose chooses the name
	hostname         string
	aliases          []string
	inProxy          bool // is in the network proxy, which the test connects
	inPrivate        bool // is in its project's default network, which the test never connects
	labels           map[string]string
}

// namesakeHosts are two Docker hosts that were set up apart.
type namesakeHosts struct {
	hosts [2]*namesakeHost
	// borrower is the index of the host that has a router for borrowedLoginHost. That router's middleware is defined
	// only on the other host, where it also protects lentLoginHost.
	borrower int
	// panelHostName is in the rule that the panels of both hosts have.
	panelHostName string
}

func generateNamesakeHosts(r *rand.Rand, hasCustomDefaultRule bool) namesakeHosts {
	g := namesakeHosts{borrower: r.IntN(2), panelHostName: drawOne(r, "panel.test", "panel.test", "panel-panel")}
	for i, name := range []string{"server", "home"} {
		h := &namesakeHost{name: name, password: passwordPool[i], hasCustomDefaultRule: hasCustomDefaultRule}
		h.drawContainers(r)
		labels := drawTraefikLabels(r, h, g.panelHostName)
		if i == g.borrower {
			labels.borrowLogin()
		} else {
			labels.lendLogin()
		}
		g.hosts[i] = h
	}
	return g
}

func drawOne[T any](r *rand.Rand, pool ...T) T { return pool[r.IntN(len(pool))] }

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }

// takenNames has the names of one kind that a host already uses.
type takenNames map[string]bool

// draw takes a free name of the pool. If the pool has none, it numbers the pool's first name.
func (taken takenNames) draw(r *rand.Rand, pool ...string) string {
	free := slices.DeleteFunc(slices.Clone(pool), func(name string) bool { return taken[name] })
	name := fmt.Sprint(pool[0], len(taken))
	if len(free) > 0 {
		name = drawOne(r, free...)
	}
	taken[name] = true
	return name
}

func (h *namesakeHost) drawContainers(r *rand.Rand) {
	h.panel = h.add(namesakeContainer{project: "panel", service: "panel", containerName: "panel", inProxy: true})
	containerNames, services := takenNames{}, map[string]takenNames{}
	for _, project := range projectPool {
		services[project] = takenNames{}
	}
	for range 4 {
		c := h.add(namesakeContainer{inProxy: true})
		if !oneIn(r, 4) {
			c.project = drawOne(r, projectPool...)
			c.service = services[c.project].draw(r, composePool...)
		}
		if c.project == "" || oneIn(r, 3) {
			c.containerName = containerNames.draw(r, containerNamePool...)
		}
		if oneIn(r, 2) {
			c.aliases = []string{drawOne(r, aliasPool...)}
		}
		if oneIn(r, 4) {
			c.hostname = drawOne(r, aliasPool...)
		}
	}
	h.vault, h.app = h.containers[1], h.containers[2]

	if neighbour := drawOne(r, h.containers[1:]...); neighbour.project != "" {
		neighbour.inPrivate = true
		service := services[neighbour.project].draw(r, composePool...)
		h.add(namesakeContainer{project: neighbour.project, service: service, inPrivate: true})
	}
}

func (h *namesakeHost) add(c namesakeContainer) *namesakeContainer {
	c.id, c.labels = fmt.Sprint(h.name, "#", len(h.containers)+1), map[string]string{}
	h.containers = append(h.containers, &c)
	return &c
}

// proxied returns the containers that Traefik serves.
func (h *namesakeHost) proxied() []*namesakeContainer {
	return slices.DeleteFunc(slices.Clone(h.containers), func(c *namesakeContainer) bool { return !c.inProxy })
}

// name returns the container's name in Docker.
func (c *namesakeContainer) name() string {
	return cmp.Or(c.containerName, c.project+"-"+c.service+"-1")
}

// derivedName returns the name that Traefik uses for the container's default router, default service and built-in rule.
func (c *namesakeContainer) derivedName() string {
	if c.project == "" {
		return c.containerName
	}
	return c.service + "-" + c.project
}

// defaultHostName returns the host name that Traefik's default rule gives to the container.
func (c *namesakeContainer) defaultHostName() string {
	return cmp.Or(c.labels["site"], c.derivedName())
}

// dnsNames returns the names that may lead to a container of either host.
func (g namesakeHosts) dnsNames() []string {
	var names []string
	for _, h := range g.hosts {
		for _, c := range h.containers {
			names = append(names, c.name(), c.service, c.hostname, cmp.Or(c.service, c.name())+".proxy")
			names = append(names, c.aliases...)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// namesakeScript serves the variable WHO at / and /admin, and as the error page of every other path. The page /login
// needs the variable PASSWORD, so every container can be the server of a forward authentication.
const namesakeScript = `echo $WHO | tee /tmp/admin /tmp/login >/tmp/index.html; ` +
	`{ echo E404:index.html; echo /login:` + loginUser + `:$PASSWORD; } >/etc/httpd.conf; ` +
	`httpd -h /tmp; exec /probe respond $WHO ` + respondPort

// composeFiles returns the compose file of each project.
func (h *namesakeHost) composeFiles() map[string]string {
	files := map[string]string{}
	for _, c := range h.containers {
		if c.project != "" {
			files[c.project] = cmp.Or(files[c.project], composeFileHead()) + c.composeService(h.password)
		}
	}
	return files
}

func composeFileHead() string {
	return fmt.Sprintf(`x-app: &app
  image: %s
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, %q]
  volumes: [%q]
  expose: [80]
networks: {proxy: {external: true}}
services:
`, testx.BusyboxName, strings.ReplaceAll(namesakeScript, "$", "$$"), probe+":/probe:ro")
}

func (c *namesakeContainer) composeService(password string) string {
	lines := []string{"<<: *app", fmt.Sprintf("environment: {WHO: %q, PASSWORD: %s}", c.id, password)}
	if c.containerName != "" {
		lines = append(lines, "container_name: "+c.containerName)
	}
	if c.hostname != "" {
		lines = append(lines, "hostname: "+c.hostname)
	}
	lines = append(lines, "networks:")
	if c.inProxy {
		lines = append(lines, fmt.Sprintf("  proxy: {aliases: [%s]}", strings.Join(c.aliases, ", ")))
	}
	if c.inPrivate {
		lines = append(lines, "  default: {}")
	}
	if len(c.labels) > 0 {
		lines = append(lines, "labels:")
	}
	for _, key := range slices.Sorted(maps.Keys(c.labels)) {
		lines = append(lines, fmt.Sprintf("  %s: %q", key, c.labels[key]))
	}
	return "  " + c.service + ":\n    " + strings.Join(lines, "\n    ") + "\n"
}

// runArguments returns Docker's arguments for a container without a project.
func (c *namesakeContainer) runArguments(password string) []string {
	args := []string{
		"run", "-d", "--pull=never", "--stop-signal=SIGKILL", "--expose=80", "--volume=" + probe + ":/probe:ro",
		"--name=" + c.containerName, "--network=proxy", "--env=WHO=" + c.id, "--env=PASSWORD=" + password,
	}
	if c.hostname != "" {
		args = append(args, "--hostname="+c.hostname)
	}
	for _, alias := range c.aliases {
		args = append(args, "--network-alias="+alias)
	}
	for _, key := range slices.Sorted(maps.Keys(c.labels)) {
		args = append(args, "--label="+key+"="+c.labels[key])
	}
	return append(args, testx.BusyboxName, "sh", "-c", namesakeScript)
}

// String returns the compose files and the `docker run` commands of both hosts.
func (g namesakeHosts) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "# Each compose file begins with:\n%s", composeFileHead())
	for _, h := range g.hosts {
		files := h.composeFiles()
		for _, project := range slices.Sorted(maps.Keys(files)) {
			fmt.Fprintf(&text, "# %s: %s/compose.yaml\n%s", h.name, project, strings.TrimPrefix(files[project], composeFileHead()))
		}
		for _, c := range h.containers {
			if c.project == "" {
				fmt.Fprintf(&text, "# %s:\ndocker %s\n", h.name, strings.ReplaceAll(strings.Join(c.runArguments(h.password), " "), " --", "\n    --"))
			}
		}
	}
	return text.String()
}
