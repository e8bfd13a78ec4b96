package inventory

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// container returns what the node a reports about a ctr container of the labelled service db, after the changes.
func container(name string, state api.ServiceState, changes ...func(*directory.Container)) api.ServiceInstance {
	c := directory.Container{
		Key: events.Key{Namespace: "default", ID: name}, Name: name, ServiceLabel: "db", Status: directory.Status{State: state},
		Networks: []string{"default"},
	}
	if state == api.ServiceRunning {
		c.Addresses = map[string]netip.Addr{"default": netip.MustParseAddr("10.0.0.2")}
	}
	for _, change := range changes {
		change(&c)
	}
	s := describeContainer(c, "")
	s.Node, s.Local = "a", true
	return s
}

func withProbe(c *directory.Container)  { c.Labels = map[string]string{"stellar.io/ready": "tcp:5432"} }
func failsProbe(c *directory.Container) { c.Notice = "not ready: port 5432 refuses connections" }
func inStaging(c *directory.Container)  { c.Namespace = "staging" }
func withLabel(c *directory.Container)  { c.Service, c.ServiceLabel = c.Name, "db" }

func ofCompose(c *directory.Container) {
	c.Namespace, c.ID, c.Project, c.Service, c.ServiceLabel = "moby", "id-"+c.ID, "shop", "db", ""
}

func TestServiceDown(t *testing.T) {
	t.Parallel()
	type replicas = []api.ServiceInstance
	const running, down = api.ServiceRunning, "service-down: the service db has no ready replica: "
	const start = "on node a, start the container, or delete it if you no longer need it: "
	const refuses = " has no ready replica: pg1 on a fails its probe: port 5432 refuses connections"
	const repair = "on node a, repair the program in the container pg1, or correct its label stellar.io/ready"
	starting := func(c *directory.Container) { c.Health = api.HealthStarting }
	unhealthy := func(c *directory.Container) { c.Health = api.HealthUnhealthy }
	passesProbe := func(c *directory.Container) { c.Endpoints = []directory.Endpoint{{Ready: 5432}} }
	ofOldNode := api.ServiceInstance{Project: "shop", Service: "db", Container: "pg", State: running, Networks: []string{"default"}}
	for _, tt := range []struct {
		name string
		a, b replicas
		want []string
	}{
		{"one of two is ready", replicas{container("pg1", api.ServiceCrashed)}, replicas{container("pg2", running)}, nil},
		{"a finished job", replicas{container("job", api.ServiceCompleted)}, nil, nil},
		{"a stopped compose service", replicas{container("pg1", api.ServiceStopped, ofCompose)}, nil, nil},
		{"a paused compose service", replicas{container("pg1", api.ServicePaused, ofCompose)}, nil, nil},
		{"a health check has no result", replicas{container("pg1", running, ofCompose, starting)}, nil, nil},
		{"a probe replaces the health check", replicas{container("pg1", running, passesProbe, unhealthy)}, nil, nil},
		{"the probe passes in one of two networks", replicas{container("pg1", running, passesProbe, failsProbe)}, nil, nil},
		{"an old node has published no service for its container", nil, replicas{ofOldNode}, nil},
		{"a state is unknown", replicas{container("pg1", api.ServiceCrashed)}, replicas{container("pg2", api.ServiceUnknown)}, nil},
		{
			"a standby is another compose service with the same label",
			replicas{container("pg1", running, ofCompose, withLabel), container("pg2", running, ofCompose, withLabel, failsProbe)}, nil, nil,
		},
		{
			"stopped and killed", replicas{container("pg1", api.ServiceCreated)}, replicas{container("pg2", api.ServiceCrashed)},
			[]string{down + "pg1 on a is stopped; pg2 on b has crashed", start + "ctr --namespace default task start -d pg1"},
		},
		{
			"shut down with code 0", replicas{container("pg1", api.ServiceCompleted, withProbe)}, nil,
			[]string{down + "pg1 on a has exited with code 0", start + "ctr --namespace default task rm pg1 && ctr --namespace default task start -d pg1"},
		},
		{
			"paused", replicas{container("pg1", api.ServicePaused)}, nil,
			[]string{down + "pg1 on a is paused", "on node a: ctr --namespace default task resume pg1"},
		},
		{
			"a namesake in another namespace is ready", replicas{container("pg1", running, inStaging, failsProbe), container("pg2", running)}, nil,
			[]string{"service-down: the service staging/db" + refuses, repair},
		},
		{
			"an unrelated project of that name is ready",
			replicas{container("pg1", running, ofCompose, failsProbe)}, replicas{container("pg2", running, ofCompose)},
			[]string{"service-down: the service shop/db" + refuses, repair},
		},
		{
			"a crash is the one cause", replicas{container("pg1", api.ServiceCrashed, ofCompose)}, nil,
			[]string{"service-crashed: the service db of project shop has crashed on a", "on node a: docker logs --tail 50 pg1"},
		},
	} {
		var got []string
		for _, s := range joinInstances(report{items: tt.a}, map[string]report{"b": {items: tt.b}}, clusterView{self: "a"}) {
			if s.Problem != nil {
				got = append(got, s.Problem.Code+": "+s.Problem.Message, s.Problem.Mend)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

// The published hosts stand in for what a node does not report.
func TestReplicasOfOldAndSilentNodes(t *testing.T) {
	t.Parallel()
	names := map[ipam.NodeID]string{}
	var hosts []zone.Host
	for i, name := range []string{"dead", "draining", "old", "silent"} {
		id, n := ipam.NodeID(name), byte(i)
		names[id] = name
		labelled := zone.Host{
			Node: id, Network: "default", Addr: netip.AddrFrom4([4]byte{10, 0, n, 2}), Owner: "default/pg", Name: "pg",
			Services: []string{"db"}, Marks: zone.Marks{ServiceByLabel: true},
		}
		second := labelled
		second.Network, second.Addr = "edge", netip.AddrFrom4([4]byte{10, 1, n, 2})
		hosts = append(hosts, second, labelled, zone.Host{Node: id, Owner: "default/plain", Name: "plain"}, zone.Host{
			Node: id, Network: "default", Addr: netip.AddrFrom4([4]byte{10, 0, n, 3}), Owner: "moby/app", Name: "app-1",
			Project: name, Services: []string{"app"}, Port: 80, Unready: name == "old",
		})
	}
	v := clusterView{
		self: "self", machines: map[string]zone.MachineState{"dead": {Dead: true}, "draining": {Draining: true}},
		placements: []api.Placement{{Project: "dead", Node: "dead", Recorded: true, Services: []string{"App", "job"}}},
	}
	v.addRunning(hosts, names, forwards.Directory{})
	reports := map[string]report{
		"dead": {err: errNoAnswer}, "silent": {err: errNoAnswer},
		"draining": {items: []api.ServiceInstance{container("pg", api.ServiceRunning)}},
		"old":      {items: []api.ServiceInstance{{Project: "old", Service: "app", Container: "app", State: api.ServiceRunning, Networks: []string{"default"}}}},
	}
	var got []string
	for _, s := range joinInstances(report{}, reports, v) {
		got = append(got, fmt.Sprintln(s.ServiceName(), s.Node, s.State, s.Readiness, s.Address, len(s.Networks), s.Problem != nil))
	}
	want := []string{
		"db dead unknown unreachable 10.0.0.2 2 false\n",
		"db draining running draining 10.0.0.2 1 false\n",
		"db old running ready 10.0.2.2 2 false\n",
		"db silent unknown ready 10.0.3.2 2 false\n",
		"dead/App dead unknown unreachable 10.0.0.3 1 true\n",
		"dead/job dead unknown unknown invalid IP 0 false\n",
		"old/app old running probe-fails 10.0.2.3 1 true\n",
		"silent/app silent unknown ready 10.0.3.3 1 false\n",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
