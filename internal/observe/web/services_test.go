package web_test

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/observe/web"
)

// serviceRequests returns how often the page's server has asked for services.
func (f *fake) serviceRequests() (n int) {
	f.set(func() { n = f.asked["Condition"] })
	return n
}

// sampleServices returns two projects with three problems: a crashed service, a copy of a service on the wrong node,
// and a node that does not answer.
func sampleServices() api.ServiceList {
	instance := func(project, service, node string, state api.ServiceState) api.ServiceInstance {
		return api.ServiceInstance{Project: project, Service: service, Node: node, Name: project + "-" + service + "-1", State: state, Since: time.Now().Add(-time.Hour)}
	}
	git := instance("code", "git", "home", api.ServiceRunning)
	git.ForwardedPorts = []api.PortForward{{Node: "server", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: 2222, ContainerPort: 22, Count: 1}}}
	runner := api.ServiceInstance{Project: "code", Service: "runner", Node: "attic", State: api.ServiceUnknown, Readiness: api.ReplicaUnknown, Reason: "node attic does not answer"}
	app := instance("shop", "app", "home", api.ServiceCrashed)
	app.ExitCode = 3
	app.Problem = &api.CheckFinding{Severity: api.SeverityError, Message: "service app of project shop has crashed on node home", Mend: "on node home: docker logs shop-app-1"}
	db := instance("shop", "db", "home", api.ServiceRunning)
	db.Health = api.HealthHealthy
	stray := instance("shop", "db", "server", api.ServiceRunning)
	stray.Copy = api.CopyStray
	stray.Problem = &api.CheckFinding{
		Severity: api.SeverityError, Message: "service db of project shop has a stray copy on node server",
		Mend: "on node server, remove the copy: stellar compose down db; or accept it: stellar compose up -d db",
	}
	proxy := instance("shop", "proxy", "server", api.ServiceRunning)
	proxy.PublishedPorts = []api.PublishedPort{{Protocol: "tcp", HostPort: 443, ContainerPort: 443, Count: 1, Reach: "anyone"}}
	return api.ServiceList{
		Items:  []api.ServiceInstance{git, runner, app, db, stray, instance("shop", "migrate", "home", api.ServiceCompleted), proxy},
		Silent: []api.SilentNode{{Node: "attic", Error: "no answer"}},
	}
}

type serviceCounts struct{ Total, Failing, Unknown, Silent int }

type findingList struct {
	Items []api.CheckFinding
	Count int
}

type servicePage struct {
	rows
	Silent   []api.SilentNode
	Counts   serviceCounts
	Problems findingList
}

func TestServices(t *testing.T) {
	t.Parallel()
	h := handler(t, cluster(3, 0))
	for query, want := range map[string][]string{
		"sort=node":     {"code runner", "code git", "shop app", "shop db", "shop migrate", "shop db", "shop proxy"},
		"state=crashed": {"shop app"},
		"q=2222":        {"code git"},
		"q=shop+443":    {"shop proxy"},
	} {
		got := get[servicePage](t, h, "/api/services?"+query)
		wantEqual(t, query, got.column("project", "service"), want)
		wantEqual(t, query+": problems and silent nodes", []int{len(got.Problems.Items), len(got.Silent)}, []int{2, 1})
	}
}

func TestManyServiceProblems(t *testing.T) {
	t.Parallel()
	f := cluster(3, 0)
	f.services.Items = slices.Repeat(f.services.Items, 20)
	got := get[servicePage](t, handler(t, f), "/api/services")
	wantEqual(t, "listed and counted problems", []int{len(got.Problems.Items), got.Problems.Count}, []int{10, 40})
}

// slowNodes is a fake source whose Condition call takes five seconds. If the caller cancels earlier, it reports a node
// as unreachable, as the real agent does.
type slowNodes struct{ *fake }

func (slowNodes) Condition(ctx context.Context) (web.Condition, error) {
	select {
	case <-ctx.Done():
		return web.Condition{Services: api.ServiceList{Silent: []api.SilentNode{{Node: "home"}}}}, nil
	case <-time.After(5 * time.Second):
		return web.Condition{}, nil
	}
}

func TestAbortedRequestSilencesNoNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := web.New(slowNodes{newFake()}, token, nil).Handler(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		do(t, h, "/api/services", func(r *http.Request) { *r = *r.WithContext(ctx) })
		wantEqual(t, "silent nodes", len(get[servicePage](t, h, "/api/services").Silent), 0)
	})
}

// TestServicesOnDemand checks that the nodes are asked for their condition only while a view shows it, and that those
// views share one answer.
func TestServicesOnDemand(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := cluster(3, 5)
		h := handler(t, f)
		for _, view := range []string{"summary", "topology", "machines", "networks", "names", "endpoints"} {
			get[any](t, h, "/api/"+view)
		}
		wantEqual(t, "requests for the other views", f.serviceRequests(), 0)
		for _, view := range []string{"services", "services?q=db", "overview", "ports"} {
			get[any](t, h, "/api/"+view)
		}
		time.Sleep(time.Hour)
		wantEqual(t, "requests an hour after the views have asked", f.serviceRequests(), 1)
	})
}

func TestExternalServices(t *testing.T) {
	t.Parallel()
	f := cluster(3, 0)
	f.services.External = sampleExternalServices()
	h := handler(t, f)
	for query, want := range map[string][]string{
		"q=external":     {"nas answering", "printer silent"},
		"state=silent":   {"printer silent"},
		"q=192.168.1.50": {"nas answering"},
		"q=631":          {"printer silent"},
	} {
		wantEqual(t, query, get[servicePage](t, h, "/api/services?"+query).column("service", "state"), want)
	}
}

func TestLabelledServices(t *testing.T) {
	t.Parallel()
	f := cluster(3, 1)
	f.services = api.ServiceList{Items: sampleReplicas(), External: sampleExternalServices()}
	h := handler(t, f)
	wantEqual(t, "rows", get[servicePage](t, h, "/api/services").column("service"), []string{"nas", "printer", "etcd", "etcd"})
	for query, want := range map[string]string{"10.1.0.2": "alpha 10.1.0.2 ready", "stopped": "beta not-running"} {
		wantEqual(t, query, get[servicePage](t, h, "/api/services?q="+query).column("node", "address", "readiness"), []string{want})
	}
}

func sampleReplicas() []api.ServiceInstance {
	return []api.ServiceInstance{
		{Service: "etcd", ServiceLabel: "etcd", Node: "alpha", Name: "etcd1", State: api.ServiceRunning, Readiness: api.ReplicaReady, Address: netip.MustParseAddr("10.1.0.2")},
		{Service: "etcd", ServiceLabel: "etcd", Node: "beta", Name: "etcd2", State: api.ServiceStopped, Readiness: api.ReplicaNotRunning},
	}
}

func sampleExternalServices() []api.ExternalService {
	return []api.ExternalService{
		{Name: "nas", Node: "home", Network: "proxy", Target: "192.168.1.50", Ports: []string{"5001/tcp"}, State: api.ExternalAnswering},
		{Name: "printer", Node: "home", Network: "proxy", Target: "192.168.1.60", Ports: []string{"631/tcp"}, State: api.ExternalSilent, Reason: "no reply"},
	}
}
