package check

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/project/record"
)

func TestOneFindingForOneFailedService(t *testing.T) {
	t.Parallel()
	port := api.PortForward{Node: "server", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: 80}}
	running := api.ServiceInstance{Node: "home", Name: "shop-app-1", State: api.ServiceRunning, Readiness: api.ReplicaReady, ForwardedPorts: []api.PortForward{port}}
	crashed := running
	crashed.State, crashed.Problem = api.ServiceCrashed, &api.CheckFinding{Node: "home", Code: cause.ServiceCrashed, Subject: "shop/app"}
	crashed.Readiness = api.ReplicaNotRunning
	standby := running
	standby.Readiness = api.ReplicaProbeFails
	down := standby
	down.Problem = &api.CheckFinding{Node: "home", Code: cause.ServiceDown, Subject: "db"}
	cutOff := down
	cutOff.Readiness = api.ReplicaUnreachable
	deadPeer := api.CheckFinding{Node: "server", Code: cause.PeerUnreachable, Severity: api.SeverityError, Subject: "home"}
	deadPort := api.CheckFinding{Node: "server", Code: cause.PortForward, Subject: "server:80/tcp"}
	takenPort := api.CheckFinding{Node: "home", Code: cause.DockerPort, Subject: "shop-app-1"}
	for _, tt := range []struct {
		name     string
		found    api.CheckFinding
		services []api.ServiceInstance
		want     []string
	}{
		{"all replicas have crashed", deadPort, []api.ServiceInstance{crashed, crashed}, []string{cause.ServiceCrashed}},
		{"the port fails although a replica runs", deadPort, []api.ServiceInstance{crashed, running}, []string{cause.ServiceCrashed, cause.PortForward}},
		{"all probes fail", deadPort, []api.ServiceInstance{down, standby}, []string{cause.ServiceDown}},
		{"the replica's machine is dead", deadPeer, []api.ServiceInstance{cutOff}, []string{cause.PeerUnreachable}},
		{"nothing explains an unreachable replica", deadPort, []api.ServiceInstance{cutOff}, []string{cause.ServiceDown}},
		{"the cause of the crash is known", takenPort, []api.ServiceInstance{crashed}, []string{cause.DockerPort}},
	} {
		var got []string
		for _, f := range WithServices(api.CheckReport{Items: []api.CheckFinding{tt.found}}, tt.services).Items {
			got = append(got, f.Code)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestServiceRecordedByTwoAgents(t *testing.T) {
	t.Parallel()
	jobs := []string{"jobs"}
	adopted := []record.Service{{Project: "shop", Name: "jobs"}}
	for _, tt := range []struct {
		name            string
		adopted         []record.Service
		recorded, named []string // the Services and Named fields for the node "server" below
		want            int
	}{
		{"recorded on both at once", adopted, jobs, nil, 1},
		{"an unrecorded replica", adopted, nil, nil, 0},
		{"a replica that the user has named", adopted, jobs, jobs, 0},
		{"replicas of a join without names", nil, jobs, nil, 0},
	} {
		j := &judgement{f: Facts{Adopted: tt.adopted, Placements: []api.Placement{
			{Project: "shop", Node: "home", Local: true, Up: true, Running: jobs, Services: jobs},
			{Project: "shop", Node: "server", Up: true, Running: jobs, Services: tt.recorded, Named: tt.named},
		}}}
		j.serviceCopies()
		if len(j.found) != tt.want {
			t.Errorf("%s: got %v", tt.name, j.found)
		}
	}
}

func TestStoppedServiceOfSplitProject(t *testing.T) {
	t.Parallel()
	split := []api.Placement{
		{Project: "shop", Node: "home", Recorded: true, Joined: true, Services: []string{"db"}},
		{Project: "shop", Node: "server", Recorded: true, Joined: true, Up: true, Services: []string{"app"}, Running: []string{"app"}},
	}
	independent := []api.Placement{{Project: "shop", Node: "home", Recorded: true, Services: []string{"db"}}, {Project: "shop", Node: "server", Up: true}}
	instance := func(service, node string, state api.ServiceState) api.ServiceInstance {
		return api.ServiceInstance{Project: "shop", Service: service, Node: node, State: state}
	}
	app := instance("app", "server", api.ServiceRunning)
	for name, tt := range map[string]struct {
		services   []api.ServiceInstance
		placements []api.Placement
		want       int
	}{
		"removed":              {[]api.ServiceInstance{app, instance("db", "home", api.ServiceAbsent)}, split, 1},
		"stopped":              {[]api.ServiceInstance{app, instance("db", "home", api.ServiceStopped)}, split, 1},
		"a finished job":       {[]api.ServiceInstance{app, instance("db", "home", api.ServiceCompleted)}, split, 0},
		"a replica runs":       {[]api.ServiceInstance{app, instance("app", "home", api.ServiceStopped)}, split, 0},
		"all is stopped":       {[]api.ServiceInstance{instance("app", "server", api.ServiceStopped), instance("db", "home", api.ServiceStopped)}, split, 0},
		"an unrelated project": {[]api.ServiceInstance{app, instance("db", "home", api.ServiceStopped)}, independent, 0},
	} {
		if got := StoppedServiceNotes(tt.services, tt.placements); len(got) != tt.want {
			t.Errorf("%s: got %q, want %d notes", name, got, tt.want)
		}
	}
}

func TestExternalServiceExplainsItsPort(t *testing.T) {
	t.Parallel()
	service := api.CheckFinding{Severity: api.SeverityError, Code: cause.DeviceSilent, Node: "home", Subject: "nas", Message: "external service nas: it is off"}
	itsPort := api.CheckFinding{Severity: api.SeverityError, Code: cause.DeviceSilent, Node: "server", Origin: "nas", Message: "port 80/tcp leads nowhere"}
	otherPort := api.CheckFinding{Severity: api.SeverityError, Code: cause.PortSilent, Node: "server", Message: "port 81/tcp of node server: a probe fails"}
	got := WithExternal(api.CheckReport{Items: []api.CheckFinding{otherPort, itsPort}}, []api.CheckFinding{service})
	if diff := cmp.Diff([]api.CheckFinding{otherPort, service}, got.Items); diff != "" {
		t.Error(diff)
	}
}
