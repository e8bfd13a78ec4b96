package proxies

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/service/traefik"
)

func TestGaps(t *testing.T) {
	t.Parallel()
	const caddy, directory = "caddy docker-proxy", "traefik --providers.file.directory=/d"
	manyFiles := map[string]string{}
	for i := range maxDirectoryEntries + 1 {
		manyFiles[fmt.Sprint("/d/", i)] = ""
	}
	for _, tt := range []struct {
		commandLine, environment string
		files, labels            map[string]string
		want                     string
	}{
		{commandLine: "traefik --providers.docker.network=proxy --providers.redis=false"},
		{commandLine: "traefik --providers.docker.swarmMode=true", want: "providers.docker.swarmmode"},
		{commandLine: "traefik --providers.docker.watch=false", want: "providers.docker.watch"},
		{commandLine: "traefik --providers.docker.future=secret", want: "providers.docker.future"},
		{commandLine: "traefik", environment: "TRAEFIK_PROVIDERS_HTTP_ENDPOINT=secret", want: "providers.http"},
		{commandLine: "traefik traefik", environment: "TRAEFIK_PROVIDERS_HTTP_ENDPOINT=secret", want: "providers.http"},
		{commandLine: "traefik traefik", want: "no file, flag or variable"},
		{commandLine: "traefik --hub.token=secret", want: "hub"},
		{commandLine: "traefik", environment: "LISTEN_FDS=1", want: "socket activation"},
		{commandLine: "traefik --configfile=/gone.yml", want: "/gone.yml does not exist"},
		{commandLine: "traefik --providers.file.filename=/gone.yml", want: "its file /gone.yml does not exist"},
		{commandLine: directory, want: "its folder /d does not exist"},
		{commandLine: directory, files: map[string]string{"/d/empty.yml": ""}},
		{commandLine: directory, files: map[string]string{"/d/a.yml": "secret"}, want: "/d/a.yml is malformed"},
		{commandLine: directory, files: manyFiles, want: "more than 1024 entries"},
		{commandLine: caddy + " --polling-interval 5s", environment: "CADDY_INGRESS_NETWORKS=proxy CADDY_VERSION=2", labels: map[string]string{"caddy.email": "secret"}},
		{commandLine: caddy + " --caddyfile-path /secret", want: "--caddyfile-path"},
		{commandLine: caddy, environment: "CADDY_DOCKER_ENVFILE=/secret", want: "CADDY_DOCKER_ENVFILE"},
		{commandLine: caddy, environment: "CADDY_DOCKER_MODE=server", want: "server mode"},
		{commandLine: caddy, labels: map[string]string{"caddy": "{$secret}"}, want: "a template or a variable"},
		{commandLine: caddy, labels: map[string]string{"caddy_1": "import /secret"}, want: "an import"},
		{commandLine: caddy, labels: map[string]string{"caddy_0.https_port": "8443"}, want: "the global option https_port"},
	} {
		procDir, _ := fakeProcess(t, tt.commandLine, tt.environment, tt.files)
		gaps := findOne(t, procDir).Gaps([]traefik.Labelled{{Labels: tt.labels}})
		text := fmt.Sprint(gaps)
		isAsWanted := (len(gaps) > 0) == (tt.want != "") && strings.Contains(text, tt.want)
		if !isAsWanted || strings.Contains(text, "secret") {
			t.Errorf("%s %s: got %s, want %q", tt.environment, tt.commandLine, text, tt.want)
		}
	}
}

func TestEditedFileOfProviderIsGapWithoutWatch(t *testing.T) {
	t.Parallel()
	for watch, want := range map[string]string{"true": "", "false": "/a.yml has changed"} {
		procDir, root := fakeProcess(t, "traefik --providers.file.filename=/a.yml --providers.file.watch="+watch, "", map[string]string{"/a.yml": ""})
		editLater(t, root+"/a.yml")
		wantOneGap(t, "watch="+watch, findOne(t, procDir), want)
	}
}

func TestCaddySettingsSelectLabels(t *testing.T) {
	t.Parallel()
	containers := []traefik.Labelled{
		{Labels: map[string]string{"caddy": "usual", "edge_1": "prefixed"}}, {IsStopped: true, Labels: map[string]string{"caddy": "stopped"}},
	}
	for environment, want := range map[string][]string{
		"": {"usual []"}, "CADDY_DOCKER_LABEL_PREFIX=edge": {"prefixed []"}, "CADDY_DOCKER_SCAN_STOPPED_CONTAINERS=Yes": {"stopped []", "usual []"},
	} {
		procDir, _ := fakeProcess(t, "caddy docker-proxy", environment, nil)
		if got := hostsAt(findOne(t, procDir), 443, containers...); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", environment, got, want)
		}
	}
}
