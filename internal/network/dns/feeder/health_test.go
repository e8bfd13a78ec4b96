package feeder

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

func TestHealthIsReadiness(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	web := directory.Lease{
		Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "moby", ID: "web", Created: 1, Interface: "eth0"},
		Addr:  addr("172.16.0.2"), Network: ipam.DefaultNetwork, Attached: true, Known: true, Service: "shop",
	}
	report := func(health dockerstate.Health) zone.Host {
		web.Health = health
		b.endpoints = []directory.Lease{web}
		b.announcer.refresh(true)
		return b.announcer.Report().Hosts[web.Addr]
	}
	if h := report(dockerstate.HealthUnknown); !h.Unready {
		t.Error("a new container is ready before Docker has answered")
	}
	for _, health := range []dockerstate.Health{dockerstate.Healthy, dockerstate.Unhealthy} {
		b.restart()
		h := report(health)
		b.restart()
		b.announcer.resume(map[netip.Addr]zone.Host{web.Addr: h})
		if want, resumed := health == dockerstate.Unhealthy, report(dockerstate.HealthUnknown); h.Unready != want || resumed.Unready != want {
			t.Errorf("health %d: unready %t, and after a restart of the agent %t", health, h.Unready, resumed.Unready)
		}
	}
}

// TestPausedReplicaIsNotReady pauses a replica whose TCP probe still passes.
func TestPausedReplicaIsNotReady(t *testing.T) {
	t.Parallel()
	b, e := newAgentBed(t), endpointAt("web1", "172.16.0.2")
	e.Service, e.Port = "web", 80
	b.mark("web1", "172.16.0.2", ipam.Attached)
	for _, health := range []dockerstate.Health{dockerstate.Healthy, dockerstate.Unhealthy, dockerstate.Healthy} {
		e.Health = health
		b.endpoints = []directory.Lease{e}
		b.probed(e, true)
		isPaused := health == dockerstate.Unhealthy
		lease, _ := b.state.Lease(e.Addr)
		if h := b.announcer.Report().Hosts[e.Addr]; h.Unready != isPaused || b.state.Service(lease).Ready == isPaused {
			t.Errorf("paused %t: the host is %+v, and the service %+v", isPaused, h, b.state.Service(lease))
		}
	}
}
