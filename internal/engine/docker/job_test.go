package docker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// withJobs prepares a command for the project in testdata/jobs, on the machine that has the service `local`. It returns
// the services and jobs that the command starts.
func withJobs(t *testing.T, local, line string) (*Compose, []string) {
	t.Helper()
	dir := absolute("testdata/jobs")
	fake, _ := upWith(t, `cd `+dir+`; case "$*" in
ps*) ;;
*--all-resources*config) cat resources.yaml ;;
*'--profile * config') cat profiles.yaml ;;
*config) cat config.yaml ;;
*) echo no such service >&2; exit 1 ;;
esac`, nil)
	env := fake.env
	env.Getenv, env.Say, env.Warn = os.Getenv, t.Logf, t.Logf
	c, err := NewCompose(env, fake.path, append([]string{"--file", filepath.Join(dir, "compose.yaml")}, strings.Fields(line)...))
	cl, dialErr := env.Dial()
	if err := errors.Join(err, dialErr); err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := c.load(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.locate(t.Context(), shopSeenFrom(local), false, nil); err != nil {
		t.Fatal(err)
	}
	services, err := c.cluster.Select(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	return c, services
}

func shopSeenFrom(service string) []api.Placement {
	all := splitShop()
	for i := range all {
		all[i].Local = slices.Contains(all[i].Services, service)
	}
	return all
}

const (
	dbDisabled = `services:
  "db":
    profiles: !override ["elsewhere-db"]
  "web":
`
	dbOptional = `    depends_on: {"db": {condition: "service_started", required: false}}
`
	jobsWithoutDB = `jobs:
  "backup":
    triggers: !override {manual: true}
%s  "dump":
` + dbOptional + `  "migrate":
    depends_on: {"db": !reset {}}
%s  "seed":
    depends_on: {"db": !reset {}}
    labels:
      "com.docker.compose.job": "seed"
`
)

func TestOverrideWithJobs(t *testing.T) {
	t.Parallel()
	const webReset = "    depends_on: {\"web\": !reset {}}\n"
	const runLabel = "    labels:\n      \"stellar.io/service\": \"migrate-run\"\n"
	for _, tt := range []struct{ local, line, want string }{
		{"web", "up", dbDisabled + dbOptional + fmt.Sprintf(jobsWithoutDB, "", "")},
		{"web", "run migrate", dbDisabled + "    profiles: !override [\"elsewhere-web\"]\n" + dbOptional + fmt.Sprintf(jobsWithoutDB, webReset, runLabel)},
		{"db", "up", `services:
  "web":
    profiles: !override ["elsewhere-web"]
jobs:
  "backup":
    depends_on: {"web": {condition: "service_started", required: false}}
  "seed":
    labels:
      "com.docker.compose.job": "seed"
`},
	} {
		c, services := withJobs(t, tt.local, tt.line)
		project := c.wholeProject(t.Context())
		got := string(override(project, c.line.OneOff(), nil, c.selectionForUp(project, services).lines))
		if d := cmp.Diff(compose.OverrideHeader+tt.want, got); d != "" {
			t.Errorf("%s beside %s (-want +got):\n%s", tt.line, tt.local, d)
		}
		if saved := string(c.savedOverride(project)); tt.line == "up" && saved != got {
			t.Errorf("beside %s, the saved override differs:\n%s", tt.local, saved)
		}
	}
}

func TestNetworksOfJobs(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ local, line, starts, networks string }{
		{"web", "up", "web", "default"},
		{"db", "up", "db", "back default offsite"},
		{"web", "run migrate", "migrate seed", "back default"},
		{"web", "run --no-deps migrate", "migrate", "default"},
		{"db", "run migrate", "db migrate seed", "back default"},
		{"web", "run audit", "audit", "audit"},
		{"web", "run backup", "backup web", "default offsite"},
		{"web", "up migrate", "", ""},
	} {
		c, services := withJobs(t, tt.local, tt.line)
		need, err := c.plan.Select(slices.Concat(services, c.cluster.Local.Scheduled()))
		var networks []string
		for _, n := range need.Networks {
			networks = append(networks, n.Key)
		}
		if err != nil || strings.Join(services, " ") != tt.starts || strings.Join(networks, " ") != tt.networks {
			t.Errorf("%+v: starts %v in %v, error %v", tt, services, networks, err)
		}
		if here := c.cluster.Local.Here(); !slices.Equal(here, []string{tt.local}) {
			t.Errorf("%+v: the machine has the services %v", tt, here)
		}
	}
}

func TestResourcesOverride(t *testing.T) {
	t.Parallel()
	c, _ := withJobs(t, "web", "run audit")
	text, err := resourcesOverride(c.project, c.neededByJob())
	if err != nil {
		t.Fatal(err)
	}
	project, err := compose.Parse(append([]byte("name: shop\n"), text...))
	if err != nil {
		t.Fatal(err)
	}
	placeholder := project.Services["stellar-job-audit"]
	_, hasNetwork := placeholder.Networks["audit"]
	if !hasNetwork || len(placeholder.Volumes) != 1 || placeholder.Volumes[0].Source != "reports" {
		t.Errorf("the placeholder lacks a resource of the job:\n%s", text)
	}
}

func TestOverrideDefectsOfJobs(t *testing.T) {
	t.Parallel()
	c, _ := withJobs(t, "web", "up")
	current := string(c.savedOverride(c.whole))
	withoutJobs, _, _ := strings.Cut(current, "jobs:")
	for text, want := range map[string]string{
		current:     "",
		withoutJobs: "it disables db, on which dump depends",
		strings.Replace(current, dbOptional, "    hostname: web\n", 1): "it disables db, on which web depends",
		current + "  gone: {}\n": "it has the job gone, which has left the compose file",
		strings.Replace(current, "triggers: !override {manual: true}", "{}", 1): "it does not disable the schedule of backup, which does not belong on this machine",
	} {
		path := filepath.Join(t.TempDir(), "compose.override.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		local := compose.LocalServicesOf(newPlan(c.whole, nil), shopSeenFrom("web"))
		if got := overrideDefect(path, c.whole, local); got != want {
			t.Errorf("the defect is %q, want %q, in\n%s", got, want, text)
		}
	}
}

func TestJobContainersAreNoServices(t *testing.T) {
	t.Parallel()
	c, _ := upWith(t, `case $1 in
ps) echo 1 2 3 ;;
container) echo '[{"Config": {"Labels": {"com.docker.compose.service": "db"}}},
  {"Config": {"Labels": {"com.docker.compose.service": "seed", "com.docker.compose.job": "seed"}}},
  {"Config": {"Labels": {"com.docker.compose.service": "backup", "com.docker.job.id": "7"}}}]' ;;
esac`, nil)
	c.plan = newPlan(&compose.Project{Name: "shop"}, nil)
	if err := c.locate(t.Context(), nil, false, nil); err != nil {
		t.Fatal(err)
	}
	if here := c.cluster.Local.Here(); !slices.Equal(here, []string{"db"}) {
		t.Errorf("the machine has the services %v", here)
	}
}
