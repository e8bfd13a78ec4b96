package traefik

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// internalEntryPoint is the entry point of Traefik's own dashboard. It is no default entry point of a router.
const internalEntryPoint = "traefik"

// maxKeyBytes limits the path of a section in a file. No section of Traefik is that long, and the path is copied for each
// of the section's entries.
const maxKeyBytes = 256

// Static is Traefik's static configuration. Its keys are the names of the flags in lower case, such as
// "entrypoints.web.address". The items of a list are joined by commas. The values can hold secrets.
//
// A nil Static stands for a configuration that could not be read. Traefik is then assumed to serve every container's
// routers at every port.
type Static map[string]string

// StaticFromFlags reads a command line, without the program's name.
func StaticFromFlags(args []string) Static {
	s := Static{}
	for i, arg := range args {
		if !strings.HasPrefix(arg, "-") {
			continue
		}
		key, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		valueFollows := i+1 < len(args) && !strings.HasPrefix(args[i+1], "-")
		switch {
		case hasValue:
		case valueFollows:
			value = args[i+1]
		default:
			value = "true"
		}
		s.add(key, value)
	}
	return s
}

// StaticFromEnvironment reads the variables that begin with TRAEFIK_. Each has the form KEY=VALUE.
func StaticFromEnvironment(variables []string) Static {
	s := Static{}
	for _, variable := range variables {
		key, value, _ := strings.Cut(variable, "=")
		if key, isOwn := strings.CutPrefix(key, "TRAEFIK_"); isOwn {
			s.add(strings.ReplaceAll(key, "_", "."), value)
		}
	}
	return s
}

// StaticFromDocument reads a decoded YAML or TOML file.
func StaticFromDocument(document map[string]any) Static {
	s := Static{}
	for key, value := range childrenOf(document) {
		s.addTree(key, value, 0)
	}
	return s
}

func (s Static) addTree(key string, value any, depth int) {
	if depth > maxNesting || len(key) > maxKeyBytes {
		return
	}
	switch value := value.(type) {
	case map[string]any, map[any]any:
		s.add(key, "") // The key enables the section, even if the section has no options.
		for child, v := range childrenOf(value) {
			s.addTree(key+"."+child, v, depth+1)
		}
	case []any:
		for _, item := range value {
			s.addTree(key, item, depth+1)
		}
	case nil: // An empty item of a list is no value.
	default:
		s.add(key, fmt.Sprint(value))
	}
}

// add sets an option. As in Traefik, a repeated option extends a list of middlewares, and replaces any other value.
func (s Static) add(key, value string) {
	key = strings.ToLower(key)
	if previous := s[key]; previous != "" && strings.HasSuffix(key, ".middlewares") {
		value = previous + "," + value
	}
	s[key] = value
}

func (s Static) flag(key string, byDefault bool) bool {
	value, err := strconv.ParseBool(s[key])
	if err != nil {
		return byDefault
	}
	return value
}

// hasSection reports whether an optional section is enabled, either by its own flag or by one of its options. As in
// Traefik, an empty text enables the section too.
func (s Static) hasSection(name string) bool {
	for key := range s {
		if strings.HasPrefix(key, name+".") {
			return true
		}
	}
	value, isSet := s[name]
	return isSet && value == "" || s.flag(name, false)
}

// ReadsLabels reports whether the Docker provider is enabled.
func (s Static) ReadsLabels() bool { return s == nil || s.hasSection("providers.docker") }

func (s Static) exposesByDefault() bool { return s.flag("providers.docker.exposedbydefault", true) }

// Endpoint returns the address of the Docker API that Traefik reads, such as "unix:///var/run/docker.sock".
func (s Static) Endpoint() string {
	return cmp.Or(s["providers.docker.endpoint"], "unix:///var/run/docker.sock")
}

// entryPoint is a port at which Traefik listens.
type entryPoint struct {
	isUnknown   bool // It stands for all entry points of an unknown configuration. The other fields are zero.
	name        string
	port        int // 0 if it is unknown
	isUDP       bool
	hasHTTP3    bool // It is a TCP entry point that also serves its HTTP routers over UDP.
	isDefault   bool // It serves the routers that name no entry point.
	middlewares []string
}

func (s Static) entryPoints() (all []entryPoint) {
	if s == nil {
		return []entryPoint{{isUnknown: true}}
	}
	addresses := map[string]string{}
	for key, address := range s {
		if parts := strings.Split(key, "."); len(parts) == 3 && parts[0] == "entrypoints" && parts[2] == "address" {
			addresses[parts[1]] = address
		}
	}
	if hasOwn := slices.ContainsFunc(slices.Collect(maps.Keys(addresses)), isUserEntryPoint); !hasOwn {
		addresses["http"] = ":80"
	}
	if slices.ContainsFunc(s.internalRouters(), entryPoint{name: internalEntryPoint}.serves) {
		addresses[internalEntryPoint] = cmp.Or(addresses[internalEntryPoint], ":8080")
	}
	hasDefaults := false
	for name, address := range addresses {
		e := s.entryPoint(name, address)
		all, hasDefaults = append(all, e), hasDefaults || e.isDefault
	}
	for i, e := range all {
		if e.isUDP || !hasDefaults {
			all[i].isDefault = isUserEntryPoint(e.name)
		}
	}
	return all
}

func isUserEntryPoint(name string) bool { return name != internalEntryPoint }

// entryPoint reads one entry point. Its address has the form [HOST]:PORT[/PROTOCOL].
func (s Static) entryPoint(name, address string) entryPoint {
	prefix := "entrypoints." + name + "."
	address, protocol, _ := strings.Cut(address, "/")
	port := parsePort(address[strings.LastIndexByte(address, ':')+1:])
	return entryPoint{
		name: name, port: port, isUDP: strings.EqualFold(protocol, udpProtocol), hasHTTP3: s.hasSection(prefix + "http3"),
		isDefault: s.flag(prefix+"asdefault", false), middlewares: splitList(s[prefix+"http.middlewares"]),
	}
}

// parsePort returns the number of a port that is given by its number or by a usual name, and 0 for any other text.
func parsePort(text string) int {
	if port, err := strconv.Atoi(text); err == nil {
		return port
	}
	return map[string]int{"http": 80, "https": 443}[text]
}

func (e entryPoint) listensAt(protocol string, first, last int) bool {
	hasProtocol := e.isUDP == (protocol == udpProtocol) || e.hasHTTP3
	hasPort := e.port == 0 || first <= e.port && e.port <= last
	return e.isUnknown || hasProtocol && hasPort
}

func (e entryPoint) serves(router *definition) bool {
	if e.isUnknown {
		return true
	}
	if e.isUDP != (router.name.protocol() == udpProtocol) {
		return false
	}
	named := splitList(strings.ToLower(router.option("entrypoints")))
	return slices.Contains(named, e.name) || len(named) == 0 && e.isDefault
}

// middlewaresOf returns the names of the entry point's middlewares, followed by the router's middlewares.
func (e entryPoint) middlewaresOf(router *definition) []string {
	own := splitList(router.option("middlewares"))
	if router.name.protocol() != httpProtocol {
		return own
	}
	return slices.Concat(e.middlewares, own)
}
