package docker

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/docker/plainnet"
)

// dockerWithDiary returns a docker program whose only container is the service app of the project diary. `compose
// config` prints config, or fails if config is empty.
func dockerWithDiary(t *testing.T, dependsOn, config string) string {
	t.Helper()
	dir := t.TempDir()
	labels := fmt.Sprintf(`{"com.docker.compose.service": "app", %q: %q, %q: %q, %q: %q}`,
		dependsOnLabel, dependsOn, workingDirLabel, dir, configFilesLabel, filepath.Join(dir, "compose.yaml"))
	script := fmt.Sprintf(`#!/bin/sh
case "$*" in
ps*) echo 1 ;;
container*) echo '[{"Config": {"Labels": %s}}]' ;;
compose*compose.yaml*config*) echo '%s' | grep . ;;
*) exit 1 ;;
esac
`, labels, config)
	path := filepath.Join(dir, "docker")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// The test is not parallel, because another test's fork could keep the script open for writing.
func TestUnconnectedDependency(t *testing.T) {
	const (
		dependent   = "{name: diary, services: {db: {}, app: {depends_on: {db: {condition: service_started}}}}}"
		independent = "{name: diary, services: {db: {}, app: {}}}"
	)
	app := plainnet.Container{Node: "server", Name: "app-1", Namespace: "moby", Container: "1", Project: "diary", Service: "app", Running: true, PlainNetworks: []string{"diary_default"}}
	replica := app
	replica.Name, replica.Container = "app-2", "2"
	db := plainnet.Container{Node: "home", Container: "3", Project: "diary", Service: "db", Running: true, Networks: []string{"diary-default"}}
	gaps := plainnet.Containers{app, replica, db}.InProjects()
	finding := api.CheckFinding{
		Node: "server", Code: cause.DockerNetwork, Severity: api.SeverityError, Subject: "diary_default",
		Message: "the service app of project diary on server does not reach db on home, on which it depends: Docker's network diary_default on server is not connected to the cluster",
		Mend:    "on node server: stellar docker connect diary_default --join",
	}
	warning := api.CheckFinding{Node: "server", Code: cause.Clock, Severity: api.SeverityWarning}
	sameCause := api.CheckFinding{Node: "server", Code: cause.ComposeOverride, Subject: "diary/app"}
	for _, tt := range []struct {
		name, label, config string
		before, want        []api.CheckFinding
		notes               int
	}{
		{"a dependency that only the file has", "", dependent, []api.CheckFinding{warning}, []api.CheckFinding{finding, warning}, 0},
		{"no dependency", "", independent, nil, nil, 0},
		{"a label, and unreadable files", "cache:service_started:false,db:service_healthy:false", "", nil, []api.CheckFinding{finding}, 1},
		{"unreadable files", "", "", nil, nil, 1},
		{"the agent has named the cause", "", dependent, []api.CheckFinding{sameCause}, []api.CheckFinding{sameCause}, 0},
	} {
		docker := dockerWithDiary(t, tt.label, tt.config)
		report := api.CheckReport{Items: tt.before}
		selectDependencies(gaps, func(project string) (map[dependency]bool, error) {
			return readDependencies(t.Context(), docker, api.Placement{Project: project})
		}).AddTo(&report)
		if diff := cmp.Diff(tt.want, report.Items); diff != "" || len(report.Notes) != tt.notes {
			t.Errorf("%s: notes %q, findings:\n%s", tt.name, report.Notes, diff)
		}
	}
}
