package proxies

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/service/traefik"
)

// fakeProcess creates a directory like /proc with one process, and returns the directory and the process's root.
func fakeProcess(t *testing.T, commandLine, environment string, files map[string]string) (procDir, root string) {
	t.Helper()
	procDir = t.TempDir()
	args := strings.Fields(commandLine)
	var uptime unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime); err != nil {
		t.Fatal(err)
	}
	// The process starts in an hour, so a file of the test is older than the process even if the test stalls.
	stat := fmt.Sprintf("7 (a) b)%s %d%s\n", strings.Repeat(" 0", 19), (uptime.Sec+3600)*100, strings.Repeat(" 0", 30))
	all := map[string]string{
		"comm": args[0] + "\n", "cmdline": strings.Join(args, "\x00") + "\x00", "environ": strings.ReplaceAll(environment+" ", " ", "\x00"),
		"stat": stat, "ns/net": "", "root/etc/traefik/.keep": "",
	}
	for name, text := range files {
		all["root"+name] = text
	}
	for name, text := range all {
		path := filepath.Join(procDir, "7", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return procDir, filepath.Join(procDir, "7", "root")
}

func findOne(t *testing.T, procDir string) Proxy {
	t.Helper()
	all, err := Find(procDir)
	if err != nil || len(all) != 1 {
		t.Fatalf("found %d proxies, want 1: %v", len(all), err)
	}
	return all[0]
}

func hostsAt(p Proxy, port int, containers ...traefik.Labelled) (lines []string) {
	routes, _ := p.Routes("tcp", port, port, containers)
	for _, r := range routes {
		lines = append(lines, fmt.Sprintf("%s %v", r.Host, r.Middlewares))
	}
	return lines
}

var app = traefik.Labelled{Name: "app", ExposesPorts: true}

// Each source of settings names another middleware, which shows the source that counts.
func TestTraefikUsesItsFirstSource(t *testing.T) {
	t.Parallel()
	const (
		flags       = "traefik --providers.docker --entrypoints.web.address=:443 --entrypoints.web.http.middlewares=flags"
		environment = "HOME=/home TRAEFIK_PROVIDERS_DOCKER=true TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:443 TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=variables"
		yamlFile    = "providers: {docker: {}}\nentryPoints: {web: {address: ':443', http: {middlewares: [yaml, more]}}}"
		tomlFile    = "[providers.docker]\n[entryPoints.web]\naddress = ':443'\nhttp.middlewares = ['toml']"
	)
	for _, tt := range []struct {
		commandLine string
		files       map[string]string
		want        string
	}{
		{"traefik", nil, "app [variables]"},
		{"traefik traefik", nil, "app [variables]"},
		{flags, nil, "app [flags]"},
		{"traefik " + flags, nil, "app [flags]"},
		{"traefik traefik", map[string]string{"/etc/traefik/traefik.yml": yamlFile}, "app [yaml more]"},
		{flags, map[string]string{"/etc/traefik/traefik.yml": yamlFile}, "app [yaml more]"},
		{flags, map[string]string{"/traefik.toml": tomlFile}, "app [toml]"},
		{flags, map[string]string{"/home/.config/traefik.toml": tomlFile}, "app [toml]"},
		{"traefik --configFile=/a.toml", map[string]string{"/a.toml": tomlFile, "/etc/traefik/traefik.yml": yamlFile}, "app [toml]"},
	} {
		procDir, _ := fakeProcess(t, tt.commandLine, environment, tt.files)
		if diff := cmp.Diff([]string{tt.want}, hostsAt(findOne(t, procDir), 443, app)); diff != "" {
			t.Errorf("%s with %q (-want +got):\n%s", tt.commandLine, tt.files, diff)
		}
	}
}

// A file that cannot be used is reported without its content, and Traefik is assumed to serve every container.
func TestUnreadableConfiguration(t *testing.T) {
	t.Parallel()
	outside := filepath.Join(t.TempDir(), "outside.yml")
	if err := os.WriteFile(outside, []byte("providers: {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, create := range map[string]func(path string) error{
		"malformed": func(path string) error { return os.WriteFile(path, []byte("secret"), 0o600) },
		"too large": func(path string) error {
			return os.WriteFile(path, []byte(strings.Repeat("\n", maxFileBytes+1)), 0o600)
		},
		"a pipe":         func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"a link outside": func(path string) error { return os.Symlink(outside, path) },
	} {
		procDir, root := fakeProcess(t, "traefik --providers.docker.exposedbydefault=false", "", nil)
		if err := create(root + "/etc/traefik/traefik.yml"); err != nil {
			t.Fatal(err)
		}
		p := findOne(t, procDir)
		if len(p.gaps) == 0 || strings.Contains(fmt.Sprint(p.gaps), "secret") || len(hostsAt(p, 1234, app)) != 1 {
			t.Errorf("%s: gaps %v, hosts %q", name, p.gaps, hostsAt(p, 1234, app))
		}
	}
}

func TestSocketBehindVarRun(t *testing.T) {
	t.Parallel()
	procDir, root := fakeProcess(t, "traefik --providers.docker", "", map[string]string{"/run/docker.sock": "", "/var/.keep": ""})
	want, err := os.Stat(root + "/run/docker.sock")
	if err := errors.Join(err, os.Symlink("/run", root+"/var/run")); err != nil {
		t.Fatal(err)
	}
	if !os.SameFile(findOne(t, procDir).Sockets[0], want) {
		t.Error("the socket is not the container's /run/docker.sock")
	}
}

func TestOtherProcessesAreNoProxies(t *testing.T) {
	t.Parallel()
	for _, commandLine := range []string{"nginx", "caddy run", "traefik healthcheck --ping", "traefik traefik healthcheck", "traefik traefik --help"} {
		procDir, _ := fakeProcess(t, commandLine, "", nil)
		if all, err := Find(procDir); err != nil || len(all) > 0 {
			t.Errorf("%s: found %v: %v", commandLine, all, err)
		}
	}
}

func TestCaddySites(t *testing.T) {
	t.Parallel()
	procDir, _ := fakeProcess(t, "caddy docker-proxy", "", nil)
	p := findOne(t, procDir)
	site := traefik.Labelled{Name: "app", Labels: map[string]string{
		"caddy": "A.example, https://b.example", "caddy.reverse_proxy": "{{upstreams}}", "caddy.1_basic_auth_2.me": "secret", "caddy.@api.path": "/api",
		"caddy_1": ":8443", "caddy_2": "(snippet)", "caddy_ingress_network": "proxy",
	}}
	for port, want := range map[int][]string{443: {"a.example [basic_auth]", "b.example [basic_auth]"}, 8443: {"* []"}, 22: nil} {
		if diff := cmp.Diff(want, hostsAt(p, port, site, app)); diff != "" {
			t.Errorf("port %d (-want +got):\n%s", port, diff)
		}
	}
}

// Traefik keeps the settings with which it started, so an edit must not shorten the list.
func TestEditedConfiguration(t *testing.T) {
	t.Parallel()
	const file = "/etc/traefik/traefik.yml"
	procDir, root := fakeProcess(t, "traefik", "", map[string]string{
		file: "providers: {docker: {exposedByDefault: false, endpoint: 'unix:///own.sock'}}", "/own.sock": "",
	})
	if p := findOne(t, procDir); len(p.gaps) > 0 || len(hostsAt(p, 80, app)) > 0 {
		t.Errorf("before the edit: gaps %v, hosts %q", p.gaps, hostsAt(p, 80, app))
	}
	if err := os.Chtimes(root+file, time.Time{}, time.Now().Add(2*time.Hour)); err != nil {
		t.Fatal(err)
	}
	p := findOne(t, procDir)
	if !strings.Contains(fmt.Sprint(p.gaps), fixRestart) || len(hostsAt(p, 80, app)) != 1 || p.Sockets[0] == nil {
		t.Errorf("after the edit: gaps %v, hosts %q, sockets %v", p.gaps, hostsAt(p, 80, app), p.Sockets)
	}
}

var testsBegan = time.Now()

func TestStartOfRealProcess(t *testing.T) {
	t.Parallel()
	self, err := procfs.ProcessOf(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if age := testsBegan.Sub(process{self}.started()); age < -time.Minute || age > 10*time.Minute {
		t.Errorf("the process started %v before its tests", age)
	}
}

func TestCaddyReadsSeveralSockets(t *testing.T) {
	t.Parallel()
	const list = "tcp://socket-proxy:2375,unix:///own.sock"
	for commandLine, environment := range map[string]string{
		"caddy docker-proxy": "CADDY_DOCKER_SOCKETS=" + list, "caddy docker-proxy --docker-sockets " + list: "",
	} {
		procDir, _ := fakeProcess(t, commandLine, environment, map[string]string{"/own.sock": ""})
		if got := findOne(t, procDir).Sockets; len(got) != 2 || got[0] != nil || got[1] == nil {
			t.Errorf("%s: got %v, want nil and a file", commandLine, got)
		}
	}
}
