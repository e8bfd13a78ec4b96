package traefik

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

func TestMatchedHosts(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{ // A question mark follows a conditional host.
		"Host(`A.example`)":                            "a.example",
		`Host("a", "b")`:                               "a b",
		" ( Host(`a`) || host(`b`) ) ":                 "a b",
		"Host(`a`) && PathPrefix(`/secret`)":           "a?",
		"PathPrefix(`/x`) && (Host(`a`) || Host(`b`))": "a? b?",
		"Host(`a`) || PathPrefix(`/x`)":                "a *?",
		"(Host(`a`) || Path(`/x`)) && Host(`b`)":       "b?",
		"(Host(`a`) || Path(`/x`)) && Method(`GET`)":   "*?",
		"!Host(`a`)":                      "*?",
		"!(Host(`a`) || Host(`b`))":       "*?",
		"Host(`a`) && !Host(`b`)":         "a?",
		"Header(`X-Token`, `Host(a)`)":    "*?",
		"HostRegexp(`^(a|b)\\.Example$`)": "~^(a|b)\\.Example$",
		"HostSNI(`db.example`)":           "db.example",
		"HostSNI(`*`)":                    "*",
		"Host(":                           "*?",
		ruleMatchingNothing:               "",
		strings.Repeat("(Path(`/`) || ", 99) + "Host(`a`)": "*?",
	} {
		var got []string
		for _, m := range matchedHosts(rule) {
			if m.conditional {
				m.host += "?"
			}
			got = append(got, m.host)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s matches %q, want %q", rule, got, want)
		}
	}
}

func labelled(name string, labels ...string) Labelled {
	c := Labelled{Node: "home", Name: name, Labels: map[string]string{}, ExposesPorts: true}
	for _, l := range labels {
		key, value, _ := strings.Cut(l, "=")
		c.Labels[key] = value
	}
	return c
}

func routeLines(routes []api.ProxyRoute) (lines []string) {
	for _, r := range routes {
		lines = append(lines, fmt.Sprintf("%s %v", r.Host, r.Middlewares))
	}
	return lines
}

func homeContainers() []Labelled {
	const enable = "traefik.enable=true"
	notes := []string{enable, "traefik.http.routers.notes.rule=Host(`notes`)", "traefik.http.routers.notes.middlewares=sso@file, gzip"}
	return []Labelled{
		labelled("notes-1", notes...), labelled("notes-2", notes...),
		labelled("nas", enable, "traefik.http.routers.nas.rule=Host(`nas`)", "traefik.http.routers.nas.entrypoints=LAN"),
		labelled("mqtt", enable, "traefik.tcp.routers.mqtt.rule=HostSNI(`mqtt`)", "traefik.tcp.routers.mqtt.entrypoints=web"),
		labelled("game", enable, "traefik.udp.routers.game.entrypoints=game"),
		labelled("shop-db-1", "com.docker.compose.project=shop", "com.docker.compose.service=db"),
		labelled("hidden", "traefik.enable=false", "traefik.http.routers.hidden.rule=Host(`hidden`)"),
		{Name: "portless"},
	}
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	const (
		entryPoints = "--entryPoints.web.address=:80 --entrypoints.lan.address 0.0.0.0:8000/tcp --entrypoints.game.address=:80/udp "
		explicit    = entryPoints + "--providers.docker.exposedByDefault=false "
		notes       = "notes [sso@file gzip]"
	)
	for _, tt := range []struct {
		name, flags, protocol string
		port                  int
		want                  []string
	}{
		{"exposed by default", entryPoints + "--providers.docker", "tcp", 80, []string{"db-shop []", "mqtt []", notes}},
		{"only enabled containers", explicit, "tcp", 80, []string{"mqtt []", notes}},
		{"another entry point", explicit, "tcp", 8000, []string{"nas []", notes}},
		{"UDP", explicit, "udp", 80, []string{"* []"}},
		{"HTTP/3", explicit + "--entrypoints.lan.http3", "udp", 8000, []string{"nas []", notes}},
		{"a default entry point", explicit + "--entrypoints.lan.asDefault", "tcp", 80, []string{"mqtt []"}},
		{
			"the entry point's middlewares", explicit + "--entrypoints.web.http.middlewares=a --entrypoints.web.http.middlewares=b", "tcp", 80,
			[]string{"mqtt []", "notes [a b sso@file gzip]"},
		},
		{"a default rule", entryPoints + "--providers.docker.defaultRule=Host(`{{.ContainerName}}.x`)", "tcp", 80, []string{"mqtt []", notes, "shop-db-1.x []"}},
		{"no entry points", "--providers.docker", "tcp", 80, []string{"db-shop []", notes}},
		{"the API and the dashboard", explicit + "--api.insecure=true", "tcp", 8080, []string{"* []", "* []"}},
		{"no Docker provider", entryPoints + "--providers.file.directory=/x", "tcp", 80, nil},
	} {
		got, listens := Installation{Static: StaticFromFlags(strings.Fields(tt.flags))}.Routes(tt.protocol, tt.port, tt.port, homeContainers())
		if diff := cmp.Diff(tt.want, routeLines(got)); diff != "" || !listens {
			t.Errorf("%s: listens %v (-want +got):\n%s", tt.name, listens, diff)
		}
	}
	if _, listens := (Installation{Static: StaticFromFlags(strings.Fields(explicit))}).Routes("tcp", 81, 7999, homeContainers()); listens {
		t.Error("Traefik listens at a port without an entry point")
	}
}

func TestUnknownConfigurationListsEveryRouter(t *testing.T) {
	t.Parallel()
	got, _ := Installation{}.Routes("tcp", 1, 1, homeContainers())
	want := []string{"* []", "db-shop []", "mqtt []", "nas []", "notes [sso@file gzip]"}
	if diff := cmp.Diff(want, routeLines(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestExpandRule(t *testing.T) {
	t.Parallel()
	c := labelled("my_app", "com.docker.compose.service=web", "com.docker.compose.project=shop")
	got, isExact := expandRule(`{{ normalize  .Name }} {{- index .Labels "com.docker.compose.service" -}} {{normalize .ContainerName}} {{ trunc 3 .Name }}`, c)
	if want := "web-shopwebmy-app *"; got != want || isExact {
		t.Errorf("got %q, exact %v; want %q, not exact", got, isExact, want)
	}
}
