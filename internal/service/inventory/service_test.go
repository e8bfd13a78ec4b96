package inventory

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestJoinReports(t *testing.T) {
	t.Parallel()
	placed := func(node, service string) api.Placement {
		return api.Placement{Project: "shop", Node: node, Recorded: true, Services: []string{service}}
	}
	crashed := api.ServiceInstance{
		Project: "shop", Service: "db", Node: "another", Namespace: "moby", Name: "a b", State: api.ServiceCrashed, ExitCode: 3,
		Problem: &api.CheckFinding{Mend: "the peer's own text"},
	}
	list := joinReports(report{},
		map[string]report{"home": {items: []api.ServiceInstance{crashed}}, "off": {err: errNoAnswer}},
		[]api.Placement{placed("home", "db"), placed("off", "jobs"), placed("unlisted", "web")})
	var got []string
	for _, s := range list.Items {
		got = append(got, fmt.Sprint(s.Service, " ", s.Node, " ", s.State))
		if s.Problem != nil {
			got = append(got, s.Problem.Message, s.Problem.Mend)
		}
	}
	want := []string{
		"db home crashed", "the service db of project shop has crashed on home (exit code 3)", "on node home: docker logs --tail 50 'a b'",
		"jobs off unknown", "web unlisted unknown",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]api.SilentNode{{Node: "off", Error: errNoAnswer.Error()}}, list.Silent); diff != "" {
		t.Error(diff)
	}
}

func TestDockerStatus(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, tt := range []struct {
		state, status string
		details       dockerstate.Details
		want          Status
	}{
		{"running", "Up 1 second (health: starting)", dockerstate.Details{}, Status{State: api.ServiceRunning, Health: api.HealthStarting}},
		{"running", "Up 1 second", dockerstate.Details{Restarts: 5, Started: now}, Status{State: api.ServiceRestarting}},
		{"running", "Up 1 hour", dockerstate.Details{Restarts: 5, Started: now.Add(-time.Hour)}, Status{State: api.ServiceRunning}},
		{"paused", "Up 1 hour (Paused)", dockerstate.Details{}, Status{State: api.ServicePaused}},
		{"exited", "Exited (137) 1 second ago", dockerstate.Details{StoppedByUser: true}, Status{State: api.ServiceStopped, ExitCode: 137}},
		{"exited", "Exited (137) 1 second ago", dockerstate.Details{OutOfMemory: true}, Status{State: api.ServiceCrashed, ExitCode: 137, Reason: "out of memory"}},
		{"created", "Created", dockerstate.Details{}, Status{State: api.ServiceCreated}},
		{"created", "Created", dockerstate.Details{FailedToStart: true}, Status{State: api.ServiceCrashed, Reason: reasonNotStarted}},
	} {
		got := dockerStatus(dockerstate.Listed{State: tt.state, Status: tt.status}, tt.details, now)
		got.Since = time.Time{}
		if got != tt.want {
			t.Errorf("%s, %+v: got %+v, want %+v", tt.status, tt.details, got, tt.want)
		}
	}
}

func TestContainersOfConnectedNetworks(t *testing.T) {
	t.Parallel()
	s := &scan{match: func(string) bool { return true }, connections: map[string]string{"shop_default": "shop-default"}}
	for _, tt := range []struct {
		name, labels, networks string
		isCovered              bool
		dockerAddress          string
	}{
		{"running", `{}`, `{"shop_default": {"IPAddress": "172.18.0.2", "IPPrefixLen": 16}, "other": {}}`, true, "172.18.0.2/16"},
		{"stopped", `{}`, `{"shop_default": {"IPAddress": ""}}`, true, ""},
		{"declining", `{"stellar.io/network": "false"}`, `{"shop_default": {}}`, false, ""},
		{"in a plain network", `{}`, `{"other": {"IPAddress": "172.19.0.2", "IPPrefixLen": 16}}`, false, ""},
	} {
		var listed dockerstate.Listed
		if err := json.Unmarshal(fmt.Appendf(nil, `{"Labels": %s, "NetworkSettings": {"Networks": %s}}`, tt.labels, tt.networks), &listed); err != nil {
			t.Fatal(err)
		}
		c := s.complete(s.fromDockerListing(listed))
		address := string(c.DockerAddresses["shop-default"].AppendTo(nil))
		isWronglyPlain := tt.isCovered && c.PlainEngine
		if s.covers(c) != tt.isCovered || address != tt.dockerAddress || isWronglyPlain {
			t.Errorf("%s: covered is %t for %+v", tt.name, s.covers(c), c)
		}
	}
}
