package zone

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// dockerHost returns a Docker container in the network apps. The service may be empty.
func dockerHost(node ipam.NodeID, name, composeProject, service string) Host {
	id := fmt.Sprintf("%x", string(node[len(node)-1:])+name+strings.Repeat("-", 32))[:64]
	h := Host{Network: "apps", Node: node, Name: name, Owner: "moby/" + id, Secondary: []string{id[:shortID]}, Project: composeProject}
	if service != "" {
		h.Services = []string{service}
	}
	return h
}

// connectedInventory returns the view of nodeA, on which the network apps is connected. The hosts in stopped exist on
// nodeA, but do not run.
func connectedInventory(running []Host, stopped ...Host) Inventory {
	in := Inventory{
		nodes: map[ipam.NodeID]string{nodeA: "a", nodeB: "b", nodeC: "c"}, splits: project.Splits{"split": {nodeA, nodeB}},
		ownNetworks: map[string]bool{"apps": true}, networks: []Network{{Name: "apps", Prefix: netip.MustParsePrefix("172.16.0.0/16")}},
	}
	local := Local{Node: nodeA, Connected: []string{"apps"}}
	for i, h := range append(running, stopped...) {
		if h.Node == nodeA {
			names := LocalNames{DockerNetwork: "apps", Network: "apps", Names: addNames(h.ownNames(), h.sharedNames())}
			local.Containers = append(local.Containers, LocalContainer{
				ID: h.containerID(), Name: h.Name, Project: h.Project, Service: h.Identity().Service, Stopped: i >= len(running), Networks: []LocalNames{names},
			})
		}
		if i < len(running) {
			h.Addr = netip.AddrFrom4([4]byte{172, 16, 0, byte(2 + i)})
			in.hosts = append(in.hosts, h)
		}
	}
	in.local = newLocalIndex(local)
	return in
}

func TestAmbiguities(t *testing.T) {
	t.Parallel()
	panel := func(node ipam.NodeID) Host { return dockerHost(node, "panel", "", "") }
	web := func(node ipam.NodeID, name string) Host { return dockerHost(node, name+"-web-1", name, "web") }
	for name, tt := range map[string]struct {
		running, stopped []Host
		want             string
	}{
		"each machine has its own": {running: []Host{panel(nodeA), panel(nodeB), panel(nodeC)}},
		"only one has it":          {running: []Host{panel(nodeB)}},
		"two others have it":       {running: []Host{panel(nodeB), panel(nodeC)}, want: "[panel] [] [panel on node b panel on node c]"},
		"projects of one name":     {running: []Host{web(nodeB, "x"), web(nodeC, "x")}, want: "[web x-web-1] [] [x-web-1 on node b x-web-1 on node c]"},
		"projects of one machine":  {running: []Host{web(nodeB, "x"), web(nodeB, "y")}},
		"a split project":          {running: []Host{web(nodeB, "split"), web(nodeC, "split")}},
		"one label":                {running: []Host{dockerHost(nodeB, "x", "", "web"), dockerHost(nodeC, "y", "", "web")}},
		"stopped":                  {[]Host{panel(nodeB)}, []Host{panel(nodeA)}, "[panel] [panel on node a (stopped)] [panel on node b]"},
		"stopped beside a running": {running: []Host{web(nodeA, "x"), web(nodeB, "z")}, stopped: []Host{web(nodeA, "y")}},
		"moved":                    {running: []Host{web(nodeB, "split")}, stopped: []Host{web(nodeA, "split")}},
	} {
		in := connectedInventory(tt.running, tt.stopped...)
		var got []string
		for _, a := range in.Ambiguities() {
			got = append(got, fmt.Sprint(a.Names, a.Stopped, a.Elsewhere))
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
		if conflicts := in.Conflicts(); len(conflicts) > 0 {
			t.Errorf("%s counts as a conflict: %v", name, conflicts)
		}
	}
}

// TestNamesakesConflictUnlessConnected checks which node warns of a name that two machines have.
func TestNamesakesConflictUnlessConnected(t *testing.T) {
	t.Parallel()
	in := connectedInventory([]Host{dockerHost(nodeA, "panel", "", ""), dockerHost(nodeB, "panel", "", "")})
	in.local = localIndex{}
	if got := in.Conflicts(); len(got) != 1 {
		t.Errorf("a node whose clients get both containers finds %v", got)
	}
	in.ownNetworks = nil
	if got := in.Conflicts(); len(got) != 0 {
		t.Errorf("a node outside the network finds %v", got)
	}
}

func TestNamesakes(t *testing.T) {
	t.Parallel()
	db := func(node ipam.NodeID, name string) Host { return dockerHost(node, name+"-db-1", name, "db") }
	for name, tt := range map[string]struct {
		running, stopped []Host
		want             string
	}{
		"one container":        {running: []Host{db(nodeB, "shop")}},
		"replicas":             {running: []Host{db(nodeA, "split"), db(nodeB, "split")}},
		"moved":                {running: []Host{db(nodeB, "split")}, stopped: []Host{db(nodeA, "split")}},
		"two projects":         {running: []Host{db(nodeB, "shop"), db(nodeB, "blog")}, want: "b:shop-db-1 b:blog-db-1"},
		"projects of one name": {running: []Host{db(nodeA, "shop"), db(nodeB, "shop")}, want: "a: b:"},
		"a stopped one":        {[]Host{db(nodeB, "shop")}, []Host{dockerHost(nodeA, "db", "", "")}, "b:shop-db-1 a:"},
		"replicas and another": {running: []Host{db(nodeA, "split"), db(nodeB, "split"), db(nodeC, "blog")}, want: "a:split-db-1 c:blog-db-1"},
	} {
		var got []string
		for _, n := range connectedInventory(tt.running, tt.stopped...).Namesakes("db", "apps") {
			got = append(got, n.Node+":"+n.UniqueName)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: the unique names are %q, want %q", name, got, tt.want)
		}
	}
}

// TestDiagnosisAgreesWithAnswers compares the listing and Inventory.Reserved with the answer for a reserved name.
func TestDiagnosisAgreesWithAnswers(t *testing.T) {
	t.Parallel()
	local := dockerHost(nodeA, "web", "x", "web")
	local.Unready = true
	in := connectedInventory([]Host{dockerHost(nodeA, "client", "", ""), local, dockerHost(nodeB, "web", "", "")})
	z := NewZone()
	z.Apply(Update{Hosts: in.hosts, Networks: in.networks, Local: in.local.list()})
	wantAddrs(t, z, "172.16.0.2", "web.", "172.16.0.3")
	for _, e := range z.Entries() {
		want := map[string]string{"172.16.0.3": answered, "172.16.0.4": StateHidden}[e.Value]
		if strings.HasPrefix(e.Name, "web.") && (e.State != want || e.Shared) {
			t.Errorf("the listing has %+v, want the state %q", e, want)
		}
	}
	for _, name := range []string{"web", "WEB.apps", "web.apps.stellar.internal", "web.stellar.internal."} {
		if r, ok := in.Reserved(name, addr("172.16.0.2")); !ok || !r.Admits(in.hosts[1]) || r.Admits(in.hosts[2]) {
			t.Errorf("%s is not reserved for the local container", name)
		}
	}
	if _, ok := in.Reserved("other", addr("172.16.0.2")); ok {
		t.Error("a name that no local container has is reserved")
	}
}
