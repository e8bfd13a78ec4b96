package docker

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// TestRefuseStranded: compose 2.26 gives a container the id of an external network, so it cannot start in a replacement.
// A command that cannot create such a container again must not stop it.
func TestRefuseStranded(t *testing.T) {
	t.Parallel()
	old := network{ID: "a35c", Name: "web"}
	for _, tt := range []struct {
		line, project, mode string
		running, refused    bool
	}{
		{"up -d", "other", old.ID, true, true},
		{"up -d", "other", old.ID, false, false},
		{"up -d", "other", old.Name, true, false},
		{"up -d", "own", old.ID, true, false},
		{"up -d db", "own", old.ID, true, true},
		{"up -d --no-recreate", "own", old.ID, true, true},
	} {
		c, err := NewCompose(nil, "docker", strings.Fields(tt.line))
		if err != nil {
			t.Fatal(err)
		}
		c.plan = newPlan(&compose.Project{Name: "own"}, nil, nil)
		user := container{Name: "/app-1"}
		user.State.Running, user.HostConfig.NetworkMode = tt.running, tt.mode
		user.Config.Labels = map[string]string{
			composeProjectLabel: tt.project, "com.docker.compose.service": "app", "com.docker.compose.project.working_dir": "/srv/app",
		}
		refusal, refused := errors.AsType[*api.Error](c.refuseStranded(old, []container{user}, nil))
		if refused != tt.refused || refused && (!strings.Contains(refusal.Hint, "docker stop app-1") || !strings.Contains(refusal.Hint, "/srv/app")) {
			t.Errorf("%+v: %#v", tt, refusal)
		}
	}
}

// TestRecreateHint checks that each project gets one command, which names each of its services once.
func TestRecreateHint(t *testing.T) {
	t.Parallel()
	of := func(project, service string) (c container) {
		c.Config.Labels = map[string]string{
			composeProjectLabel: project, "com.docker.compose.service": service, "com.docker.compose.project.working_dir": "/srv/app",
		}
		return c
	}
	const where = ` in "/srv/app" (with your -f flags, if any)`
	const want = "create plain again" +
		"; type `docker compose -p live up -d --force-recreate --no-deps db web`" + where +
		"; type `docker compose -p staging up -d --force-recreate --no-deps web`" + where
	if got := recreateHint(of("staging", "web"), of("live", "web"), container{Name: "/plain"}, of("live", "db"), of("live", "web")); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
