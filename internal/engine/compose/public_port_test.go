package compose

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestWildcardPorts(t *testing.T) {
	t.Parallel()
	ipv4, ipv6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")
	for _, tt := range []struct {
		service string
		public  netip.Addr
		want    string
	}{
		{`ports: [{published: "8081", target: 80}, {target: 53, protocol: udp}]`, ipv4, "8081/tcp, a random port for 53/udp"},
		{`ports: [{published: "8081", target: 80}]`, ipv6, "8081/tcp"},
		{`ports: [{host_ip: 0.0.0.0, published: "1", target: 1}, {host_ip: "::", published: "2", target: 2}]`, ipv4, "1/tcp"},
		{`ports: [{host_ip: 0.0.0.0, published: "1", target: 1}, {host_ip: "::", published: "2", target: 2}]`, ipv6, "2/tcp"},
		{`ports: [{host_ip: 127.0.0.1, published: "1", target: 1}, {host_ip: 192.0.2.1, published: "2", target: 2}]`, ipv4, ""},
		{`labels: {stellar.io/publish: "private:81:80,127.0.0.1:82:80,83:80/udp"}`, ipv4, "83/udp"},
		{`labels: {stellar.io/publish: "101-107:101-107"}`, ipv4, "101/tcp, 102/tcp, 103/tcp, 104/tcp, 105/tcp, and 2 more"},
		{`network_mode: host, ports: [{published: "1", target: 1}]`, ipv4, ""},
		{`networks: {back: {}}, ports: [{published: "1", target: 1}]`, ipv4, ""},
	} {
		plan := mustPlan(t, "{name: blog, networks: {back: {internal: true}}, services: {app: {"+tt.service+"}}}")
		open := filter(plan.wildcardPorts("app"), func(p PortConfig) bool { return p.openAt([]netip.Addr{tt.public}).IsValid() })
		if got := describePorts(open); got != tt.want {
			t.Errorf("%s at %s: got %q, want %q", tt.service, tt.public, got, tt.want)
		}
	}
}

// TestPublishedBefore checks which services need no question, and what an `up app proxy` records for the next command.
// Only proxy has a port. For the syntax of the field here, see placement.
func TestPublishedBefore(t *testing.T) {
	t.Parallel()
	plan := mustPlan(t, `{name: blog, services: {proxy: {ports: [{published: "80", target: 80}]}, app: {}, db: {}}}`)
	for _, tt := range []struct {
		name, here, containers string
		source                 *api.ProjectSource
		published, unpublished string
	}{
		{name: "new to the machine", here: "+", unpublished: "app"},
		{name: "started by an earlier release", here: "+ db proxy", source: &api.ProjectSource{}, published: "db proxy", unpublished: "app"},
		{name: "after down proxy", here: "+ -proxy", source: &api.ProjectSource{}, published: "proxy", unpublished: "app"},
		{name: "without ports so far", here: "+ db proxy", source: &api.ProjectSource{Unpublished: []string{"db", "proxy"}}, unpublished: "app db"},
		{name: "started by plain Docker", here: "+ proxy", containers: "proxy", published: "proxy", unpublished: "app"},
		{name: "inherited from a replaced machine", here: "+ db proxy", unpublished: "app db"},
	} {
		own := placement("", tt.here)
		own[0].Source = tt.source
		c := &Cluster{Plan: plan, Local: LocalServicesOf(plan, own)}
		c.Services = func(context.Context) ([]string, error) { return strings.Fields(tt.containers), nil }
		published, err := c.publishedBefore(t.Context())
		if err != nil || !slices.Equal(published, strings.Fields(tt.published)) {
			t.Errorf("%s: %v have published before (%v), want %s", tt.name, published, err, tt.published)
		}
		started := []string{"app", "proxy"}
		c.Local.own.Services = union(c.Local.own.Services, started)
		if got := c.unpublishedAfter(started, published); !slices.Equal(got, strings.Fields(tt.unpublished)) {
			t.Errorf("%s: %v are recorded as unpublished, want %s", tt.name, got, tt.unpublished)
		}
	}
}
