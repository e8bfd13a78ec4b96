package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// TestServiceWithoutReadyReplica: a labelled service is listed and can be waited for. When its probe fails, when its
// containers are stopped, and when its machine is dead, `check`, the metric and an event say so.
func TestServiceWithoutReadyReplica(t *testing.T) {
	t.Parallel()
	nodes := startClusterOf(t, 2, nodeOptions{})
	a, b := nodes[0], nodes[1]
	primary, standby := unique("primary"), unique("standby")
	onB := b.start(primary, "service", "DB", "ready", "tcp:5432").Address
	onA := a.start(standby, "service", "db", "ready", "tcp:5432").Address
	a.runContainer(testx.Run{ID: unique("job"), Labels: networked("service", "job"), Args: []string{"true"}})
	inPrimary := func(args ...string) {
		t.Helper()
		if out, err := b.exec(primary, args...); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}

	inPrimary("httpd", "-p", "5432")
	a.cli("wait", "service", "db")
	if answer := a.cli("dns", "query", "db"); !strings.Contains(answer, onB) {
		t.Errorf("after the wait, db is\n%s", answer)
	}
	a.seesReplicas("db", a.name+" running probe-fails "+onA, b.name+" running ready "+onB)
	a.seesReplicas("job", a.name+" completed finished")
	a.findsExactly("")
	a.exportsReadyReplicas(`{service="db"} 1`)

	t.Log("the last probe fails")
	inPrimary("killall", "httpd")
	report := a.findsExactly("", cause.ServiceDown+" db")
	if message := report.Items[0].Message; !strings.Contains(message, primary+" on "+b.name+" fails its probe: port 5432 refuses") {
		t.Errorf("the finding is %q", message)
	}
	for _, n := range nodes {
		n.recordsServiceEvents("service-down db")
		n.exportsReadyReplicas(`{service="db"} 0`)
	}
	inPrimary("httpd", "-p", "5432")
	b.recordsServiceEvents("service-down db", "service-up db")

	t.Log("both containers are stopped")
	for n, id := range map[*node]string{a: standby, b: primary} {
		if _, err := n.containerd.Ctr("task", "kill", "--signal", "KILL", id); err != nil {
			t.Fatal(err)
		}
	}
	a.seesReplicas("db", a.name+" crashed not-running", b.name+" crashed not-running")
	report = b.findsExactly("", cause.ServiceDown+" db")
	if fix := report.Items[0].Mend; !strings.HasSuffix(fix, "task start -d "+standby) {
		t.Errorf("the fix is %q", fix)
	}
	b.recordsServiceEvents("service-down db", "service-up db", "service-down db")
	b.exportsReadyReplicas(`{service="db"} 0`)
	for n, id := range map[*node]string{a: standby, b: primary} {
		if err := n.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
	}
	a.seesReplicas("db")
	a.findsExactly("")
	b.exportsReadyReplicas()

	t.Log("the only replica's agent stops, and then its machine")
	cache := b.start(unique("cache"), "service", "cache").Address
	a.cli("wait", "service", "cache")
	_ = b.stopAgent(syscall.SIGKILL) // The error is the signal.
	a.seesReplicas("cache", b.name+" unknown ready "+cache)
	b.host.Run(t, "nft", "table ip off { chain in { type filter hook prerouting priority -400; iifname eth0 drop; }; }")
	a.seesReplicas("cache", b.name+" unknown unreachable "+cache)
	a.exportsReadyReplicas(`{service="cache"} 0`)
	if out, _ := a.run("check"); !strings.Contains(out, "the service cache has no ready replica") {
		t.Errorf("check does not name the service:\n%s", out)
	}
	a.eventually("the event of the unreachable service", func() error {
		if events := a.serviceEvents(); !slices.Contains(events, "service-down cache") {
			return fmt.Errorf("got %q", events)
		}
		return nil
	})
}

// serviceEvents returns the node's events about services, each as "TYPE SUBJECT".
func (n *node) serviceEvents() (events []string) {
	n.t.Helper()
	var list struct{ Items []api.Event }
	if err := json.Unmarshal([]byte(n.cli("events", "--type", "service-down,service-up", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	for _, e := range list.Items {
		events = append(events, e.Type+" "+e.Subject)
	}
	return events
}

func (n *node) recordsServiceEvents(want ...string) {
	n.t.Helper()
	n.eventually("the events of services", func() error {
		if got := n.serviceEvents(); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// exportsReadyReplicas waits until the metric has exactly the wanted series, each with its value.
func (n *node) exportsReadyReplicas(want ...string) {
	n.t.Helper()
	n.eventually("the metric of services", func() error {
		var got []string
		_, page := n.get("/metrics")
		for line := range strings.Lines(page) {
			if series, ok := strings.CutPrefix(line, "stellar_service_ready_replicas"); ok {
				got = append(got, strings.TrimSpace(series))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}
