//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// homelab describes a Docker host that is generated randomly from a seed: its daemon settings, networks and compose
// projects.
type homelab struct {
	rand      *rand.Rand
	newDocker bool

	settings   map[string]json.RawMessage // daemon.json
	networks   []*labNetwork
	projects   []*labProject
	containers int // counts the services, to give each its own port and MAC address

	boundServers []boundServer
}

// These constants are the indices in homelab.networks of the networks that the user has created.
const (
	labProxy  = iota // All projects use it, and so do containers without a project.
	labChosen        // It has a subnet that the user has chosen.
	labEdge          // Only one running project uses it.
)

type labNetwork struct {
	name string
	// The next two fields hold the network's settings, either as flags for `docker network create` or as YAML for a
	// compose file.
	flags  []string
	yaml   string
	owner  *labProject // nil if the user has created the network
	key    string      // the network's key in the compose files
	subnet string      // the first three octets of the subnet, if the user has configured a subnet
}

type labProject struct {
	name     string
	state    string // "running", "stopped" or "created" (never started)
	services []*labService
	networks []*labNetwork
	dir      *composeDir
	// trustsDocker means that each service has the variable trustedProxies, which new addresses would break.
	trustsDocker bool
}

type labService struct {
	name string
	keys []string // additional "key: value" entries of the service in the compose file
}

func (l *homelab) oneIn(n int) bool { return l.rand.IntN(n) == 0 }

func generateHomelab(seed uint64, newDocker bool) *homelab {
	l := &homelab{rand: rand.New(rand.NewPCG(seed, 0)), newDocker: newDocker, settings: map[string]json.RawMessage{}}
	for _, setting := range [][2]string{
		{"live-restore", "true"},
		{"userland-proxy", "false"},
		{"bip", `"172.26.0.1/24"`},
		{"log-driver", `"local"`},
		{"default-address-pools", `[{"base": "10.200.0.0/16", "size": 24}]`},
		{"default-network-opts", `{"bridge": {"com.docker.network.driver.mtu": "1420"}}`},
	} {
		if l.oneIn(2) {
			l.settings[setting[0]] = json.RawMessage(setting[1])
		}
	}
	harmlessFlags := [][]string{nil, {"--attachable", "--label", "owner=a b"}, {"--opt", "com.docker.network.driver.mtu=1300"}}
	l.networks = []*labNetwork{{
		name: drawOne(l.rand, "proxy", "proxy_net", "Web.Front", "my_shared_net"), key: "proxy", flags: drawOne(l.rand, harmlessFlags...),
	}, {
		name: "chosen_net", key: "chosen", subnet: "172.30.0",
		flags: drawOne(l.rand, []string{"--subnet", "172.30.0.0/16"}, []string{"--subnet", "172.30.0.0/16", "--gateway", "172.30.0.1"}),
	}, {
		name: drawOne(l.rand, "edge", "edge_net", "Web.Edge"), key: "edge", flags: drawOne(l.rand, harmlessFlags...),
	}}
	names := []string{"shop", "my_app", "2fa", "home-lab", "a-project-with-a-rather-long-name"}
	l.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for i, state := range []string{"running", "running", drawOne(l.rand, "stopped", "created")} {
		l.addProject(names[i], state)
	}
	l.projects[1].trustsDocker = seed%3 == 1
	return l
}

func (l *homelab) addProject(name, state string) {
	p := &labProject{name: name, state: state}
	own := &labNetwork{name: name + "_default", key: "default", owner: p}
	back := l.secondNetwork(p)
	db := l.addService(p, "db", own, back)
	db.keys = append(db.keys, `healthcheck: {test: [CMD, "true"], interval: 1h, start_period: 1h, start_interval: 200ms}`)
	webNetworks := drawOne(l.rand, []*labNetwork{l.networks[labProxy]}, []*labNetwork{l.networks[labProxy], own})
	if len(l.projects) == 0 || state != "running" {
		webNetworks = append(webNetworks, l.networks[labEdge])
	}
	web := l.addService(p, "web", webNetworks...)
	web.keys = append(web.keys, fmt.Sprintf(`ports: ["%d:80"]`, 8000+l.containers))
	if l.oneIn(2) {
		web.keys = append(web.keys, drawOne(l.rand, "depends_on: {db: {condition: service_healthy}}", `links: ["db:sql"]`))
	}
	switch {
	case len(l.projects) == 0:
		sidecar := l.addService(p, "sidecar")
		sidecar.keys = append(sidecar.keys, `network_mode: "service:web"`, "command: [sleep, infinity]")
	case l.oneIn(2):
		l.addService(p, "guest", l.projects[0].networks[0])
	default:
		l.addService(p, "legacy", l.networks[labChosen])
	}
	l.networks, l.projects = append(l.networks, own, back), append(l.projects, p)
}

// secondNetwork generates an additional network for the project, with randomly chosen settings.
func (l *homelab) secondNetwork(p *labProject) *labNetwork {
	n := &labNetwork{key: drawOne(l.rand, "back", "Back_End", "z.net"), owner: p}
	n.name = p.name + "_" + n.key
	switch index := len(l.projects); l.rand.IntN(8) {
	case 0:
		n.subnet = fmt.Sprintf("192.168.%d", 70+index)
		n.yaml = "ipam: {config: [{subnet: " + n.subnet + ".0/24}]}"
	case 1:
		n.yaml = fmt.Sprintf(`enable_ipv6: true, ipam: {config: [{subnet: "fd00:%d::/64"}]}`, index+1)
	case 2:
		n.yaml = fmt.Sprintf("driver_opts: {com.docker.network.bridge.name: lab%d}", index)
	case 3:
		n.name = fmt.Sprint("Named.", index)
		n.yaml = "attachable: true, name: " + n.name
	case 4:
		n.yaml = `labels: {note: "costs 5 $$"}, driver_opts: {com.docker.network.driver.mtu: "1350"}`
	case 5, 6:
		n.yaml = "internal: true"
	}
	return n
}

func (l *homelab) addService(p *labProject, name string, networks ...*labNetwork) *labService {
	l.containers++
	s := &labService{name: name, keys: []string{
		"restart: " + drawOne(l.rand, `"no"`, "unless-stopped", "always"),
		"volumes: [" + drawOne(l.rand, "/data", "./"+name+":/data", name+":/data") + "]",
	}}
	var endpoints []string
	for i, n := range networks {
		if !slices.Contains(p.networks, n) {
			p.networks = append(p.networks, n)
		}
		endpoints = append(endpoints, p.keyOf(n)+": {"+strings.Join(l.endpointSettings(p, n, i), ", ")+"}")
	}
	if len(endpoints) > 0 {
		s.keys = append(s.keys, "networks: {"+strings.Join(endpoints, ", ")+"}")
	}
	p.services = append(p.services, s)
	return s
}

func (l *homelab) endpointSettings(p *labProject, n *labNetwork, position int) []string {
	settings := []string{fmt.Sprintf("aliases: [alias%d-%d]", l.containers, position)}
	if n.subnet != "" && l.oneIn(2) {
		settings = append(settings, fmt.Sprintf("ipv4_address: %s.%d", n.subnet, 100+l.containers))
	}
	if l.oneIn(4) {
		settings = append(settings, fmt.Sprintf("link_local_ips: [169.254.%d.%d]", 10+position, l.containers))
	}
	if n.owner == p && l.oneIn(10) {
		// Compose 2.26 applies a MAC address only in the network with the highest priority.
		settings = append(settings, fmt.Sprintf(`mac_address: "02:11:22:33:%02d:%02d", priority: %d`, position, l.containers, 10-position))
	}
	if l.oneIn(2) && l.newDocker {
		settings = append(settings, fmt.Sprintf("interface_name: net%d, gw_priority: %d", position, 5+position),
			`driver_opts: {com.docker.network.endpoint.sysctls: "net.ipv4.conf.IFNAME.log_martians=1"}`)
	}
	return settings
}

// keyOf returns the key of a network in the project's file.
func (p *labProject) keyOf(n *labNetwork) string {
	if n.owner != nil && n.owner != p {
		return "foreign"
	}
	return n.key
}

func (p *labProject) file() string {
	services, networks, volumes := "services:\n", "networks:\n", "volumes:\n"
	for _, s := range p.services {
		environment := "WHO: " + p.name + "-" + s.name
		if p.trustsDocker {
			environment += ", " + trustedProxies
		}
		services += fmt.Sprintf("  %s: {<<: *server, environment: {%s}, %s}\n", s.name, environment, strings.Join(s.keys, ", "))
		volumes += "  " + s.name + ": {}\n"
	}
	for _, n := range p.networks {
		yaml := n.yaml
		if n.owner != p {
			yaml = "external: true, name: " + n.name
		}
		networks += fmt.Sprintf("  %s: {%s}\n", p.keyOf(n), yaml)
	}
	return composeServer + services + networks + volumes
}

// networksInUse returns the names of the running projects' networks.
func (l *homelab) networksInUse() (names []string) {
	for _, p := range l.projects {
		for _, n := range p.networks {
			if p.state == "running" && !slices.Contains(names, n.name) {
				names = append(names, n.name)
			}
		}
	}
	return names
}

// newHost starts a test machine with the Docker version and the daemon.json that l specifies. The prepare callback can
// adjust dockerd's setup before dockerd starts. newHost does not start the Stellar agent.
func (l *homelab) newHost(t *testing.T, prepare func(*dockerd)) *node {
	t.Helper()
	settings, err := json.Marshal(l.settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("daemon.json: %s", settings)
	packages := debianDocker
	if l.newDocker {
		packages = newDocker
	}
	configure := func(d *dockerd) {
		d.configure(string(settings))
		prepare(d)
	}
	b := newLab(t).newNode(nodeOptions{docker: packages, prepareDocker: configure}).atPublic(1)
	b.useResolver(hostResolver)
	return b
}
