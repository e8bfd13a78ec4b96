package traefik

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const (
	httpProtocol = "http"
	tcpProtocol  = "tcp"
	udpProtocol  = "udp"

	routerKind     = "routers"
	serviceKind    = "services"
	middlewareKind = "middlewares"
)

// Name identifies a router, a service or a middleware by the prefix of its labels, such as
// "traefik.http.middlewares.sso".
type Name string

func newName(protocol, kind, short string) Name {
	return Name("traefik." + protocol + "." + kind + "." + short)
}

// parts is the inverse of newName.
func (n Name) parts() (protocol, kind, short string) {
	protocol, rest, _ := strings.Cut(strings.TrimPrefix(string(n), "traefik."), ".")
	kind, short, _ = strings.Cut(rest, ".")
	return protocol, kind, short
}

func (n Name) protocol() string {
	protocol, _, _ := n.parts()
	return protocol
}

func (n Name) kind() string {
	_, kind, _ := n.parts()
	return kind
}

// Short returns the name as references write it, such as "sso".
func (n Name) Short() string {
	_, _, short := n.parts()
	return short
}

// label is one of a container's labels.
type label struct {
	key   string // the whole key, as the user wrote it
	path  string // the part of the key after the definition's name, as the user wrote it
	value string
}

// definition is a router, a service or a middleware of one container.
type definition struct {
	name Name
	// options holds the definition's labels by their path in lower case, such as "loadbalancer.server.port". It is
	// empty for a definition that Traefik derives from the container's name.
	options map[string]label
}

func (d *definition) option(path string) string { return d.options[path].value }

// Config is the configuration that Traefik reads from one container's labels.
type Config struct {
	HasLabels bool // The container has at least one label for Traefik.

	isEnabled        bool          // The container has the label traefik.enable=true.
	allowsNonRunning bool          // The container has the label traefik.docker.allownonrunning=true.
	derivedName      string        // the name of the routers and services that Traefik derives
	definitions      []*definition // in the order of their keys, followed by the derived definitions
}

// Parse reads the labels of the named container. It returns the zero value for a container with traefik.enable=false.
// A container without that label has definitions, because Traefik exposes containers by default.
//
// Like Traefik, Parse ignores the case of keys within one container, and keeps the first spelling of a name.
func Parse(container string, labels map[string]string) (c Config) {
	byFoldedName := map[string]*definition{}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		root, path, _ := strings.Cut(key, ".")
		if !strings.EqualFold(root, "traefik") {
			continue
		}
		c.HasLabels = true
		if strings.EqualFold(path, "enable") {
			// Traefik skips the container if the value is false or malformed. ParseBool returns false in both cases.
			c.isEnabled, _ = strconv.ParseBool(labels[key])
			if !c.isEnabled {
				return Config{}
			}
		}
		if strings.EqualFold(path, "docker.allownonrunning") {
			c.allowsNonRunning, _ = strconv.ParseBool(labels[key])
		}
		name, option, isDefinition := splitKey(path)
		if !isDefinition {
			continue
		}
		folded := strings.ToLower(string(name))
		if byFoldedName[folded] == nil {
			byFoldedName[folded] = &definition{name: name, options: map[string]label{}}
			c.definitions = append(c.definitions, byFoldedName[folded])
		}
		byFoldedName[folded].options[strings.ToLower(option)] = label{key: key, path: option, value: labels[key]}
	}
	c.derivedName = derivedName(container, labels)
	c.addDerived()
	return c
}

// splitKey splits a key without its root, such as "http.routers.web.rule", into a name and an option.
func splitKey(path string) (name Name, option string, ok bool) {
	parts := strings.SplitN(path, ".", 4)
	if len(parts) < 4 {
		return "", "", false
	}
	protocol, kind := strings.ToLower(parts[0]), strings.ToLower(parts[1])
	knownKind := kind == routerKind || kind == serviceKind || kind == middlewareKind
	return newName(protocol, kind, parts[2]), parts[3], isProtocol(protocol) && knownKind
}

func isProtocol(name string) bool {
	return name == httpProtocol || name == tcpProtocol || name == udpProtocol
}

// derivedName returns the name that Traefik gives to a container's default router and services.
func derivedName(container string, labels map[string]string) string {
	project, service := labels["com.docker.compose.project"], labels["com.docker.compose.service"]
	if project != "" && service != "" {
		return normalizeName(service + "_" + project)
	}
	return normalizeName(container)
}

// normalizeName joins the runs of letters and digits in a name with hyphens, as Traefik does.
func normalizeName(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) }), "-")
}

// addDerived adds the services and the HTTP router that Traefik creates if the labels do not define them.
func (c *Config) addDerived() {
	has := func(protocol, kind string) bool { return len(c.ofKind(protocol, kind)) > 0 }
	derive := func(protocol, kind string) {
		if !has(protocol, kind) {
			c.definitions = append(c.definitions, &definition{name: newName(protocol, kind, c.derivedName)})
		}
	}
	usesTCPOrUDP := false
	for _, protocol := range []string{tcpProtocol, udpProtocol} {
		if has(protocol, routerKind) || has(protocol, serviceKind) {
			usesTCPOrUDP = true
			derive(protocol, serviceKind)
		}
	}
	definesHTTP := has(httpProtocol, routerKind) || has(httpProtocol, serviceKind) || has(httpProtocol, middlewareKind)
	if usesTCPOrUDP && !definesHTTP {
		return
	}
	derive(httpProtocol, serviceKind)
	if len(c.ofKind(httpProtocol, serviceKind)) == 1 {
		derive(httpProtocol, routerKind)
	}
}

func (c Config) ofKind(protocol, kind string) (list []*definition) {
	prefix := string(newName(protocol, kind, ""))
	for _, d := range c.definitions {
		if strings.HasPrefix(string(d.name), prefix) {
			list = append(list, d)
		}
	}
	return list
}

// serviceOf returns the service of one of the container's routers. A router that names no service gets the container's
// only service.
func (c Config) serviceOf(router *definition) string {
	if named := router.option("service"); named != "" {
		return named
	}
	if services := c.ofKind(router.name.protocol(), serviceKind); len(services) == 1 {
		return services[0].name.Short()
	}
	return ""
}

// Middlewares returns the middlewares that the container defines. Each has its settings in a form that is equal for
// equal settings. The settings can hold secrets.
func (c Config) Middlewares() map[Name]string {
	all := map[Name]string{}
	for _, d := range c.definitions {
		if d.name.kind() == middlewareKind {
			all[d.name] = d.settings(func(_, value string) string { return value })
		}
	}
	return all
}

// UsedMiddlewares returns the middlewares of Traefik's Docker provider to which the container's labels refer.
func (c Config) UsedMiddlewares() (used []Name) {
	for _, d := range c.definitions {
		used = append(used, d.usedMiddlewares()...)
	}
	return used
}

// settings returns the definition's options as one string, with each value passed through translate. It leaves out the
// options of a service's server, because Traefik merges services that differ only in their servers. It
// also leaves out a router's service, which may be implied; see Config.serviceOf.
func (d *definition) settings(translate func(option, value string) string) string {
	var b strings.Builder
	for _, option := range slices.Sorted(maps.Keys(d.options)) {
		if strings.HasPrefix(option, "loadbalancer.server.") || option == "service" {
			continue
		}
		b.WriteString(strconv.Quote(option) + strconv.Quote(translate(option, d.option(option))))
	}
	return b.String()
}

// splitList splits the value of a label that holds a list.
func splitList(value string) (items []string) {
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// AsksForRoute reports whether the labels ask Traefik to route requests to the container: they define a router, or they
// enable a container for which they define no middleware.
func (c Config) AsksForRoute() bool {
	isLabelledRouter := func(d *definition) bool { return d.name.kind() == routerKind && len(d.options) > 0 }
	hasDefaultRouter := c.isEnabled && len(c.Middlewares()) == 0
	return slices.ContainsFunc(c.definitions, isLabelledRouter) || hasDefaultRouter
}
