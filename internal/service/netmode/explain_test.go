package netmode

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/external"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	view := View{
		DockerNetworks: []api.DockerNetworkName{{Node: "home", Network: "proxy", Name: "proxy_net"}, {Node: "server", Network: "far", Name: "far"}},
		External:       []api.ExternalService{{Node: "home", Name: "plex", Target: api.ExternalHost}, {Node: "server", Name: "home-assistant", Target: api.ExternalHost}},
	}
	byName := map[string]Container{}
	for _, c := range []Container{
		{Name: "ha-1", Service: "Home_Assistant", NetworkMode: "host"},
		{Name: "addon", NetworkMode: "container:ha-1"},
		{Name: "media-plex-1", Service: "plex", NetworkMode: "host"},
		{Name: "pihole", NetworkMode: "host"},
		{Name: "wiki-1", Service: "wiki", NetworkMode: "bridge"},
		{Name: "notes", NetworkMode: "bridge"},
		{Name: "offline", NetworkMode: "none"},
		{Name: "vpn-1", Service: "vpn", PlainNetworks: []string{"media_default"}},
		{Name: "torrent", NetworkMode: "container:vpn-1"},
		{Name: "orphan", NetworkMode: "container:gone", Detached: true},
		{Name: "cycle", NetworkMode: "container:cycle"},
	} {
		c.Node, c.Namespace, c.Container, c.Running = "home", "moby", "id-"+c.Name, true
		view.Containers, byName[c.Name] = append(view.Containers, c), c
	}
	for _, tt := range []struct{ container, network, port, fix string }{
		{"ha-1", "", "8123", "on node home: `stellar service add home-assistant host --network default --port 8123`"},
		{"ha-1", "proxy", "", "--network proxy --port PORTS`"},
		{"addon", "proxy", "5353/udp", "`stellar service add addon host --network proxy --port 5353/udp`"},
		{"media-plex-1", "", "32400", "its external service, plex"},
		{"pihole", "proxy", "53/udp", "create the container pihole again with --network proxy_net in place of --network host"},
		{"wiki-1", "proxy", "", "remove the key network_mode from the service wiki, and add the external network proxy_net"},
		{"wiki-1", "far", "", "in the project's folder: stellar compose up -d wiki"},
		{"notes", "proxy", "", "docker network connect proxy_net notes; an update of the container undoes that, so also add --network proxy_net"},
		{"notes", "", "", "docker network connect NETWORK notes"},
		{"offline", "proxy", "", "in place of --network none"},
		{"torrent", "", "", "on node home: `stellar docker connect media_default`"},
		{"torrent", "proxy", "", "to the networks of the service vpn; then on node home, in the project's folder: docker compose up -d\n"},
		{"orphan", "", "", "create orphan again"},
		{"cycle", "", "", "on node home"},
	} {
		ports, _ := external.ParsePorts(strings.Fields(tt.port)) // The list is empty without a port.
		got := view.Explain(byName[tt.container], Need{Network: tt.network, Ports: ports})
		if !strings.Contains(hint.Checked(got.Fix)+"\n", tt.fix) {
			t.Errorf("%s in network %q: got %+v, want the fix %q", tt.container, tt.network, got, tt.fix)
		}
	}
}
