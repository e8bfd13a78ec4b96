package diagnose

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// serviceDirectory returns a directory with the projects "blog" and "shop". All running containers are in the network
// "proxy", and the node "attic" does not report its services.
func serviceDirectory() directory {
	instances := []api.ServiceInstance{
		{Project: "blog", Service: "app", Node: "home", State: api.ServiceRunning},
		{Project: "blog", Service: "cache", Node: "home", State: api.ServiceRunning},
		{Project: "blog", Service: "job", Node: "home", State: api.ServiceCompleted},
		{Project: "shop", Service: "app", Node: "home", State: api.ServiceCrashed, Networks: []string{"edge", "shop-default"}},
		{Project: "shop", Service: "cache", Node: "attic", State: api.ServiceUnknown},
		{Project: "shop", Service: "db", Node: "home", State: api.ServiceStopped},
		{Project: "shop", Service: "db", Node: "server", State: api.ServiceRunning, Copy: api.CopyStray},
		{Project: "shop", Service: "job", Node: "home", State: api.ServiceCompleted},
		{Project: "shop", Service: "web", Node: "home", State: api.ServiceCrashed},
		{Project: "shop", Service: "web", Node: "server", State: api.ServiceRunning, Copy: api.CopyReplica},
	}
	d := directory{nodeName: func(id ipam.NodeID) string { return string(id) }, services: func() []api.ServiceInstance { return instances }}
	for i := range instances {
		s := &instances[i]
		id := s.Project + "-" + s.Service + "@" + s.Node
		if s.State != api.ServiceUnknown {
			s.Container, s.Name = id, s.Project+"-"+s.Service+"-1"
		}
		if s.State == api.ServiceRunning || s.State == api.ServiceUnknown {
			at := place{node: ipam.NodeID(s.Node), ref: api.EndpointRef{Container: id}, project: s.Project, network: "proxy"}
			at.address = netip.AddrFrom4([4]byte{10, 64, 0, byte(i)})
			d.endpoints = append(d.endpoints, at.withService(s.Service))
		}
	}
	return d
}

// TestCrashedServiceOfSharedNetwork resolves the name "app" for a trace that starts at a proxy. Two services have that
// name. The crashed service must win, because only that service shares a network with the proxy.
func TestCrashedServiceOfSharedNetwork(t *testing.T) {
	t.Parallel()
	d := serviceDirectory()
	d.asker = place{project: "traefik", network: "edge"}
	if at, err := d.findWithServices("app"); err != nil || at.project != "shop" {
		t.Errorf("app is %+v, %v", at, err)
	}
}

func TestFindWithServices(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, asker, typed, want string }{
		{"a crashed service hides another project's", "shop", "app", "shop-app@home"},
		{"another project's crash does not matter", "blog", "app", "blog-app@home"},
		{"an outsider gets the container that runs", "", "app", "blog-app@home"},
		{"a crashed container by its name", "blog", "shop-app-1", "shop-app@home"},
		{"a crashed service in its network", "blog", "app.shop-default", "shop-app@home"},
		{"a silent node's lease", "shop", "cache", "shop-cache@attic"},
		{"no name leads to a stray copy", "shop", "db", "shop-db@home"},
		{"no outsider's name leads to a stray copy", "", "db", "shop-db@home"},
		{"a stray copy by its ID", "shop", "shop-db@server", "shop-db@server"},
		{"the replica that runs", "shop", "web", "shop-web@server"},
		{"the asker's job", "blog", "job", "blog-job@home"},
		{"two projects' jobs", "", "job", string(api.CodeConflict)},
		{"no service", "shop", "ap", string(api.CodeNotFound)},
	} {
		d := serviceDirectory()
		d.asker = place{project: tt.asker, network: "proxy"}
		at, err := d.findWithServices(tt.typed)
		got := at.ref.Container
		if err != nil {
			got = string(api.CodeOf(err))
		} else if at.service != nil {
			got = at.service.Container
		}
		if got != tt.want {
			t.Errorf("%s: %q is %s (%v), want %s", tt.name, tt.typed, got, err, tt.want)
		}
	}
}
