package catalog

import (
	"strings"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

func TestTraefikOutsideNetwork(t *testing.T) {
	t.Parallel()
	docker := func(name string, networks ...string) directory.Container {
		return directory.Container{Key: events.Key{Namespace: "moby", ID: derivedID(name)}, Name: name, Networks: networks}
	}
	sidecar, service := docker("traefik"), docker("traefik")
	sidecar.Mode, service.Service = workload.SidecarOf(derivedID("vpn")), "edge"
	onBridge := service
	onBridge.Mode = workload.ModeBridge
	ofCtr := directory.Container{Key: events.Key{Namespace: "default", ID: derivedID("traefik")}, Name: "traefik"}
	ofNerdctl := ofCtr
	ofNerdctl.PlainEngine = true
	app := running("app", "10.1.1.2")
	app.DockerNetworks = map[string]string{ipam.DefaultNetwork: "proxy_net"}
	in := inputOf(map[ipam.NodeID]*report{"b": reportOf(app)}, "")
	in.network.Name = "proxy"
	connected := map[string]string{"web": "proxy"}
	for _, tt := range []struct {
		name        string
		containers  []directory.Container
		connections map[string]string
		isManaged   bool
		fix         string // empty if Traefik is not outside
	}{
		{name: "in the network", containers: []directory.Container{docker("traefik", "office", "proxy")}},
		{name: "in a network with a grant", containers: []directory.Container{docker("traefik", "granted")}},
		{name: "beside a member", containers: []directory.Container{sidecar, docker("vpn", "proxy")}},
		{name: "in no known container", containers: []directory.Container{docker("other")}},
		{name: "in an unknown namespace of ctr", containers: []directory.Container{ofCtr}},
		{name: "not connected here", containers: []directory.Container{docker("traefik")}, fix: "on node a: stellar docker connect proxy_net"},
		{name: "connected here", containers: []directory.Container{docker("traefik", "office")}, connections: connected, fix: "docker network connect web traefik"},
		{name: "managed", containers: []directory.Container{docker("traefik")}, isManaged: true, fix: "docker network connect proxy traefik"},
		{name: "beside an outsider", containers: []directory.Container{sidecar, docker("vpn")}, connections: connected, fix: "connect web vpn"},
		{name: "a compose service", containers: []directory.Container{service}, connections: connected, fix: "network web to the networks of the service edge"},
		{name: "on the default bridge", containers: []directory.Container{onBridge}, connections: connected, fix: "remove the key network_mode from the service edge"},
		{name: "nerdctl", containers: []directory.Container{ofNerdctl}, fix: "proxy in its label stellar.io/network"},
	} {
		local := &directory.Snapshot{Outsiders: tt.containers, Connections: tt.connections}
		access := networkAccess{from: []string{"proxy", "granted"}, isManaged: tt.isManaged}
		for _, cgroup := range []string{"/docker/" + derivedID("traefik"), "/system.slice/docker-" + derivedID("traefik") + ".scope"} {
			var fix string
			if c, isOutside := containerOutside([]string{"/", cgroup}, local, access); isOutside {
				fix = in.joinFix(c, "a", local, access)
			}
			if (fix == "") != (tt.fix == "") || !strings.Contains(fix, tt.fix) {
				t.Errorf("%s: got the fix %q, want %q", tt.name, fix, tt.fix)
			}
		}
	}
}
