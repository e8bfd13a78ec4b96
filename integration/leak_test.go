//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx"
)

const (
	leakCycles = 1000
	leakSlack  = 5                // goroutines and descriptors that come and go
	leakWait   = 60 * time.Second // for cooling, for what the kernel does later, for idle connections
)

// belongings are what an agent has: numbers of its own, and what is in the
// kernel and in the replicated state.
type belongings struct {
	Goroutines, Descriptors int
	Links, Rules, Routes    []string
	Leases                  map[string]leaseCount
}

// leaseCount is how a subnet is used.
type leaseCount struct{ Used, Cooling, Free, Reserved int }

// TestShortLivedContainersLeakNothing: after many containers that exit at once, the agent has
// the goroutines, descriptors, kernel objects and free addresses that it had before.
func TestShortLivedContainersLeakNothing(t *testing.T) {
	n := startBenchNode(t, true, "")
	for i := range benchWarm { // the first attach opens what the agent then keeps
		n.timed(fmt.Sprintf("warm%d", i))
	}
	before := n.rested(t)
	const attached = `stellar_attach_total{result="attached",source="label"}`
	had := n.metric(t, attached)
	each(t, "ctr run --rm /bin/true", leakCycles, func(i int) error {
		_, err := n.containerd.Output(testx.Run{ID: fmt.Sprintf("cycle%d", i), Labels: networked(), Args: []string{"/bin/true"}})
		return err
	})
	if n.metric(t, attached) == had {
		t.Error("no container was attached before it exited")
	}
	n.eventuallyAfter(leakWait, "nothing is left", func() error {
		if diff := before.beside(n.belongings(t)); diff != "" {
			return fmt.Errorf("(- before, + after):\n%s", diff)
		}
		return nil
	})
}

// beside tells how two belongings differ, "" when as good as not.
func (was belongings) beside(is belongings) string {
	if d := is.Goroutines - was.Goroutines; d >= -leakSlack && d <= leakSlack {
		is.Goroutines = was.Goroutines
	}
	if d := is.Descriptors - was.Descriptors; d >= -leakSlack && d <= leakSlack {
		is.Descriptors = was.Descriptors
	}
	return cmp.Diff(was, is)
}

// rested is what the agent has once nothing cools any more.
func (n *node) rested(t testing.TB) (have belongings) {
	t.Helper()
	n.eventually("all addresses have cooled", func() error {
		have = n.belongings(t)
		for subnet, l := range have.Leases {
			if l.Cooling+l.Used > 0 {
				return fmt.Errorf("%s: %+v", subnet, l)
			}
		}
		return nil
	})
	return have
}

func (n *node) belongings(t testing.TB) belongings {
	t.Helper()
	pid := n.agent.Process.Pid
	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	have := belongings{
		Goroutines: n.metric(t, "go_goroutines"), Descriptors: len(fds), Leases: map[string]leaseCount{},
		Links:  n.lines(t, "ip", "-o", "link"),
		Rules:  n.lines(t, "nft", "list", "ruleset"),
		Routes: n.lines(t, "ip", "route", "show", "table", "all"),
	}
	var list struct {
		Items []struct {
			Subnet string
			leaseCount
		}
	}
	if err := json.Unmarshal([]byte(n.cli("ipam", "ls", "-o", "json")), &list); err != nil || len(list.Items) == 0 {
		t.Fatalf("ipam ls -o json: %d subnets, %v", len(list.Items), err)
	}
	for _, s := range list.Items {
		have.Leases[s.Subnet] = s.leaseCount
	}
	return have
}

// lines runs a program on the host and sorts what it prints.
func (n *node) lines(t testing.TB, name string, args ...string) []string {
	t.Helper()
	return slices.Sorted(strings.Lines(n.host.Run(t, name, args...)))
}
