//go:build release

package integration

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
)

// The exit codes of the command line.
const exitInvalid, exitNotFound, exitUnhealthy = 2, 4, 5

// TestNetworkModes asks check, trace and `port add` about containers with each network_mode, and follows their hints.
func TestNetworkModes(t *testing.T) {
	t.Parallel()
	b := &discoveryBed{t: t}
	p := newPlainDockerPair(t, newDocker, nil)
	b.in, b.server, b.home, b.network = p.in, p.server, p.home, "public"
	p.home.docker("network", "create", "public")
	p.stellarDocker(p.home, "connect", "public", "--yes")
	p.stellarDocker(p.server, "connect", "public", "--yes")
	p.server.startsServer("far", "--network", "public")
	b.explainsSidecar()
	b.explainsHostMode()
	b.explainsPortToLaptop()
	b.explainsProgramsOnEth0()
	b.explainsDefaultBridge()
}

// printedCommand returns the first command in a hint that begins with prefix.
func printedCommand(t testing.TB, output, prefix string) string {
	t.Helper()
	command := regexp.MustCompile(regexp.QuoteMeta(prefix) + "[^`;\n)]*").FindString(output)
	if command == "" {
		t.Fatalf("no hint has the command %s:\n%s", prefix, output)
	}
	return command
}

const mediaProject = composeServer + `services:
  vpn: {<<: *server, command: [sleep, infinity]}
  torrent: {<<: *server, network_mode: "service:vpn", environment: [WHO=torrent]}
  sonarr: {<<: *server}
`

func (b *discoveryBed) explainsSidecar() {
	server, home := b.server, b.home
	home.project("media", mediaProject).plain("up", "-d")
	out := home.says("/", "stellar trace "+home.name+" torrent:80", exitNotFound, "shares the network of media-vpn-1")
	home.says("/", printedCommand(b.t, out, "stellar docker connect"), 0)
	server.awaitName("media-vpn-1")
	home.docker("run", "-d", "--name", "exporter", "--network", "container:media-vpn-1", "--stop-signal", "SIGKILL", testx.BusyboxName, "sleep", "infinity")

	for _, m := range []*node{home, server} {
		for _, sidecar := range []string{"torrent", "media-torrent-1", "exporter"} {
			m.awaitTrace(sidecar, "sonarr:80", "", "shares the network of media-vpn-1", ":80 is open")
		}
	}
	home.says("/", "stellar trace sonarr torrent:80", 0, ":80 is open", "shares the network of media-vpn-1")
	home.says("/", "stellar trace torrent vpn:80", exitInvalid, "127.0.0.1")
	server.findsExactly("--all-nodes")

	for _, flags := range []string{"", " --network media-default", " --network media-default --pin " + home.name + "/media"} {
		out = server.says("/", "stellar port add 8080 torrent:80"+flags, exitNotFound, "shares the network of media-vpn-1")
	}
	server.says("/", printedCommand(b.t, out, "stellar port add 8080/tcp vpn:80"), 0)
	b.serves("http://server:8080/", "torrent")

	b.t.Log("the main container restarts without its sidecars")
	home.docker("rm", "-f", "exporter")
	home.docker("restart", "media-vpn-1")
	home.says("/", server.awaitTrace("torrent", "sonarr:80", "sidecar", "has restarted without it"), 0)
	server.awaitTrace("torrent", "sonarr:80", "", ":80 is open")
}

const assistantProject = composeServer + `services:
  home_assistant:
    <<: *server
    network_mode: host
    command: [sh, -c, 'echo assistant >/tmp/index.html; exec httpd -f -p 8123 -h /tmp']
`

func (b *discoveryBed) explainsHostMode() {
	server, home := b.server, b.home
	project := home.project("ha", assistantProject)
	project.plain("up", "-d")
	const add = "stellar service add home-assistant host --network default --port 8123"
	server.says("/", "stellar port add 8123 home_assistant", exitNotFound, add)
	home.says("/", "stellar trace "+home.name+" home_assistant:8123", exitNotFound, "network_mode: host", add)
	home.awaitTrace("home_assistant", "far:80", "", "the trace starts at node "+home.name, ":80 is open")

	b.t.Log("the cluster knows the project")
	project.compose("up", "-d")
	server.says("/", "stellar trace "+server.name+" home_assistant:8123", exitNotFound, add)
	server.says("/", "stellar trace far home_assistant:8123", exitNotFound, "--network public --port 8123")
	server.findsExactly("--all-nodes")
	out := server.says("/", "stellar port add 8123 home_assistant --network public", exitNotFound, "on node "+home.name, "does not trust private addresses")
	home.says("/", printedCommand(b.t, out, "stellar service add"), 0)
	server.awaitName("home-assistant")
	server.says("/", printedCommand(b.t, out, "stellar port add 8123/tcp"), 0)
	b.serves("http://server:8123/", "assistant")
	server.awaitTrace("far", "home_assistant:8123", "", "the trace goes to its external service home-assistant")
	server.says("/", "stellar port add 8124 home_assistant:8123", exitNotFound, "its external service, home-assistant")
}

func (b *discoveryBed) explainsPortToLaptop() {
	address := regexp.MustCompile(`Address = ([\d.]+)`).FindStringSubmatch(b.server.cli("client", "add", "laptop"))
	if address == nil {
		b.t.Fatal("the laptop's configuration has no address")
	}
	b.server.cli("dns", "set", "desk", address[1])
	for _, target := range []string{"laptop", "laptop.default", "laptop --network default", address[1], "desk"} {
		out := b.server.says("/", "stellar port add 3000 "+target, exitInvalid, "is a laptop or a phone", "run a proxy for "+address[1])
		if strings.Contains(out, "service add") || strings.Contains(out, "docker connect") {
			b.t.Errorf("the hint for %s leads to a command that refuses", target)
		}
	}
	b.server.cli("client", "rm", "laptop", "--yes")
}

func (b *discoveryBed) explainsProgramsOnEth0() {
	server, home := b.server, b.home
	home.startsServer("app", "--network", "public")
	home.startsServer("near", "--network", "public")
	server.awaitTrace("far", "app:80", "", ":80 is open")

	listener := home.openSocket("app", unix.AF_INET, unix.SOCK_STREAM, 0, func(fd int, eth0 *net.Interface) error {
		if err := unix.BindToDevice(fd, eth0.Name); err != nil {
			return err
		}
		if err := unix.Bind(fd, &unix.SockaddrInet4{Port: 81}); err != nil {
			return err
		}
		return unix.Listen(fd, 16)
	})
	server.awaitTrace("far", "app:81", "port-closed", "only on the interface eth0", "arrives on ethstellar0")
	home.docker("exec", "near", "nc", "-w", "5", "app", "81", "-e", "true")
	home.says("/", "stellar trace near app:81", 0, "answers its neighbours")
	if err := unix.BindToDevice(listener, ""); err != nil {
		b.t.Fatal(err)
	}
	server.awaitTrace("far", "app:81", "", ":81 is open")

	const allProtocols = unix.ETH_P_ALL << 8 // in network byte order
	home.openSocket("app", unix.AF_PACKET, unix.SOCK_RAW, allProtocols, func(fd int, eth0 *net.Interface) error {
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: eth0.Index})
	})
	server.says("/", "stellar trace far app:80", 0, "captures on eth0", "ethstellar0")
	if out := home.says("/", "stellar trace near app:80", 0); strings.Contains(out, "captures") {
		b.t.Error("trace says that the capture misses a neighbour's packets")
	}
	home.openSocket("app", unix.AF_PACKET, unix.SOCK_RAW, allProtocols, func(int, *net.Interface) error { return nil })
	if out := server.says("/", "stellar trace far app:80", 0); strings.Contains(out, "captures") {
		b.t.Error("trace says that a capture on all interfaces misses packets")
	}
}

// openSocket opens a socket in a container's network namespace until the test ends, and lets bind set it up.
func (b *node) openSocket(container string, family, kind, protocol int, bind func(fd int, eth0 *net.Interface) error) (fd int) {
	b.t.Helper()
	ns, err := netns.GetFromPath("/proc/" + b.docker("inspect", "-f", "{{.State.Pid}}", container) + "/ns/net")
	if err != nil {
		b.t.Fatal(err)
	}
	defer func() { _ = ns.Close() }() // The socket keeps the namespace.
	err = nsx.Do(ns, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		if fd, err = unix.Socket(family, kind|unix.SOCK_CLOEXEC, protocol); err != nil {
			return err
		}
		b.t.Cleanup(func() { _ = unix.Close(fd) }) // Nothing was written.
		return bind(fd, eth0)
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return fd
}

// routedProject returns a compose file whose service NAME asks Traefik for NAME.example.com. keys are further keys of that
// service, and rest follows the service.
func routedProject(name, keys, rest string) string {
	return fmt.Sprintf(composeServer+"services:\n  %[1]s: {<<: *server, %[2]s, environment: [WHO=%[1]s], labels: [traefik.enable=true, "+
		"'traefik.http.routers.%[1]s.rule=Host(`%[1]s.example.com`)', traefik.http.services.%[1]s.loadbalancer.server.port=80]}\n%[3]s\n", name, keys, rest)
}

func (b *discoveryBed) explainsDefaultBridge() {
	server, home := b.server, b.home
	const external = "networks: {public: {external: true}}"
	server.says("/", "stellar network set public --discovery", 0)
	b.startTraefik()
	runNotes := func(network string) {
		args := routedApp("notes")
		args[7] = network
		home.docker(args...)
	}
	runNotes("bridge")
	wiki := home.project("wiki", routedProject("wiki", "network_mode: bridge", ""))
	wiki.plain("up", "-d")
	guarded := home.project("guarded", routedProject("feed", `network_mode: "service:gate"`, "  gate: {<<: *server, command: [sleep, infinity]}"))
	guarded.plain("up", "-d")
	server.eventually("check names the three apps", func() error {
		if out := server.checkOutput(); strings.Count(out, "has Traefik's labels") < 3 {
			return fmt.Errorf("it finds %s", out)
		}
		return nil
	})
	out := server.says("/", "stellar check", exitUnhealthy, "also add --network public", "remove the key network_mode from the service wiki",
		"to the networks of the service gate")
	home.says("/", "stellar trace near wiki:80", exitUnhealthy, "remove the key network_mode from the service wiki")
	home.says("/", "stellar trace notes far:80", exitNotFound, "default bridge", "docker network connect public notes")

	home.says("/", printedCommand(b.t, out, "docker network connect"), 0)
	b.serves("https://notes.example.com/", "notes")
	home.docker("rm", "-f", "notes")
	runNotes("public")
	b.serves("https://notes.example.com/", "notes")

	wiki.write("compose.yaml", routedProject("wiki", "networks: [public]", external))
	home.says(wiki.path, printedCommand(b.t, out, "docker compose up -d wiki"), 0)
	b.serves("https://wiki.example.com/", "wiki")

	guarded.write("compose.yaml", routedProject("feed", `network_mode: "service:gate"`, "  gate: {<<: *server, command: [sleep, infinity], networks: [public]}\n"+external))
	_, fix, _ := strings.Cut(out, "of the service gate")
	home.says(guarded.path, printedCommand(b.t, fix, "docker compose up"), 0)
	b.serves("https://feed.example.com/", "feed")
}
