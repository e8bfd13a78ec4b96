//go:build release

package integration

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/traefiktest"
)

// namesakeCluster runs the generated hosts on a public server and on a machine behind a NAT. Each has its own Traefik.
type namesakeCluster struct {
	namesakeHosts
	t        *testing.T
	machines [2]*namesakeMachine

	// differing has the requests that have already failed the test. Later steps skip them.
	differing map[namesakeRequest]bool
}

type namesakeMachine struct {
	*node
	traefik *composeDir
	outside *testx.NetNS // where the visitors of Traefik are
	address string       // of the machine, for these visitors
	pids    map[string]string
	// usesVariables is true if variables configure Traefik, and false if flags do.
	usesVariables bool
}

// newNamesakeCluster starts all containers under plain Docker. No agent runs yet.
func newNamesakeCluster(t *testing.T, g namesakeHosts) *namesakeCluster {
	traefikMounts(t) // skips the test if Traefik is missing
	in := newLab(t)
	site := in.newSite(10)
	serveResolvers(t, in)
	server := in.newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	home := in.newNode(nodeOptions{docker: debianDocker}).atSite(site, 12)
	b := &namesakeCluster{namesakeHosts: g, t: t, differing: map[namesakeRequest]bool{}, machines: [2]*namesakeMachine{
		{node: server, outside: in.lan.Outside, address: "192.0.2.1", usesVariables: true},
		{node: home, outside: site.router, address: "192.168.1.12"},
	}}

	var commands [2][][]string
	for i, m := range b.machines {
		m.useResolver(hostResolver)
		m.traefik = m.project("traefik", "")
		m.traefik.write("routes.yaml", g.hosts[i].fileProvider())
		m.traefik.write("users", basicAuthUser(g.hosts[i].password))
		commands[i] = append(m.startCommands(g.hosts[i]), m.traefikCommand(g.hosts[i], m.daemon.socket()+":/socket/docker.sock"))
	}
	b.dockerOnBoth(commands)
	for _, m := range b.machines {
		m.readPIDs()
		t.Cleanup(m.logTraefikOnFailure)
	}
	return b
}

// startCommands writes the compose files of a host, and returns the Docker commands that start its containers.
func (m *namesakeMachine) startCommands(h *namesakeHost) [][]string {
	commands := [][]string{{"network", "create", "proxy"}}
	files := h.composeFiles()
	for _, project := range slices.Sorted(maps.Keys(files)) {
		commands = append(commands, []string{"compose", "--project-directory", m.project(project, files[project]).path, "up", "-d"})
	}
	for _, c := range h.containers {
		if c.project == "" {
			commands = append(commands, c.runArguments(h.password))
		}
	}
	return commands
}

// traefikCommand writes Traefik's compose file, and returns the Docker command that applies it. The mount must provide
// /socket/docker.sock.
func (m *namesakeMachine) traefikCommand(h *namesakeHost, socketMount string) []string {
	command := []string{
		"--global.checknewversion=false", "--log.nocolor", "--api.insecure", "--providers.providersthrottleduration=10ms",
		"--providers.docker.endpoint=unix:///socket/docker.sock", "--providers.docker.exposedbydefault=false", "--providers.docker.network=proxy",
		"--providers.file.filename=/routes.yaml", "--providers.file.watch=false", "--entrypoints." + webEntryPoint.name + ".asdefault=true",
	}
	if h.hasCustomDefaultRule {
		command = append(command, "--providers.docker.defaultrule="+customDefaultRule)
	}
	var ports []string
	for _, e := range slices.Concat([]entryPoint{webEntryPoint}, tcpEntryPoints, udpEntryPoints) {
		command = append(command, fmt.Sprintf("--entrypoints.%s.address=:%s/%s", e.name, e.port, e.protocol))
		ports = append(ports, fmt.Sprintf("%s:%[1]s/%s", e.port, e.protocol))
	}
	environment := traefiktest.Variables("--providers.docker.exposedbydefault") // Traefik ignores its variables if it has flags.
	if m.usesVariables {
		command, environment = []string{traefiktest.DefaultCommand}, traefiktest.Variables(command...)
	}
	volumes := append(traefikMounts(m.t), socketMount, "./routes.yaml:/routes.yaml:ro", "./users:"+h.usersFile()+":ro")
	list := func(items []string) string { return `["` + strings.Join(items, `", "`) + `"]` }
	m.traefik.write("compose.yaml", fmt.Sprintf(`networks: {proxy: {external: true}}
services:
  traefik:
    image: %s
    pull_policy: never
    stop_signal: SIGKILL
    container_name: traefik
    networks: [proxy]
    entrypoint: [%s]
    command: %s
    environment: %s
    ports: %s
    volumes: %s
`, testx.BusyboxName, traefikEntryPoint, list(command), list(environment), list(ports), list(volumes)))
	return []string{"compose", "--project-directory", m.traefik.path, "up", "-d"}
}

// dockerOnBoth runs a list of Docker commands on each machine. The machines work at the same time.
func (b *namesakeCluster) dockerOnBoth(commands [2][][]string) {
	b.t.Helper()
	var errs [2]error
	var group sync.WaitGroup
	for i, m := range b.machines {
		group.Go(func() {
			for _, args := range commands[i] {
				_, errs[i] = m.daemon.do(args...)
				if errs[i] != nil {
					return
				}
			}
		})
	}
	group.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		b.t.Fatal(err)
	}
}

// readPIDs finds the process of each running container. Call it after each start, and never while requests are sent.
func (m *namesakeMachine) readPIDs() {
	m.t.Helper()
	m.pids = map[string]string{}
	ids := strings.Fields(m.docker("ps", "-q"))
	for line := range strings.Lines(m.docker(append([]string{"inspect", "-f", "{{.Name}} {{.State.Pid}}"}, ids...)...)) {
		name, pid, _ := strings.Cut(strings.TrimSpace(line), " ")
		m.pids[strings.TrimPrefix(name, "/")] = pid
	}
}

func (m *namesakeMachine) logTraefikOnFailure() {
	if m.t.Failed() && m.daemon.cmd != nil {
		m.t.Logf("Traefik's log on %s: %v", m.name, m.output(m.command("/", "docker", "logs", "--tail", "15", "traefik")))
	}
}

func (b *namesakeCluster) formCluster() {
	server, home := b.machines[0], b.machines[1]
	server.startAgent("--init")
	home.startAgent()
	server.awaitReady()
	home.node.joinAt(server.node, server.address)
}

// switchToDiscovery follows docs/traefik.md for both Traefiks.
func (b *namesakeCluster) switchToDiscovery() {
	server := b.machines[0]
	server.cli("network", "set", "proxy", "--discovery")
	server.awaitOutput("shared@file", "network", "inspect", "proxy", "-o", "json") // The home has reported its containers.
	b.checkNamesDependencies(server.output(server.command("/", binary, "network", "set", "proxy", "--discovery")))
	var commands [2][][]string
	for i, m := range b.machines {
		socket := m.discoverySocket("proxy")
		m.eventually("the discovery socket answers", func() error {
			_, err := m.daemon.do("-H", "unix://"+socket, "ps")
			return err
		})
		commands[i] = [][]string{m.traefikCommand(b.hosts[i], filepath.Dir(socket)+":/socket:ro")}
	}
	b.dockerOnBoth(commands)
}

// awaitPeerUnreachable waits until the discovery socket has noticed that the other machine is off.
func (m *namesakeMachine) awaitPeerUnreachable() {
	m.eventually("the discovery socket marks the other machine's containers", func() error {
		out, err := m.daemon.do("-H", "unix://"+m.discoverySocket("proxy"), "ps", "-q", "-f", "label=stellar.io/unreachable=true")
		if err == nil && out == "" {
			return errors.New("no container is marked")
		}
		return err
	})
}

// requests returns the requests that start on a host: each name from each container, and each host name and entry point
// at its Traefik. They use the names of both hosts.
func (b *namesakeCluster) requests(host int) []namesakeRequest {
	var requests []namesakeRequest
	for _, c := range b.hosts[host].containers {
		for _, name := range b.dnsNames() {
			requests = append(requests, namesakeRequest{host: host, client: c, name: name})
		}
	}
	hostNames := slices.Concat(b.hosts[0].hostNames, b.hosts[1].hostNames, []string{fileRouterHost})
	slices.Sort(hostNames)
	for _, name := range slices.Compact(hostNames) {
		for _, path := range []string{"/", "/admin", "/missing"} {
			requests = append(requests, namesakeRequest{host: host, entryPoint: webEntryPoint, name: name, path: path})
		}
	}
	for _, e := range slices.Concat(tcpEntryPoints, udpEntryPoints) {
		requests = append(requests, entryPointRequest(host, e))
	}
	return requests
}

// send makes a request. The timeout applies to each of its connections.
func (b *namesakeCluster) send(r namesakeRequest, timeout time.Duration) reachResult {
	m := b.machines[r.host]
	if r.client != nil {
		return namespaceDialer{enterProcess(m.pids[r.client.name()]), timeout}.callName(r.name)
	}
	visitor, address := namespaceDialer{m.outside.Do, timeout}, net.JoinHostPort(m.address, r.entryPoint.port)
	if r.entryPoint.protocol == "udp" {
		return visitor.callUDP(address)
	}
	return visitor.callHTTP(address, r.name, r.path)
}

func (b *namesakeCluster) describe(r namesakeRequest) string {
	switch {
	case r.client != nil:
		return fmt.Sprintf("the name %s in %s (%s)", r.name, r.client.id, r.client.name())
	case r.entryPoint == webEntryPoint:
		return fmt.Sprintf("%s%s at the Traefik of %s", r.name, r.path, b.hosts[r.host].name)
	}
	return fmt.Sprintf("the entry point %s at the Traefik of %s", r.entryPoint.name, b.hosts[r.host].name)
}
