package trace

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

func TestUnhealthyEnds(t *testing.T) {
	t.Parallel()
	unhealthy := &api.ServiceInstance{State: api.ServiceRunning, Problem: &api.CheckFinding{Code: cause.ServiceUnhealthy}}
	brokenPath := withHop(api.Trace{}, api.TraceHop{State: api.TraceBroken, Code: cause.ForwardDrop})
	for _, tt := range []struct {
		name  string
		got   api.Trace
		cause string
	}{
		{"destination", WithServices(api.Trace{}, nil, unhealthy), cause.ServiceUnhealthy},
		{"source", WithServices(api.Trace{}, unhealthy, nil), ""},
		{"destination behind a broken hop", WithServices(brokenPath, nil, unhealthy), cause.ForwardDrop},
	} {
		var code string
		if tt.got.Cause != nil {
			code = tt.got.Cause.Code
		}
		namesService := tt.got.Hops[len(tt.got.Hops)-1].Code == cause.ServiceUnhealthy
		if code != tt.cause || len(tt.got.Further) > 0 || !namesService {
			t.Errorf("%s: %+v, want only the cause %q", tt.name, tt.got, tt.cause)
		}
	}
}

func TestFixOfUnavailableService(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		state          api.ServiceState
		readiness      api.Readiness
		namespace, fix string
	}{
		{api.ServiceStopped, api.ReplicaNotRunning, "moby", ": docker start shop-app-1"},
		{api.ServicePaused, api.ReplicaPaused, "default", ": nerdctl unpause shop-app-1"},
		{api.ServiceCompleted, api.ReplicaFinished, "prod", ": nerdctl --namespace prod logs --tail 50 shop-app-1"},
		{api.ServiceAbsent, api.ReplicaNotRunning, "", ", in the project's folder: stellar compose up -d app"},
		{api.ServiceCreated, api.ReplicaNotRunning, "moby", ", in the project's folder: stellar compose up -d app"},
		{api.ServiceRunning, api.ReplicaReady, "moby", ", this shows the reason: stellar ps -o wide"},
	} {
		s := api.ServiceInstance{
			Project: "shop", Service: "app", Node: "home", Name: "shop-app-1", Namespace: tt.namespace,
			State: tt.state, Readiness: tt.readiness,
		}
		if got := Unavailable(api.TraceEnd{}, ServiceEnd(s), s).Cause; got == nil || got.Mend != "on node home"+tt.fix {
			t.Errorf("%s: %+v, want the fix %q", tt.state, got, tt.fix)
		}
	}
}
