package compose

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestFileHazards(t *testing.T) {
	t.Parallel()
	const config = "name: blog\nnetworks: {a: {}, b: {}}\nvolumes: {nas: {driver_opts: {type: nfs}}}\nservices: {web: {%s}, php: {%s}}"
	volume := func(source string) string { return "volumes: [{type: volume, source: " + source + "}]" }
	bind := func(source string) string { return "volumes: [{type: bind, source: " + source + "}]" }
	const readOnly, fixed = ", read_only: true", "networks: {a: {ipv4_address: 10.5.0.3}}"
	for _, tt := range []struct{ name, web, php, want string }{
		{"volume", volume("www" + readOnly), volume("www"), "web on this machine and php on other share the volume www"},
		{"only readers", volume("www" + readOnly), volume("www" + readOnly), ""},
		{"anonymous", volume(`""`), volume(`""`), ""},
		{"file server", volume("nas"), volume("nas"), ""},
		{"subdirectory", bind("/absent/www/up"), bind("/absent/www"), "directory /absent/www/up"},
		{"similar names", bind("/absent/www2"), bind("/absent/www"), ""},
		{"host monitor", bind("/" + readOnly), bind("/absent/www"), ""},
		{"file", bind("hazard.go"), bind("hazard.go"), "share the file hazard.go"},
		{"system file", bind("/etc/passwd"), bind("/etc/passwd"), ""},
		{"socket", bind("/var/run/absent.sock"), bind("/var/run/absent.sock"), ""},
		{"borrows", `volumes_from: ["php:ro"]`, "", "web on this machine has volumes_from php on other"},
		{"lends", "", `volumes_from: ["container:blog-web-1"]`, "php on other has volumes_from web"},
		{"address there", "networks: {a: {}}", fixed, "php on other has the fixed address 10.5.0.3"},
		{"address here", fixed, "networks: {a: {}}", "which php on other cannot reach"},
		{"address in another network", fixed, "networks: {b: {}}", ""},
	} {
		got := strings.Join(mustLocalServices(t, fmt.Sprintf(config, tt.web, tt.php), "up", "+ web", "php").fileHazards([]string{"web"}), "\n")
		unexpected := tt.want == "" && got != ""
		if !strings.Contains(got, tt.want) || unexpected {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestRecordedHazardEndsWithTheSplit(t *testing.T) {
	t.Parallel()
	const config = "name: blog\nservices: {web: {}, php: {}, cron: {}}"
	s := mustLocalServices(t, config, "up", "+ web", "php")
	s.whole.services["web"].Config.Keys = map[string]any{"pid": "service:php"}
	recorded := &api.ProjectSource{Hazards: s.Hazards()}
	for _, tt := range []struct {
		here, there string
		want        int
	}{{"+ web", "php", 1}, {"+ web php", "cron", 0}, {"+ cron", "web php", 0}, {"+ web", "cron", 0}} {
		later := mustLocalServices(t, config, "up", tt.here, tt.there)
		later.own.Source = recorded
		if got := RecordedHazards(later.project); len(got) != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
