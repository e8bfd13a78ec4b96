package nerdctl

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/engine/compose"
)

func TestParseCommand(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ in, want, args string }{
		{"up -d", "compose up", ""},
		{"-f a -fb --file=c -p shop up -d --join --no-deps web", "compose --project-name=shop --file=a --file=b --file=c up", "web"},
		{"-n team -H /c.sock --debug up --namespace other", "--namespace=team --host=/c.sock --debug --namespace=other compose up", ""},
		{"up --profile x web --scale web=2 -dp shop db", "compose --project-name=shop --profile=x up", "web db"},
		{"--project-directory d --env-file e config", "compose --project-directory=d --env-file=e config", ""},
		{"logs -f --tail 5 web", "compose logs -f --tail=5", "web"},
		{"ps -aq", "compose ps -a -q", ""},
		{"rm -fsv", "compose rm -f -s -v", ""},
		{"version -f json", "compose version --format=json", ""},
		{"run --no-deps --join -i=false -eA=1 --build web ls -p --join", "compose run --build", "web ls -p --join"},
		{"exec -T -u 0 web sh -c -- -f", "compose exec -T --user=0", "web sh -c -- -f"},
		{"stop -t 0 -- web", "compose stop --timeout=0 --", "web"},
		{"cp - web:/x", "compose cp", "- web:/x"},
		{"down --join", "compose down --join", ""}, // nerdctl refuses it
		{"--new up --newer=1", "compose --new up --newer=1", ""},
	} {
		c, err := ParseCommand(strings.Fields(tt.in))
		if err != nil {
			t.Errorf("%s: %v", tt.in, err)
			continue
		}
		if got, want := strings.Join(c.Argv(), " "), strings.TrimSpace(tt.want+" "+tt.args); got != want || strings.Join(c.Args, " ") != tt.args {
			t.Errorf("%s:\n got %s, arguments %q\nwant %s", tt.in, got, c.Args, want)
		}
	}
	for _, bad := range []string{"-f", "up --scale", "run -de", "up --wait=maybe"} {
		if _, err := ParseCommand(strings.Fields(bad)); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func TestOneOffFlags(t *testing.T) {
	t.Parallel()
	c, err := ParseCommand(strings.Fields("run --publish 8080:80,81 -p 53:53/udp -p shop -Te A=1 -l a=b -v /x:/y --name job web ls -l"))
	if err != nil {
		t.Fatal(err)
	}
	want := &oneOff{
		OneOff: compose.OneOff{Service: "web", Name: "job"}, Command: []string{"ls", "-l"}, Publish: []string{"8080:80,81", "53:53/udp"},
		Environment: []string{"A=1"}, Labels: map[string]string{"a": "b"}, Volumes: []string{"/x:/y"},
	}
	if diff := cmp.Diff(want, c.oneOff()); diff != "" || !slices.Contains(c.Argv(), "--project-name=shop") {
		t.Errorf("%v (-want +got):\n%s", c.Argv(), diff)
	}
}

func TestNamespace(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "nerdctl.toml")
	if err := os.WriteFile(config, []byte("debug = false\nnamespace = 'file'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ line, env, config, want string }{
		{"-n flag up", "env", config, "flag"}, {"up", "env", config, "env"}, {"up", "", config, "file"}, {"up", "", config + ".missing", "default"},
	} {
		c, err := ParseCommand(strings.Fields(tt.line))
		if err != nil {
			t.Fatal(err)
		}
		env := map[string]string{"CONTAINERD_NAMESPACE": tt.env, "NERDCTL_TOML": tt.config}
		if got := c.Namespace(func(key string) string { return env[key] }); got != tt.want {
			t.Errorf("namespace %s, want %s", got, tt.want)
		}
	}
}

func TestFindFiles(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"a/compose.yml", "a/docker-compose.yml", "a/docker-compose.override.yaml", "a/sub/other"} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(filepath.Join(root, "a", "sub"))
	type env = map[string]string
	for _, tt := range []struct {
		line string
		env  env
		want string // the directory, then the files
	}{
		{"up", nil, "/a /a/compose.yml /a/docker-compose.override.yaml"},
		{"--project-directory . up", nil, ". /a/compose.yml /a/docker-compose.override.yaml"},
		{"-f x/y.yaml up", env{"COMPOSE_FILE": "z"}, "x x/y.yaml"},
		{"up", env{"COMPOSE_FILE": "x/1:2"}, "x x/1 2"},
		{"up", env{"COMPOSE_FILE": "1:2;3", "COMPOSE_PATH_SEPARATOR": ";"}, ". 1:2 3"},
		{"-f - up", nil, "/a/sub -"},
		{"-f - -f x/y.yaml up", nil, "x - x/y.yaml"},
	} {
		c, err := ParseCommand(strings.Fields(tt.line))
		if err != nil {
			t.Fatal(err)
		}
		err = c.FindFiles(func(key string) string { return tt.env[key] })
		if got := strings.ReplaceAll(c.Directory+" "+strings.Join(c.Files, " "), root, ""); got != tt.want || err != nil {
			t.Errorf("%s %v: %s, %v, want %s", tt.line, tt.env, got, err, tt.want)
		}
	}
}
