package traefik

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

type object = map[string]any

// TestEmptyOptionsOfEntryPoints reads keys whose values are all commented out, which YAML decodes as nil.
func TestEmptyOptionsOfEntryPoints(t *testing.T) {
	t.Parallel()
	containers := []Labelled{labelled("notes", "traefik.http.routers.notes.rule=Host(`notes`)")}
	for name, web := range map[string]object{
		"middlewares:":    {"http": object{"middlewares": nil, "tls": object{}}},
		"middlewares: {}": {"http": object{"middlewares": object{}}},
		"middlewares: []": {"http": object{"middlewares": []any{}}},
		"asDefault:":      {"asDefault": nil},
		"http3:":          {"http3": nil},
	} {
		web["address"] = ":80"
		traefik := Installation{Static: StaticFromDocument(object{
			"providers":   object{"docker": object{}},
			"entryPoints": object{"web": web, "lan": object{"address": ":8000"}},
		})}
		for _, port := range []int{80, 8000} {
			got, _ := traefik.Routes("tcp", port, port, containers)
			if diff := cmp.Diff([]string{"notes []"}, routeLines(got)); diff != "" {
				t.Errorf("%s at port %d (-want +got):\n%s", name, port, diff)
			}
		}
		if _, listens := traefik.Routes("udp", 80, 80, containers); listens {
			t.Errorf("%s makes Traefik listen for UDP", name)
		}
	}
}

// TestEmptySections checks which empty values enable a section.
func TestEmptySections(t *testing.T) {
	t.Parallel()
	document := func(docker any) Static {
		return StaticFromDocument(object{"providers": object{"docker": docker, "file": object{"directory": "/x"}}})
	}
	for _, tt := range []struct {
		name   string
		static Static
		want   bool
	}{
		{"docker:", document(nil), false},
		{"docker: {}", document(object{}), true},
		{"docker: ''", document(""), true},
		{"docker: false", document(false), false},
		{"docker: {endpoint: }", document(object{"endpoint": nil}), true},
		{"an empty flag", StaticFromFlags([]string{"--providers.docker="}), true},
		{"an empty variable", StaticFromEnvironment([]string{"TRAEFIK_PROVIDERS_DOCKER="}), true},
	} {
		if got := tt.static.ReadsLabels(); got != tt.want {
			t.Errorf("%s: the provider is enabled: %t, want %t", tt.name, got, tt.want)
		}
	}
	if got := StaticFromDocument(object{"hub": nil, "providers": object{"consul": nil}}).UnfollowedSettings(); len(got) > 0 {
		t.Errorf("keys without a value count as the settings %q", got)
	}
}

// TestEmptyDefinitionInFile checks that a name without a value neither exists, nor hides a later definition.
func TestEmptyDefinitionInFile(t *testing.T) {
	t.Parallel()
	var files Files
	files.Add(object{"http": object{"routers": object{"nas": nil}, "middlewares": object{"sso": nil}}}, Unchanged)
	files.Add(object{"http": object{"routers": object{"nas": object{"rule": "Host(`nas`)", "middlewares": object{}}}}}, Unchanged)
	traefik := Installation{Static: Static{}, Files: files}
	if exists, _ := traefik.supplies(Dependency{definition: newName(httpProtocol, "middlewares", "sso")}); exists {
		t.Error("a middleware without a value exists")
	}
	got, _ := traefik.Routes("tcp", 80, 80, nil)
	if diff := cmp.Diff([]string{"nas []"}, routeLines(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
