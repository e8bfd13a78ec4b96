package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// comparesWithDockerd checks that the discovery socket and dockerd describe the same containers in the same way. The
// socket must also be read-only, and must hide each container's environment and command.
func (b *discoveryPair) comparesWithDockerd() {
	b.comparesFields()
	b.comparesFilters()
	all, err := b.at(b.server, "container", "inspect", "apps-vault-1")
	disclosesCommand := strings.Contains(all, "httpd") || strings.Contains(all, "/tmp/sick")
	if err != nil || strings.Contains(all, "in-the-environment") || disclosesCommand {
		b.t.Errorf("inspect discloses the environment or a command: %s, %v", all, err)
	}
	if _, err := b.at(b.home, "kill", "apps-raw-1"); err == nil || !strings.Contains(err.Error(), "only lists containers") {
		b.t.Errorf("docker kill: %v", err)
	}
}

func (b *discoveryPair) comparesFields() {
	ours, dockers := dockerstate.NewAPI(b.server.discoverySocket("public")), dockerstate.NewAPI(b.home.daemon.socket())
	get := func(api *dockerstate.API, path, filters string) map[string]string {
		var answer any
		if err := api.Get(b.t.Context(), path, filters, &answer); err != nil {
			b.t.Fatal(err)
		}
		fields := map[string]string{}
		flattenJSON("", answer, fields)
		return fields
	}
	// The discovery socket deliberately differs from dockerd in these fields, so they are not compared. A wrong
	// IPAddress is still detected, because the test's requests through Traefik would fail.
	ownFields := regexp.MustCompile(`\.(IPAddress|NetworkID|stellar\.io/node)$`)
	guardLabel := regexp.MustCompile(`\.Labels\.traefik\.http\.routers\.stellar-guard-[^.]+\.`) // TestNamesakes tests the guards.
	age := regexp.MustCompile(`(Less than a|About a|\d+) (second|minute)s?`)
	for _, name := range []string{"apps-vault-1", "apps-raw-1", "apps-side-1", "apps-job-1", "wiki-wiki-1"} {
		for path, filters := range map[string]string{"/containers/" + name + "/json": "", "/containers/json": `{"name":["` + name + `"]}`} {
			got, want := get(ours, path, filters), get(dockers, path, filters)
			for field := range want {
				required := strings.Contains(field, ".Labels.") || strings.Contains(field, "Ports.")
				if _, served := got[field]; required && !served {
					b.t.Errorf("%s of %s lacks %s", path, name, field)
				}
			}
			for field, value := range got {
				// NetworkMode may differ: dockerd reports the name or ID of the container's first network, whereas the
				// discovery socket reports the network that it serves.
				namesNetwork := strings.HasSuffix(field, ".NetworkMode") && value == `"public"` && !strings.Contains(want[field], "container:")
				isOwn := ownFields.MatchString(field) || guardLabel.MatchString(field) || namesNetwork
				if !isOwn && age.ReplaceAllString(value, "") != age.ReplaceAllString(want[field], "") {
					b.t.Errorf("%s of %s: %s is %s, and dockerd says %s", path, name, field, value, want[field])
				}
			}
		}
	}
}

// flattenJSON stores each value of a decoded JSON document in fields, keyed by its dotted path. It sorts arrays,
// because dockerd lists ports in arbitrary order.
func flattenJSON(path string, value any, fields map[string]string) {
	switch value := value.(type) {
	case map[string]any:
		fields[path] = "an object"
		for key, child := range value {
			if strings.HasSuffix(path, ".ExposedPorts") && !strings.Contains(key, "/") {
				key += "/tcp" // Older versions of compose leave out the default protocol.
			}
			flattenJSON(path+"."+key, child, fields)
		}
	case []any:
		fields[path] = fmt.Sprint("an array of ", len(value))
		slices.SortFunc(value, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		for i, child := range value {
			flattenJSON(fmt.Sprint(path, ".", i), child, fields)
		}
	default:
		fields[path] = fmt.Sprintf("%#v", value)
	}
}

func (b *discoveryPair) comparesFilters() {
	compare := func(args ...string) {
		want := slices.DeleteFunc(strings.Fields(b.home.docker(args...)), func(name string) bool { return name == "apps-private-1" })
		got, err := b.at(b.server, args...)
		if err != nil || !slices.Equal(strings.Fields(got), want) {
			b.t.Errorf("docker %v: got %q, and dockerd says %q: %v", args, got, want, err)
		}
	}
	for _, flags := range []string{
		"", "-a", "-f status=exited", "-a -f exited=3", "-f health=healthy", "-f health=none", "-f name=^apps-r -f name=vault", "-a -f network=public",
		"-f label=traefik.enable=true -f label=traefik.tcp.routers.raw.rule", "-f expose=85-95/udp", "-a -f before=apps-side-1", "-a -f since=apps-raw-1",
	} {
		compare(strings.Fields("ps --format {{.Names}} -f label=com.docker.compose.project=apps " + flags)...)
	}
	compare(strings.Fields("events --since 1 --until 0s -f type=container -f container=apps-vault-1 -f event=create -f event=start -f event=health_status " +
		"--format {{.Action}},{{.Actor.ID}},{{.Actor.Attributes.name}},{{.Actor.Attributes.image}},{{.Scope}}")...)
}
