package directory

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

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
		{"created", "Created", dockerstate.Details{FailedToStart: true}, Status{State: api.ServiceCrashed, Reason: ReasonNotStarted}},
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
	n := newNode(t)
	n.connections = map[string]string{"shop_default": "shop-default"}
	s := n.newScan(nil)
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
		c := s.complete(s.fromListing(listed))
		address := string(c.DockerAddresses["shop-default"].AppendTo(nil))
		isWronglyPlain := tt.isCovered && c.PlainEngine
		if s.covers(c) != tt.isCovered || address != tt.dockerAddress || isWronglyPlain {
			t.Errorf("%s: covered is %t for %+v", tt.name, s.covers(c), c)
		}
	}
}

func TestNetworksOfDockerContainer(t *testing.T) {
	t.Parallel()
	s := newNode(t).newScan(nil)
	s.connections, s.bridges = map[string]string{"edge": "edge"}, map[string]string{dockerstate.BridgeName("office"): "office"}
	var listed dockerstate.Listed
	const entry = `{"State": "running", "NetworkSettings": {"Networks": {"edge": {}, "office": {}, "bridge": {}, "diary_default": {}}}}`
	if err := json.Unmarshal([]byte(entry), &listed); err != nil {
		t.Fatal(err)
	}
	c := s.complete(s.fromListing(listed))
	if got, want := fmt.Sprint(c.Running, c.Networks, c.PlainNetworks), "true [edge office] [diary_default]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
