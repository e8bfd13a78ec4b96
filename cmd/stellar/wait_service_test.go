package main

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service/inventory"
)

func TestWaitServiceCondition(t *testing.T) {
	t.Parallel()
	replica := func(name, node, address string, readiness api.Readiness) api.ServiceInstance {
		return api.ServiceInstance{
			Service: "db", ServiceLabel: "db", Namespace: "default", Name: name, Node: node,
			Address: netip.MustParseAddr(address), State: api.ServiceRunning, Readiness: readiness,
		}
	}
	list := api.ServiceList{
		Items: []api.ServiceInstance{
			replica("pg1", "a", "10.0.0.1", api.ReplicaReady), replica("pg2", "b", "10.0.0.2", api.ReplicaReady),
			replica("pg3", "c", "10.0.0.3", api.ReplicaUnhealthy),
			{Project: "blog", Service: "web", Node: "a", Readiness: api.ReplicaReady, Address: netip.MustParseAddr("10.0.1.1")},
			{Project: "shop", Service: "web", Node: "b", Readiness: api.ReplicaReady, Name: "shop-web-1"},
		},
		External: []api.ExternalService{{Name: "nas", Node: "a", Address: netip.MustParseAddr("10.0.2.1"), Readiness: api.ReplicaReady}},
	}
	for _, tt := range []struct {
		name     string
		replicas int
		answered string
		want     string // the error; empty if the wait is over
	}{
		{"db", 2, "10.0.0.1 10.0.0.2", ""},
		{"default/db", 1, "10.0.0.2", ""},
		{"db", 2, "10.0.0.1", "1 of 2 replicas are ready; pg3 on c is unhealthy; pg2 on b is ready, but this node's DNS server does not return its address"},
		{"db", 3, "10.0.0.1 10.0.0.2 10.0.0.3", "2 of 3 replicas are ready; pg3 on c is unhealthy"},
		{"staging/db", 1, "10.0.0.1", "no node has a replica of it"},
		{"nas", 1, "10.0.2.1", ""},
		{"web", 1, "10.0.1.1", `"web" is ambiguous: it matches the services blog/web on a, shop/web on b`},
		{"blog/web", 1, "10.0.1.1", ""},
		{"shop/web", 1, "10.0.1.1", "0 of 1 replicas are ready; shop-web-1 on b runs outside Stellar's networks"},
	} {
		w := &serviceWait{name: tt.name, replicas: tt.replicas}
		var got string
		if err := w.evaluate(inventory.Find(tt.name, list, nil), strings.Fields(tt.answered)); err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s, %d replicas, DNS has %s: got %q, want %q", tt.name, tt.replicas, tt.answered, got, tt.want)
		}
	}
}
