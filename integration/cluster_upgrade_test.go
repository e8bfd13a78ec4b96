package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// underLoad starts containers on every node, one after the other, until stop is called,
// which returns them with the nodes that they run on. Each node starts at least two.
func underLoad(t *testing.T, nodes []*node) (stop func() map[string]*node) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	var mu sync.Mutex
	started := map[string]*node{}
	t.Cleanup(tasks.Wait)
	for _, n := range nodes {
		tasks.Go(func() {
			for i := 0; i < 2 || ctx.Err() == nil; i++ {
				id := fmt.Sprintf("load-%s-%d", n.name, i)
				if err := n.containerd.Run(testx.Run{ID: id, Labels: networked()}); err != nil {
					t.Errorf("%s: %v", id, err)
					return
				}
				mu.Lock()
				started[id] = n
				mu.Unlock()
				select {
				case <-ctx.Done():
				case <-time.After(500 * time.Millisecond):
				}
			}
		})
	}
	return func() map[string]*node {
		cancel()
		tasks.Wait()
		return started
	}
}

// usePlacementAndPort records a node's compose services, and forwards a port
// to another node. The returned function checks that all nodes list both, and that the port answers.
func usePlacementAndPort(t *testing.T, nodes []*node) (check func()) {
	t.Helper()
	a, b := nodes[0], nodes[1]
	b.upProject(projectOf("blog", false, api.ProjectNetwork{Name: "blog-default"}))
	services := []string{"app", "db"}
	change := api.PlacementChange{Project: "blog", Add: services}
	if err := b.withLeader(func() error { return b.client().ChangePlacement(t.Context(), change) }); err != nil {
		t.Fatal(err)
	}
	isPlacement := func(p api.Placement) bool {
		return p.Project == "blog" && p.Node == b.name && slices.Equal(p.Services, services)
	}
	target := unique("target")
	b.runContainer(testx.Run{ID: target, Image: testx.ProbeName, Labels: networked(), Args: []string{"probe", "serve", "0.0.0.0:7000"}})
	b.await(target, "attached")
	a.forward("2200", target+":7000")
	check = func() {
		t.Helper()
		for _, n := range nodes {
			n.wantListed(target, "port", "ls", "-o", "json")
			n.eventually(n.name+" lists the services of "+b.name, func() error {
				all, err := n.client().Placements(t.Context())
				if err == nil && !slices.ContainsFunc(all, isPlacement) {
					err = fmt.Errorf("placements: %+v", all)
				}
				return err
			})
		}
		a.answers(a.outside, "192.0.2.1:2200")
	}
	check()
	return check
}

// useProjectAndIPv6 sets up a project's network on two nodes, an alias, allowed
// sources and IPv6. The returned function checks that all four are listed and work.
func useProjectAndIPv6(t *testing.T, nodes []*node) (check func()) {
	t.Helper()
	a, b, c := nodes[0], nodes[1], nodes[2]
	back := api.ProjectNetwork{Name: "shop-back", Internal: true}
	a.upProject(projectOf("shop", false, back))
	b.upProject(projectOf("shop", true, back))
	a.cli("network", "create", "office", "--allow-from", "192.0.2.0/24")
	a.cli("cluster", "set", "ipv6-prefix="+clusterPrefix.String())
	a.cli("cluster", "set", "ipv6=on", "--yes")
	db := a.start(unique("db"), "network", back.Name, "aliases", "postgres")
	check = func() {
		t.Helper()
		for _, n := range nodes {
			n.wantListed(`"allowFrom": "192.0.2.0/24"`, "network", "inspect", "office", "-o", "json")
			n.wantListed(`"project": "shop"`, "network", "inspect", back.Name, "-o", "json")
		}
		c.refusesProject(api.CodeConflict, "shop is up on", projectOf("shop", false, back))
		a.awaitIPv6(db.Container, mappedAddr(db.Address))
		// A new container gets its addresses, names and rules from the stored state.
		web := b.in(back.Name, unique("web"))
		b.awaitIPv6(web.Container, mappedAddr(web.Address))
		b.asker(web.Container).becomes("postgres", db.Address)
		b.firstReply(web.Container, db.Address)
		// These nodes have no tunnel, so IPv6 passes only within one.
		a.firstReply(a.in(back.Name, unique("local")).Container, mappedAddr(db.Address))
	}
	check()
	return check
}

// useNetworks sets up a network, a grant, a DNS record and a published
// port. target is a container of the default network on the first node. The
// returned function checks that all four are listed and work.
func useNetworks(t *testing.T, nodes []*node, target endpoint) (check func()) {
	t.Helper()
	a, b, c := nodes[0], nodes[1], nodes[2]
	a.cli("network", "create", "staging")
	a.cli("network", "allow", "staging", "default")
	a.cli("dns", "set", "printer", "192.0.2.77")
	a.followed("staging")
	client := b.in("staging", unique("client"))
	web := unique("web")
	a.publisher(web, "8080:7000")
	a.await(web, "attached")
	check = func() {
		t.Helper()
		for _, n := range nodes {
			n.wantListed(`"to": "default"`, "network", "inspect", "staging", "-o", "json")
			n.wantListed("192.0.2.77", "dns", "ls")
		}
		a.wantListed("8080:7000/tcp", "endpoint", "ls", "-o", "wide")
		a.answers(a.outside, "192.0.2.1:8080")
		b.asker(client.Container).becomes("printer.stellar.internal", "192.0.2.77")
		// A new container gets its address and rules from the stored state.
		fresh := c.in("staging", unique("fresh"))
		c.reaches(fresh.Container, client.Address)
		c.reaches(fresh.Container, target.Address)
		b.reaches(client.Container, target.Address)
		a.cannot(target.Container, client.Address)
	}
	check()
	return check
}

// wantListed waits until a command prints the text.
func (n *node) wantListed(text string, args ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%s: %v prints %q", n.name, args, text), func() error {
		out, err := n.run(args...)
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("output:\n%s", out)
		}
		return err
	})
}

// nextVersion is the version of the program that the nodes are upgraded to.
const nextVersion = "v9.9.9-next"

// TestClusterRollingUpgrade: one node after the other is upgraded from the latest release while
// containers are made on all of them. No packet, address or lease is lost. What the release
// stored stays, and its rules stop forbidden packets throughout.
func TestClusterRollingUpgrade(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "go")
	next := filepath.Join(t.TempDir(), "stellar-next")
	if err := buildAgent(next, "-ldflags", "-X main.version="+nextVersion); err != nil {
		t.Fatal(err)
	}
	nodes := startClusterOf(t, 3, nodeOptions{build: releasedProgram(t), awaitsElections: true})
	awaitVoters(t, nodes)
	var eps []endpoint
	for _, n := range nodes {
		n.routed(nodes...)
		eps = append(eps, n.start(unique("run-"+n.name)))
	}
	checkNetworks := useNetworks(t, nodes, eps[0])
	checkProject := useProjectAndIPv6(t, nodes)
	checkPlacement := usePlacementAndPort(t, nodes)
	checkDiscovery := useDiscovery(t, nodes)
	checkAllowLists := useAllowListsAndOverride(t, nodes)
	checkPins := forwardToNamesakes(t, nodes)
	checkReplicas := useLabelledService(nodes)
	lost := []func() (int, int){
		nodes[0].pinging(eps[0].Container, eps[1].Address),
		nodes[1].pinging(eps[1].Container, eps[2].Address),
		nodes[2].pinging(eps[2].Container, eps[0].Address),
	}
	forbidden := nodes[0].pinging(eps[0].Container, nodes[1].in("staging", unique("isolated")).Address)
	stop := underLoad(t, nodes)
	for i, n := range nodes {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
		n.build = next
		n.startAgent()
		n.awaitReady()
		if e := n.await(eps[i].Container, "attached"); e.Address != eps[i].Address {
			t.Errorf("after the restart %+v, was %+v", e, eps[i])
		}
		awaitVoters(t, nodes)
		n.eventually("node ls shows the upgrade of "+n.name, func() error {
			out, err := nodes[0].run("node", "ls", "--linearizable")
			if err == nil && (strings.Count(out, nextVersion) != i+1 || strings.Count(out, releaseCommit) != len(nodes)-i-1) {
				err = fmt.Errorf("output:\n%s", out)
			}
			return err
		})
		checkPlacement()
		checkDiscovery()
		checkAllowLists()
		checkReplicas()
	}
	started := stop()
	for _, f := range lost {
		wantNoLoss(t, "rolling upgrade", f)
	}
	if sent, missing := forbidden(); missing != sent || sent < 50 {
		t.Errorf("%d of %d forbidden pings were answered", sent-missing, sent)
	}
	seen := map[string]string{}
	for id, n := range started {
		address := n.replicated(id)
		if other, twice := seen[address]; twice {
			t.Errorf("%s and %s both have %s", id, other, address)
		}
		seen[address] = id
	}
	for i, n := range nodes {
		if e := n.await(eps[i].Container, "attached"); e.Address != eps[i].Address {
			t.Errorf("at the end %+v, was %+v", e, eps[i])
		}
	}
	t.Logf("%d containers were started meanwhile, each has its lease", len(started))
	checkNetworks()
	checkProject()
	checkPins()
	nodes[0].awaitRecordPin("*.home.example.com")
	nodes[0].cli("port", "add", "2222", eps[1].Container, "--allow-from", "private")
	sameState(t, nodes)

	// A release's DNS server may close a connection at its handover, so the queries accompany the next two upgrades.
	asker := nodes[2].asker(eps[2].Container)
	stopAsking := askWithoutPause(t, asker.pid, asker.gateway, eps[0].Container+inDefault)
	nodes[2].upgradeDNSServer("")
	nodes[2].upgradeDNSServer(next)
	stopAsking()
}
