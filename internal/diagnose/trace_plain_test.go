package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// dockerService returns a running Docker container of a compose service.
func dockerService(project, service, node string, networks, plain []string) plainnet.Container {
	name := project + "-" + service + "-1"
	return plainnet.Container{
		Node: node, Local: node == "server", Name: name, Namespace: "moby", Container: name + "@" + node,
		Project: project, Service: service, Running: true, Networks: networks, PlainNetworks: plain,
	}
}

// dockerNames returns the name table of the node "server". Each running container has an endpoint in each of its
// Stellar networks, at the addresses 10.64.0.1, 10.64.0.2 and so on.
func dockerNames(containers ...plainnet.Container) nameTable {
	var services []api.ServiceInstance
	d := nameTable{
		localNode: "server", source: entry{node: "server"}, nodes: []entry{{name: "server", node: "server"}, {name: "home", node: "home"}},
		nodeName: func(id ipam.NodeID) string { return string(id) }, serves: func(network, _ string) bool { return network != "" },
		services: func() []api.ServiceInstance { return services }, reports: func() netmode.View { return netmode.View{Containers: containers} },
	}
	address := netip.MustParseAddr("10.64.0.0")
	for _, c := range containers {
		if len(c.Networks) == 0 {
			continue
		}
		s := api.ServiceInstance{Project: c.Project, Service: c.Service, Node: c.Node, Name: c.Name, Namespace: c.Namespace, Container: c.Container, Networks: c.Networks}
		if !c.Running {
			s.State = api.ServiceCrashed
			services = append(services, s)
			continue
		}
		s.State = api.ServiceRunning
		services = append(services, s)
		for _, network := range c.Networks {
			address = address.Next()
			ref := api.EndpointRef{Namespace: c.Namespace, Container: c.Container, Ifname: "stellar0"}
			at := entry{node: ipam.NodeID(c.Node), ref: ref, name: ref.String(), engineName: c.Name, project: c.Project, network: network, address: address}
			d.endpoints = append(d.endpoints, at.withService(c.Service))
		}
	}
	return d
}

func TestTracePlain(t *testing.T) {
	t.Parallel()
	const connect = "on node server: stellar docker connect diary_default --join"
	edge, inCluster, plain := []string{"edge"}, []string{"diary-default"}, []string{"diary_default"}
	app, db := dockerService("diary", "app", "server", edge, plain), dockerService("diary", "db", "home", inCluster, nil)
	plainApp, homeApp := dockerService("diary", "app", "server", nil, plain), dockerService("diary", "app", "home", inCluster, nil)
	ownDB := dockerService("diary", "db", "server", nil, plain)
	stoppedDB := ownDB
	stoppedDB.Running = false
	for _, tt := range []struct {
		name       string
		containers []plainnet.Container
		to         string
		want       string // the fix, or a part of the unknown hop; empty if the path runs through Stellar's networks
	}{
		{"the source is in a shared network too", []plainnet.Container{app, db}, "db", connect},
		{"the destination by its address", []plainnet.Container{app, db}, "10.64.0.2", connect},
		{"the source has no endpoint", []plainnet.Container{plainApp, db}, "db", connect},
		{"the source has a namesake in the cluster", []plainnet.Container{plainApp, db, dockerService("blog", "app", "home", edge, nil)}, "db", connect},
		{"the destination has no endpoint", []plainnet.Container{homeApp, ownDB}, "db", connect},
		{"the destination has a namesake in the cluster", []plainnet.Container{homeApp, ownDB, dockerService("blog", "db", "home", edge, nil)}, "db", connect},
		{"independent stacks", []plainnet.Container{app, ownDB, homeApp, db}, "db", "both in Docker's plain network diary_default on node server"},
		{"an independent stack with a stopped database", []plainnet.Container{app, stoppedDB, db}, "db", "on node server: docker start diary-db-1"},
		{"the other stack's database by its address", []plainnet.Container{app, ownDB, db}, "10.64.0.2", ""},
		{"a connected network", []plainnet.Container{dockerService("diary", "app", "server", inCluster, nil), db}, "db", ""},
		{"networks that are meant to be apart", []plainnet.Container{app, dockerService("diary", "db", "home", []string{"diary-back"}, nil)}, "db", ""},
		{"an outside address", []plainnet.Container{app, db}, "203.0.113.7", ""},
	} {
		d := dockerNames(tt.containers...)
		got, ok := d.tracePlain(d.sourceArgument("app"), tt.to)
		isRight := ok == (tt.want != "") && strings.Contains(got.Unjudged, tt.want)
		if got.Cause != nil {
			isRight = got.Cause.Mend == tt.want
		}
		if !isRight {
			t.Errorf("%s: got %+v, want %q", tt.name, got.Hops, tt.want)
		}
	}
}

func TestSourceOutsideTheCluster(t *testing.T) {
	t.Parallel()
	d := dockerNames(dockerService("diary", "app", "server", nil, []string{"diary_default"}))
	r := requestFrom(d, "app")
	if err := r.explainOutside(argument{}, api.Trace{}, r.from.err); err == nil || !strings.Contains(err.Error(), "diary-app-1 on node server is in no Stellar network") {
		t.Errorf("the error is %v", err)
	}
}

func TestOwnMachineBeforeNamesake(t *testing.T) {
	t.Parallel()
	edge := []string{"edge"}
	own, other := dockerService("diary", "app", "server", edge, nil), dockerService("blog", "app", "home", edge, nil)
	crashed := own
	crashed.Running = false
	for _, tt := range []struct {
		name       string
		source     entry
		containers []plainnet.Container
		want       string
	}{
		{"a source", entry{node: "server"}, []plainnet.Container{other, own}, "server"},
		{"a source in stacks of one name", entry{node: "server"}, []plainnet.Container{dockerService("diary", "app", "home", edge, nil), own}, "server"},
		{"a source that has crashed", entry{node: "server"}, []plainnet.Container{other, crashed}, "server"},
		{"a host's destination", entry{name: "server", node: "server"}, []plainnet.Container{other, own}, "server"},
		{"a destination in the source's project", entry{name: "web", project: "blog", network: "edge"}, []plainnet.Container{other, own}, "home"},
	} {
		d := dockerNames(tt.containers...)
		d.source = tt.source
		at, err := d.findWithServices("app")
		got := string(at.node)
		if at.service != nil {
			got = at.service.Node
		}
		if err != nil || got != tt.want {
			t.Errorf("%s: app is on %q (%v), want %s", tt.name, got, err, tt.want)
		}
	}
}
