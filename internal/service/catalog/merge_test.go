package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

var testMembers = []member{
	{ID: "a", Name: "a", Subnet: netip.MustParsePrefix("10.1.0.0/24")},
	{ID: "b", Name: "b", Subnet: netip.MustParsePrefix("10.1.1.0/24")},
}

// running returns a running Docker container in the default network. The container and its service have the same name.
func running(name, address string) directory.Container {
	return directory.Container{
		Key: events.Key{Namespace: "moby", ID: derivedID(name)}, Status: directory.Status{State: api.ServiceRunning}, Name: name, Service: name,
		Networks: []string{ipam.DefaultNetwork}, Addresses: map[string]netip.Addr{ipam.DefaultNetwork: netip.MustParseAddr(address)},
	}
}

func reportOf(containers ...directory.Container) *report {
	return localReport("node", ipam.DefaultNetwork, &directory.Snapshot{Containers: containers}, nil)
}

// inputOf returns the input for the socket of node a, on which the network is not a connected one.
func inputOf(reports map[ipam.NodeID]*report, unreachable ipam.NodeID) listInput {
	return listInput{self: "a", network: network{Members: testMembers}, reports: reports, unreachable: func(id ipam.NodeID) bool { return id == unreachable }}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	here, there, db := running("web", "10.1.0.2"), running("web", "10.1.1.2"), running("db", "10.1.1.3")
	sick, stray, outside, sidecar := here, there, db, running("side", "10.1.1.2")
	sick.Health, stray.Stray, outside.Networks = api.HealthUnhealthy, true, []string{"private"}
	sidecar.Mode, sidecar.Networks = workload.SidecarOf(there.ID), nil
	forger := db
	forger.Labels = map[string]string{nodeLabel: "a"}
	withoutDockerd := func(owner events.Key, attached bool) *report {
		leases := map[netip.Addr]holder.Lease{there.Addresses[ipam.DefaultNetwork]: {Owner: ipam.Owner{Namespace: owner.Namespace, ID: owner.ID}, Attached: attached}}
		now := &directory.Snapshot{DockerErr: errors.New("stopped"), Leases: leases}
		return localReport("b", ipam.DefaultNetwork, now, reportOf(there, db))
	}
	for _, c := range []struct {
		name        string
		a, b        *report
		unreachable ipam.NodeID
		want        string
	}{
		{"replicas with one ID", reportOf(here), reportOf(there, sidecar), "", "side@b web@a web@b"},
		{"an unreachable node", reportOf(here), reportOf(there, db), "b", "db@b web@a"},
		{"and an unhealthy replica", reportOf(sick), reportOf(there), "b", "web@a web@b"},
		{"a stray copy, and another network", nil, reportOf(stray, sidecar, outside), "", ""},
		{"another node's address", reportOf(here), reportOf(here, sidecar, db), "", "db@b web@a"},
		{"another node's name in a label", nil, reportOf(forger), "", "db@b"},
		{"dockerd restarts beside its containers", reportOf(here), withoutDockerd(there.Key, true), "", "db@b web@a web@b"},
		{"dockerd has stopped its containers", reportOf(here), withoutDockerd(there.Key, false), "", "db@b web@a"},
		{"and another container has the address", nil, withoutDockerd(events.Key{ID: "new"}, true), "", "db@b"},
	} {
		list := inputOf(map[ipam.NodeID]*report{"a": c.a, "b": c.b}, c.unreachable).merge().containers
		var got []string
		nodes := map[string]string{}
		for _, listed := range list {
			nodes[listed.ID] = listed.Labels[nodeLabel]
			got = append(got, listed.Name+"@"+nodes[listed.ID])
		}
		slices.Sort(got)
		if strings.Join(got, " ") != c.want || len(nodes) != len(list) {
			t.Errorf("%s: got %v with %d IDs, want %s", c.name, got, len(nodes), c.want)
		}
		for _, listed := range list {
			if listed.NetworkOf != "" && nodes[listed.NetworkOf] != nodes[listed.ID] {
				t.Errorf("%s: the sidecar leads to another node", c.name)
			}
		}
	}
}

func TestUnreachableLabel(t *testing.T) {
	t.Parallel()
	web := running("web", "10.1.0.2")
	web.Labels = map[string]string{unreachableLabel: "true"}
	reports := map[ipam.NodeID]*report{"a": reportOf(web), "b": reportOf(running("db", "10.1.1.2"))}
	var got []string
	for _, c := range inputOf(reports, "b").merge().containers {
		got = append(got, c.Name+":"+c.State+":"+c.Labels[unreachableLabel])
	}
	if want := []string{"web:running:", "db:running:true"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReportLimits(t *testing.T) {
	t.Parallel()
	var containers []directory.Container
	for i := range 70 {
		c := running(fmt.Sprint("c", i), "10.1.0.2")
		c.Created, c.Labels = time.Unix(int64(i), 0), map[string]string{"auth": strings.Repeat("secret", 10_000)}
		containers = append(containers, c)
	}
	containers[0].Labels["more"] = containers[0].Labels["auth"]
	data, encodeErr := json.Marshal(reportOf(containers...))
	r, err := decodeReport(data)
	if err := errors.Join(encodeErr, err); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(r.problems(testMembers[0]))
	namesOmissions := strings.Contains(got, "leaves out c0, c53, ") && strings.Contains(got, "and 8 more")
	if len(r.Containers) != 52 || !namesOmissions || strings.Contains(got, "secret") {
		t.Errorf("%d containers, and the problems %.500s", len(r.Containers), got)
	}
}

func TestMalformedReports(t *testing.T) {
	t.Parallel()
	valid := `{"id":"` + derivedID() + `","name":"web"`
	for _, containers := range []string{
		`{"id":"web","name":"web"}`, valid + `},` + valid + `}`, valid + `,"ports":[{"number":80}]}`, valid + `,"address":"home"}`,
		valid + `,"image":"` + strings.Repeat("x", maxContainerBytes) + `"}`,
	} {
		if _, err := decodeReport([]byte(`{"containers":[` + containers + `]}`)); !errors.Is(err, errMalformed) {
			t.Errorf("%.200s: %v", containers, err)
		}
	}
}

// TestDockerAddress checks that a Docker address is listed only while it is known to belong to the container.
func TestDockerAddress(t *testing.T) {
	t.Parallel()
	web, address := running("web", "10.1.0.2"), netip.MustParsePrefix("172.18.0.2/16")
	web.DockerAddresses = map[string]netip.Prefix{ipam.DefaultNetwork: address}
	own := reportOf(web)
	withoutDockerd := func(attached bool) *report {
		leases := map[netip.Addr]holder.Lease{web.Addresses[ipam.DefaultNetwork]: {Owner: ipam.Owner{Namespace: web.Namespace, ID: web.ID}, Attached: attached}}
		return localReport("a", ipam.DefaultNetwork, &directory.Snapshot{DockerErr: errors.New("stopped"), Leases: leases}, own)
	}
	saved := state{BootID: "first", Reports: map[string]map[ipam.NodeID]*report{ipam.DefaultNetwork: {"a": own}}}
	data, encodeErr := json.Marshal(own)
	ofPeer, err := decodeReport(data)
	if err := errors.Join(encodeErr, err); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		report *report
		want   netip.Prefix
	}{
		{"a local container", own, address},
		{"dockerd restarts beside its containers", withoutDockerd(true), address},
		{"the agent restarts", saved.inBoot("first").Reports[ipam.DefaultNetwork]["a"], address},
		{"a peer's container", ofPeer, netip.Prefix{}},
		{"dockerd has stopped its containers", withoutDockerd(false), netip.Prefix{}},
		{"the machine reboots", saved.inBoot("second").Reports[ipam.DefaultNetwork]["a"], netip.Prefix{}},
	} {
		if got := c.report.Containers[0].DockerAddress; got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// TestUnreachableNamesakeStaysListed checks that only a real replica replaces a container on an unreachable machine.
func TestUnreachableNamesakeStaysListed(t *testing.T) {
	t.Parallel()
	here, there := running("web", "10.1.0.2"), running("web", "10.1.1.2")
	here.Project, there.Project = "shop", "shop"
	for _, c := range []struct {
		name        string
		isConnected bool
		splits      project.Splits
		otherRule   string
		want        int
	}{
		{"unrelated projects", true, nil, "a", 2},
		{"a split project", true, project.Splits{"shop": {"b"}}, "a", 1},
		{"equal labels outside a connected network", false, nil, "a", 1},
		{"different labels outside a connected network", false, nil, "b", 2},
	} {
		in := inputOf(map[ipam.NodeID]*report{
			"a": reportOf(labelled(here, "http.routers.web.rule=Host(`a`)")),
			"b": reportOf(labelled(there, "http.routers.web.rule=Host(`"+c.otherRule+"`)")),
		}, "b")
		in.isConnected, in.network.Splits = c.isConnected, c.splits
		if got := len(in.merge().containers); got != c.want {
			t.Errorf("%s: the socket lists %d containers, want %d", c.name, got, c.want)
		}
	}
}

// TestDroppedReplicaTakesNoLoginAlong loses the machine of the only replica that defines a login.
func TestDroppedReplicaTakesNoLoginAlong(t *testing.T) {
	t.Parallel()
	in := inputOf(map[ipam.NodeID]*report{
		"a": reportOf(running("web", "10.1.0.2"), labelled(running("vault", "10.1.0.3"), "http.routers.admin.middlewares=auth")),
		"b": reportOf(labelled(running("web", "10.1.1.2"), "http.middlewares.auth.basicauth.users=ann")),
	}, "b")
	list := in.merge().containers
	i := slices.IndexFunc(list, func(c *dockerapi.Container) bool { return c.Name == "vault" })
	if got := list[i].Labels["traefik.http.routers.admin.middlewares"]; len(list) != 2 || got != "stellar-refuse" {
		t.Errorf("the socket lists %d containers, and the router uses the middleware %q", len(list), got)
	}
}
