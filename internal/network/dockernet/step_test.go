package dockernet

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// simulate changes the host as dockerd would for a step. serial makes the ID of a new network unique.
func (h *host) simulate(s step, serial int) {
	var c *container
	if s.member != nil {
		c = &h.containers[indexOf(h.containers, s.member.ID)]
	}
	switch s.action {
	case create:
		s.network.ID = fmt.Sprint("id", serial)
		h.networks[s.network.Name] = s.network
	case remove:
		delete(h.networks, s.network.Name)
	case connect:
		c.endpoints[s.network.Name] = endpoint{}
	case disconnect:
		delete(c.endpoints, s.network.Name)
	case stop:
		c.running, c.paused = false, false
	case start:
		c.running, c.healthPending = true, true
		for name := range c.endpoints {
			c.endpoints[name] = endpoint{networkID: h.networks[name].ID}
		}
	case awaitHealth:
		c.healthPending = false
	case pause:
		c.paused = true
	}
}

// transcript runs a conversion, and returns its steps as text. Each element of the rejected list makes the matching
// step fail once. The conversion is read back from JSON before each step, as after a crash.
func transcript(t *testing.T, s *situation, rejected []string) string {
	t.Helper()
	c := s.unfinishedConversion()
	var lines []string
	for len(lines) < 50 {
		saved, err := json.Marshal(c)
		c = new(conversion)
		if errors.Join(err, json.Unmarshal(saved, c)) != nil {
			t.Fatalf("%s: %v", saved, err)
		}
		steps := c.next(s.host)
		if len(steps) == 0 {
			break
		}
		line := strings.NewReplacer(" network shop_front", "", " to shop_front", "").Replace(steps[0].String())
		if steps[0].action == create && !steps[0].network.isPlaceholder() {
			line += " " + steps[0].network.subnet().String()
		}
		if i := slices.Index(rejected, line); i >= 0 {
			rejected, line = slices.Delete(rejected, i, i+1), line+" FAILS"
			c.fail(steps[0], s.host, errors.New("no"))
		} else {
			s.simulate(steps[0], len(lines))
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestSteps(t *testing.T) {
	t.Parallel()
	const managed, original = "create 10.64.0.0/20", "create 172.18.0.0/16"
	const replaced = "remove; " + managed + "; "
	withApp := func(s *situation) {
		s.containers[0].labels = map[string]string{"com.docker.compose.service": "db"}
		s.containers = append(s.containers, container{
			id: "app", name: "app", running: true, endpoints: map[string]endpoint{"shop_front": {networkID: "aaaa"}},
			labels: map[string]string{"com.docker.compose.depends_on": "db:service_healthy:false"},
		})
	}
	bound := func(s *situation) { s.containers[0].networkMode = "aaaa" }
	for _, tt := range []struct {
		name     string
		change   func(*situation)
		rejected []string
		want     string
	}{
		{"a stopped container", func(s *situation) { s.containers[0].running = false }, nil, replaced + "connect db"},
		{"a paused container", func(s *situation) { s.containers[0].paused = true }, nil, "stop db; " + replaced + "connect db; start db; pause db"},
		{"a dependency", withApp, nil, "stop app; stop db; " + replaced + "connect db; connect app; start db; wait for the health check of db; start app"},
		{"a sidecar of a sidecar", func(s *situation) {
			s.containers = append(s.containers,
				container{id: "b", name: "b", running: true, networkMode: "container:a"}, container{id: "a", name: "a", running: true, networkMode: "container:db"})
		}, nil, "stop b; stop a; stop db; " + replaced + "connect db; start db; start a; start b"},
		{"a container that is bound by ID", bound, nil, "create the placeholder for; stop db; " + replaced + "connect db; start db"},
		{"a container that has never started", func(s *situation) {
			s.containers[0].running, s.containers[0].endpoints = false, map[string]endpoint{"aaaa": {}}
		},
			nil, replaced + "connect db; disconnect db from aaaa"},
		{"a rejected placeholder", bound, []string{"create the placeholder for"}, "create the placeholder for FAILS"},
		{"a rejected stop", withApp, []string{"stop db"}, "stop app; stop db FAILS; start app"},
		{"a rejected removal", nil, []string{"remove"}, "stop db; remove FAILS; start db"},
		{"a rejected network", nil, []string{managed}, "stop db; remove; " + managed + " FAILS; " + original + "; connect db; start db"},
		{"a rejected original", nil, []string{managed, original},
			"stop db; remove; " + managed + " FAILS; " + original + " FAILS; create invalid Prefix; connect db; start db"},
		{"a rejected connection", nil, []string{"connect db"}, "stop db; " + replaced + "connect db FAILS; remove; " + original + "; connect db; start db"},
		{"a container that starts nowhere", withApp, []string{"start db", "start db"},
			"stop app; stop db; " + replaced + "connect db; connect app; start db FAILS; remove; " + original + "; start db FAILS; start app"},
	} {
		s := newSituation(t)
		if tt.change != nil {
			tt.change(s)
		}
		if got := transcript(t, s, tt.rejected); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// TestLateContainer checks that a container started during a conversion is stopped like the other containers. If the
// container was started with --rm, the conversion is abandoned instead.
func TestLateContainer(t *testing.T) {
	t.Parallel()
	for autoRemove, want := range map[bool]string{false: "[stop late]", true: "[start db]"} {
		s := newSituation(t)
		c := s.unfinishedConversion()
		s.simulate(c.next(s.host)[0], 0)
		s.containers = append(s.containers, container{id: "late", name: "late", running: true, autoRemove: autoRemove, endpoints: s.containers[0].endpoints})
		if !c.lacksMembers(s.host) {
			t.Fatal("the conversion does not notice the container")
		}
		c.addMembers(s.host)
		if got := fmt.Sprint(c.next(s.host)); got != want || c.lacksMembers(s.host) {
			t.Errorf("with --rm %t: got %s, want %s", autoRemove, got, want)
		}
	}
}

// TestLateNetwork simulates a user who recreates a network by hand while its conversion is interrupted. The conversion
// must continue with the user's network.
func TestLateNetwork(t *testing.T) {
	t.Parallel()
	s := newSituation(t)
	c := s.unfinishedConversion()
	s.simulate(c.next(s.host)[0], 0)
	s.simulate(step{action: create, network: defaultNetwork("shop_front")}, 1)
	c.reviewNewNetworks(s.host)
	if got := fmt.Sprint(c.next(s.host)); got != "[connect db to shop_front]" {
		t.Errorf("the next steps are %s", got)
	}
}

// TestRestrictionByDefault simulates a daemon.json that turns masquerading off in each new network. Stellar would
// masquerade a managed network, so the conversion must remove that network again.
func TestRestrictionByDefault(t *testing.T) {
	t.Parallel()
	s := newSituation(t)
	created := defaultNetwork("shop_front").managedFor(s.stellar)
	created.EnableIPv6 = nil
	c := &conversion{Networks: []*replacement{replace(defaultNetwork("shop_front"), created)}}
	created.Options = merged(created.Options, map[string]string{"com.docker.network.bridge.enable_ip_masquerade": "false"})
	s.containers = nil
	s.simulate(step{action: create, network: created}, 1)
	c.reviewNewNetworks(s.host)
	if steps := c.next(s.host); len(steps) != 1 || steps[0].action != remove || !strings.Contains(c.Networks[0].Failure, "enable_ip_masquerade=false") {
		t.Errorf("the next steps are %s, after the failure %q", steps, c.Networks[0].Failure)
	}
}
