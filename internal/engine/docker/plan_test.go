package docker

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

func TestParseCommand(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ in, argv, services, switches string }{
		{"up -d --join --no-deps web", "up -d --no-deps web", "web", "detach join no-deps"},
		{"--engine docker --ansi never -fa.yaml -p x up -dt 5 --scale web=2 --new-flag web --engine=docker", "--ansi never -p x --file a.yaml up -dt 5 --scale web=2 --new-flag web", "web", "detach"},
		{"run -TP -e A=--join -p 80:80 job --join --engine x", "run -TP -e A=--join -p 80:80 job --join --engine x", "job", "service-ports"},
		{"logs -f -t web", "logs -f -t web", "web", ""},
		{"--env-file a --env-file=b --dry-run scale web=2 db=1", "--dry-run --env-file a --env-file b scale web=2 db=1", "web db", "dry-run"},
		{"up --detach=false -- web", "up --detach=false -- web", "web", ""},
	} {
		c, err := parseCommand(strings.Fields(tt.in))
		if err != nil {
			t.Fatalf("%s: %v", tt.in, err)
		}
		var on []string
		for _, name := range []string{"detach", "dry-run", "join", "no-deps", "service-ports"} {
			if c.Switch(name) {
				on = append(on, name)
			}
		}
		got := []string{strings.Join(c.Argv()[1:], " "), strings.Join(c.Services(), " "), strings.Join(on, " ")}
		if d := cmp.Diff([]string{tt.argv, tt.services, tt.switches}, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.in, d)
		}
	}
	if _, err := parseCommand([]string{"up", "--engine"}); err == nil {
		t.Error("no error for a flag without its value")
	}
}

const dockerConfig = `name: shop
services:
  app:
    networks: {back: {aliases: [api], ipv4_address: 10.5.0.7}, lan: null, front: {aliases: [www]}}
    dns: [192.0.2.53]
    ports: [{target: 80, published: "80"}]
  web: {networks: {lan: null}, labels: {stellar.io/publish: "8080:80"}}
  vpn: {network_mode: "service:web"}
  alone: {networks: {lan: null}, labels: {stellar.io/network: "false"}}
  plain: {networks: {front: {aliases: [site]}}}
networks:
  back: {name: shop_back, internal: true, ipam: {config: [{subnet: 10.5.0.0/24}]}}
  lan: {name: shop_lan, driver: macvlan, enable_ipv6: true}
  front: {name: shop_front, labels: {team: web}, driver_opts: {com.docker.network.driver.mtu: "1400"}}
`

const dockerOverride = compose.OverrideHeader + `services: {}
networks:
  "front": !override {name: "shop_front", external: true}
`

// TestPlan checks the generated override file. The file must not change addresses, drivers, ports, resolvers or
// network_mode. It must not add labels for any network.
func TestPlan(t *testing.T) {
	t.Parallel()
	project, err := compose.Parse([]byte(dockerConfig))
	if err != nil {
		t.Fatal(err)
	}
	managed := map[string]string{"shop_front": "shop-front"}
	if d := cmp.Diff(dockerOverride, string(override(project, nil, managed, selection{}.lines))); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	plan := newPlan(project, nil)
	need, err := plan.Select(plan.Services(nil, true))
	if err != nil || len(need.Warnings)+len(need.Ports) > 0 || len(need.Networks) != 3 {
		t.Fatalf("the project needs %+v (%v)", need, err)
	}
	if back := need.Networks[0]; !back.Internal || back.Subnet.IsValid() {
		t.Fatalf("the project needs %+v (%v)", need, err)
	}
	obstacles := map[string]string{}
	for _, n := range need.Networks {
		obstacles[n.Key] = specFor(project, n).Obstacle
	}
	if d := cmp.Diff(map[string]string{"back": "the compose file sets its subnet", "front": "", "lan": "it has the driver macvlan"}, obstacles); d != "" {
		t.Errorf("obstacles (-want +got):\n%s", d)
	}
	oneOff := string(override(project, &compose.OneOff{Service: "web"}, managed, selection{}.lines))
	if !strings.Contains(oneOff, `"stellar.io/publish": ""`) || !strings.Contains(oneOff, `"stellar.io/service": "web-run"`) || strings.Contains(oneOff, `"app"`) {
		t.Errorf("for a one-off container of web:\n%s", oneOff)
	}
}

func TestNetworkLabelWithDollarSign(t *testing.T) {
	t.Parallel()
	project := &compose.Project{Networks: map[string]compose.NetworkConfig{"front": {Labels: map[string]string{"price": "5 $$"}}}}
	declared, err := declaration(project, "front")
	if got := specFor(project, compose.Network{Key: "front"}).Labels["price"]; got != "5 $" || !strings.Contains(declared, `"5 $"`) {
		t.Errorf("the label is %q, and the declaration %s (%v)", got, declared, err)
	}
}

func TestExposure(t *testing.T) {
	t.Parallel()
	project, err := parseProject([]byte(`name: shop
networks: {proxy: {name: proxy_net, external: true}, default: {name: shop_default}}
services:
  web: {networks: {proxy: null, default: null}}
  side: {network_mode: "service:web", container_name: torrents}
  labelled: {networks: {default: null}, labels: {stellar.io/network: proxy-net}}
  declining: {networks: {proxy: null}, labels: {stellar.io/network: "off"}}
  db: {networks: {default: null}}
  elsewhere: {networks: {proxy: null}}
`))
	if err != nil {
		t.Fatal(err)
	}
	existing := []api.Network{{Name: "proxy-net", Discovery: true}, {Name: "shop-default"}}
	got := newPlan(project, nil).Exposure([]string{"web", "side", "labelled", "declining", "db"}, map[string]int{"web": 2}, existing)
	if diff := cmp.Diff(engine.Exposure{"proxy-net": {"shop-web-1", "shop-web-2", "torrents", "shop-labelled-1"}}, got); diff != "" {
		t.Error(diff)
	}
}
