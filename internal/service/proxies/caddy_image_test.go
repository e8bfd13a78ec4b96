package proxies

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/internal/testx/need"
)

// startCaddyStandIn starts a process as the image lucaslorentz/caddy-docker-proxy starts the proxy: with the entry point
// caddy, the command docker-proxy, the image's variables, and / as its working directory. No distribution has the real
// program, so the process is bash under the name caddy, and it runs a script called docker-proxy.
func startCaddyStandIn(t *testing.T, flags, environment []string) (pid int) {
	need.Programs(t, "bash")
	bin := t.TempDir()
	bash, err := exec.LookPath("bash")
	if err := errors.Join(err, os.Symlink(bash, bin+"/caddy"), os.WriteFile(bin+"/docker-proxy", []byte("echo; read -r"), 0o600)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bin+"/caddy", append([]string{"docker-proxy"}, flags...)...)
	cmd.Dir, cmd.Env = "/", append(environment, "PATH="+bin, "HOME=/root", "XDG_CONFIG_HOME=/config", "XDG_DATA_HOME=/data")
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = input.Close() // The script exits at the end of its input.
		_ = cmd.Wait()    // The error only reports that end.
	})
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

func TestCaddyAsItsImageStartsIt(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "docker.sock")
	if err := os.WriteFile(socket, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	fields := func(text string) []string {
		return strings.Fields(strings.ReplaceAll(text, "ENDPOINT", "unix://"+socket))
	}
	site := traefik.Labelled{Labels: map[string]string{"caddy": "usual", "edge": "prefixed"}}
	for _, tt := range []struct{ name, flags, environment, host, gap string }{
		{name: "the default command", environment: "DOCKER_HOST=ENDPOINT", host: "usual"},
		{name: "flags", flags: "--docker-sockets ENDPOINT --label-prefix=edge --log-level debug --log-format=json", host: "prefixed"},
		{
			name: "variables", host: "prefixed",
			environment: "CADDY_DOCKER_SOCKETS=ENDPOINT CADDY_DOCKER_LABEL_PREFIX=edge CADDY_DOCKER_LOG_LEVEL=debug CADDY_DOCKER_LOG_FORMAT=json",
		},
		{name: "a file", flags: "--caddyfile-path=/etc/caddy/Caddyfile", environment: "DOCKER_HOST=ENDPOINT", host: "usual", gap: "--caddyfile-path"},
	} {
		p, isProxy := Inspect(startCaddyStandIn(t, fields(tt.flags), fields(tt.environment)))
		if !isProxy || p.Program != Caddy || !slices.ContainsFunc(p.Sockets, IsSocketAt(socket)) {
			t.Fatalf("%s: found %+v", tt.name, p)
		}
		wantOneGap(t, tt.name, p, tt.gap)
		if got := hostsAt(p, 443, site); !slices.Equal(got, []string{tt.host + " []"}) {
			t.Errorf("%s: got the hosts %q, want %s", tt.name, got, tt.host)
		}
	}
}
