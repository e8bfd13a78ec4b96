//go:build faults || release

package proxies

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/traefiktest"
	"stellar.io/stellar/internal/testx/wait"
)

// traefikSetup is a way to configure Traefik. In its texts, SOCKET stands for the address of a Docker API.
type traefikSetup struct {
	name        string
	flags       string // separated by spaces; commonFlags are added unless the text is empty
	defaultRule string
	environment string
	files       map[string]string
	routers     string // routers that Traefik must report, which shows that it has read each source
	onlyV3      bool
	gap         string // a text in the gaps; empty if the list must be complete
}

const (
	commonFlags = "--global.checknewversion=false --api.insecure --providers.providersthrottleduration=10ms --entrypoints.web.address=:80 "
	dockerFlag  = "--providers.docker.endpoint=SOCKET "
	nasFile     = "http: {routers: {nas: {rule: 'Host(`nas.example`)', service: noop@internal}}}"
)

var traefikSetups = []traefikSetup{{
	name: "labels", flags: dockerFlag + "--entrypoints.game.address=:80/udp --entrypoints.secure.address=:https --entrypoints.secure.http.tls",
	routers: "web-my-shop@docker mqtt@docker game@docker",
}, {
	name: "a default rule", flags: dockerFlag, routers: "web-my-shop@docker",
	defaultRule: "Host(`{{ .Name }}. {{- .ContainerName | normalize -}} .{{ normalize (index .Labels \"com.docker.compose.project\") }}`)",
}, {
	name: "a default rule with another function", flags: dockerFlag, defaultRule: "Host(`{{ trunc 3 .Name }}`)",
	routers: "web-my-shop@docker", gap: "defaultRule",
}, {
	name: "variables", files: map[string]string{"nas.yml": nasFile}, routers: "web-my-shop@docker nas@file",
	environment: "TRAEFIK_GLOBAL_CHECKNEWVERSION=false TRAEFIK_API_INSECURE=true TRAEFIK_PROVIDERS_DOCKER_ENDPOINT=SOCKET TRAEFIK_PROVIDERS_FILE_FILENAME=nas.yml",
}, {
	name: "DOCKER_HOST", flags: "--providers.docker.endpoint=unix:///missing.sock", environment: "DOCKER_HOST=SOCKET", routers: "web-my-shop@docker",
	onlyV3: true,
}, {
	name: "a static file that is the dynamic file too", routers: "nas@file",
	files: map[string]string{"traefik.yml": "global: {checkNewVersion: false}\napi: {insecure: true}\nentryPoints: {81: {address: ':81'}}\n" +
		"providers: {file: {filename: traefik.yml}}\n" + nasFile},
}, {
	name: "keys without a value", routers: "nas@file ping@internal",
	files: map[string]string{
		"traefik.yml": "global: {checkNewVersion: false}\napi: {insecure: true}\nping: ''\nproviders: {file: {directory: dynamic}, rest: }\n" +
			"entryPoints: {web: {address: ':81', asDefault: , http: {middlewares: , tls: {}}}, lan: {address: ':82'}}",
		"dynamic/a.yml": "http: {routers: {nas: , printer: {rule: 'Host(`printer`)', service: noop@internal}}}",
		"dynamic/b.yml": nasFile,
	},
}, {
	name: "a directory of files as people save them", flags: "--providers.file.directory=dynamic --entrypoints.lan.address=:8000",
	routers: "nas@file Printer@file anchored@file ssh@file",
	files: map[string]string{
		"dynamic/nas.YAML":         "\ufeff" + nasFile + "\r\n",
		"dynamic/a b/printer.toml": "\ufeff[http.Routers.Printer]\r\nRule = 'Host(`printer`)'\r\nentryPoints = ['lan']\r\nservice = 'noop@internal'\r\n",
		"dynamic/anchors.yml":      "x: &x {service: noop@internal, entryPoints: 'web,lan'}\nhttp: {routers: {anchored: {<<: *x, rule: 'Host(`a`)'}, 404: {entryPoints: none}}}",
		"dynamic/ssh.yml":          "tcp: {routers: {ssh: {rule: 'HostSNI(`*`)', entryPoints: [lan], service: ssh}}, services: {ssh: {loadBalancer: {servers: [{address: '127.0.0.1:22'}]}}}}",
		"dynamic/notes.txt":        "{{ not read",
	},
}, {
	name: "variables in a file", flags: "--providers.file.filename=nas.yml", environment: "DOMAIN=example", routers: "nas@file",
	files: map[string]string{"nas.yml": "# {{ env `UNSET` }}\n" + strings.Replace(nasFile, "example", ` {{- env "DOMAIN" }}`, 1)},
}, {
	name: "a template", flags: "--providers.file.filename=nas.yml", routers: "nas@file", gap: "nas.yml is a template",
	files: map[string]string{"nas.yml": strings.Replace(nasFile, "nas.example", `{{ "nas" }}`, 1)},
}, {
	name: "Traefik's own routers",
	flags: "--api.debug --ping.entrypoint=web --metrics.prometheus --entrypoints.secure.address=:443 --entrypoints.web.http.redirections.entrypoint.to=secure " +
		"--certificatesresolvers.le.acme.httpchallenge.entrypoint=web --certificatesresolvers.le.acme.caserver=https://127.0.0.1:1",
	routers: "debug@internal ping@internal prometheus@internal web-to-secure@internal acme-http@internal",
}, {
	name: "another provider", flags: "--providers.rest.insecure", routers: "rest@internal", gap: "providers.rest",
}}

var setupContainers = []traefik.Labelled{
	{Name: "my_shop-web-1", ExposesPorts: true, Labels: map[string]string{"com.docker.compose.project": "my_shop", "com.docker.compose.service": "web"}},
	{Name: "broker", ExposesPorts: true, Labels: map[string]string{"traefik.tcp.routers.mqtt.rule": "HostSNI(`*`)", "traefik.udp.routers.game.entrypoints": "game"}},
	{Name: "sleeper", ExposesPorts: true, IsStopped: true, Labels: map[string]string{"traefik.docker.allownonrunning": "true"}},
}

// TestRoutesMatchRealTraefik checks that every router in Traefik's API is among the routes, unless there is a gap.
func TestRoutesMatchRealTraefik(t *testing.T) {
	t.Parallel()
	for _, setup := range traefikSetups {
		t.Run("3/"+setup.name, func(t *testing.T) { setup.compare(t, traefiktest.Program(t)) })
		if !setup.onlyV3 {
			t.Run("2.11/"+setup.name, func(t *testing.T) { setup.compare(t, traefiktest.ProgramV2(t)) })
		}
	}
}

func (s traefikSetup) compare(t *testing.T, program string) {
	socket := serveContainers(t, setupContainers)
	running := s.start(t, program, socket)
	routers := awaitRouters(t, running, strings.Fields(s.routers))
	p, _ := Inspect(running.PID)
	proc, err := procfs.ProcessOf(running.PID)
	if err != nil {
		t.Fatal(err)
	}
	if args := proc.Arguments(); len(args) == 0 || args[0] != "traefik" {
		t.Fatalf("the command line is %q, unlike that of the official image", args)
	}
	var containers []traefik.Labelled
	if len(p.Sockets) == 1 && IsSocketAt(socket)(p.Sockets[0]) {
		containers = setupContainers
	}
	gaps := slices.Concat(p.Gaps(containers), p.PortGaps("tcp", 1, 65535, containers), p.PortGaps("udp", 1, 65535, containers))
	if (len(gaps) > 0) != (s.gap != "") || !strings.Contains(fmt.Sprint(gaps), s.gap) {
		t.Fatalf("got the gaps %v, want %q", gaps, s.gap)
	}
	for _, r := range routers {
		if routes, _ := p.Routes(r.Protocol, r.Port, r.Port, containers); len(gaps) == 0 && !r.IsIn(routes) {
			t.Errorf("Traefik has the router %+v, but the routes are %+v", r, routes)
		}
	}
}

// TestPortWithoutEntryPointIsGap deletes the file from which Traefik has its entry points. Stellar then reads the flags,
// which Traefik has ignored.
func TestPortWithoutEntryPointIsGap(t *testing.T) {
	t.Parallel()
	dir, ns := t.TempDir(), testx.NewNetNS(t)
	const file = "{global: {checkNewVersion: false}, api: {insecure: true}, " +
		"entryPoints: {web: {address: ':81'}, game: {address: ':82/udp'}, local: {address: '127.0.0.1:83'}}}"
	if err := os.WriteFile(dir+"/traefik.yml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	running := traefiktest.Start(t, ns, traefiktest.Options{Dir: dir, Flags: []string{"--api.insecure"}})
	awaitRouters(t, running, []string{"api@internal"})
	var otherProgram net.Listener
	err := ns.Do(func() (err error) {
		otherProgram, err = net.Listen("tcp", ":84")
		return err
	})
	if err := errors.Join(err, os.Remove(dir+"/traefik.yml")); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = otherProgram.Close() }() // The listener has no data to lose.
	p, _ := Inspect(running.PID)
	for _, tt := range []struct {
		protocol    string
		first, last int
		want        string
	}{
		{"tcp", 80, 90, "port 81/tcp"}, {"udp", 80, 90, "port 82/udp"}, {"tcp", 82, 8080, ""},
	} {
		gaps := p.PortGaps(tt.protocol, tt.first, tt.last, nil)
		if (len(gaps) > 0) != (tt.want != "") || !strings.Contains(fmt.Sprint(gaps), tt.want) {
			t.Errorf("%+v: got the gaps %v", tt, gaps)
		}
	}
}

func (s traefikSetup) start(t *testing.T, program, socket string) *traefiktest.Traefik {
	fields := func(text string) []string {
		return strings.Fields(strings.ReplaceAll(text, "SOCKET", "unix://"+socket))
	}
	o := traefiktest.Options{Program: program, Dir: t.TempDir(), Environment: fields(s.environment)}
	if s.flags != "" {
		o.Flags = fields(commonFlags + s.flags)
	}
	if s.defaultRule != "" {
		o.Flags = append(o.Flags, "--providers.docker.defaultrule="+s.defaultRule)
	}
	for name, text := range s.files {
		path := filepath.Join(o.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return traefiktest.Start(t, testx.NewNetNS(t), o)
}

// awaitRouters returns Traefik's routers once they include the named routers.
func awaitRouters(t *testing.T, running *traefiktest.Traefik, names []string) (routers []traefiktest.Router) {
	wait.Until(t, "Traefik has read its sources", func() (err error) {
		if routers, err = traefiktest.Routers(running.API); err != nil {
			return err
		}
		for _, name := range names {
			if !slices.ContainsFunc(routers, func(r traefiktest.Router) bool { return strings.HasSuffix(r.Name, name) }) {
				return fmt.Errorf("%s is not in %v", name, routers)
			}
		}
		return nil
	})
	return routers
}

// serveContainers serves Docker's API until the test ends, and returns the socket's path.
func serveContainers(t *testing.T, containers []traefik.Labelled) string {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	var served []*dockerapi.Container
	for i, c := range containers {
		served = append(served, &dockerapi.Container{
			ID: fmt.Sprintf("%064d", i), Name: c.Name, Labels: c.Labels, State: dockerapi.Running,
			Address: netip.MustParseAddr("127.0.0.1"), Ports: []dockerapi.Port{{Number: 9, Protocol: "tcp"}},
		})
		if c.IsStopped {
			served[i].State = dockerapi.Exited
		}
	}
	server := dockerapi.Server{List: dockerapi.NewList()}
	server.List.Set(dockerapi.Network{Name: "proxy"}, served)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Run(t.Context(), listener); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	return listener.Addr().String()
}

// TestEveryProviderSettingIsClassified fails if Traefik's Docker or file provider gains a setting. Such a setting is a
// gap until it is added to the table in package traefik. Every other provider must be a gap.
func TestEveryProviderSettingIsClassified(t *testing.T) {
	t.Parallel()
	help, err := exec.CommandContext(t.Context(), traefiktest.Program(t), "--help").Output()
	flags := regexp.MustCompile(`(?m)^ +(--providers\.(\w+)\S*)(?: +\(Default: "(.*)"\))?`).FindAllStringSubmatch(string(help), -1)
	if err != nil || len(flags) < 100 {
		t.Fatalf("Traefik's help has %d flags of providers: %v", len(flags), err)
	}
	for _, match := range flags {
		flag, provider, byDefault := match[1], match[2], match[3]
		isFollowed := slices.Contains([]string{"docker", "file", "providersthrottleduration", "precedence"}, provider)
		if isFollowed {
			flag += "=" + byDefault
		}
		if got := traefik.StaticFromFlags([]string{flag}).UnfollowedSettings(); (len(got) == 0) != isFollowed {
			t.Errorf("%s: the unfollowed settings are %q", flag, got)
		}
	}
}
