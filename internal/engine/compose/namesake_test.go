package compose

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// TestNamesakeInExternalNetwork runs `up` for a project whose only network is external, while another machine runs a
// project of the same name in that network.
func TestNamesakeInExternalNetwork(t *testing.T) {
	t.Parallel()
	plan := mustPlan(t, "name: panel\nnetworks: {default: {name: proxy_net, external: true}}\nservices: {ui: {networks: {default: {}}}}")
	all := []api.Placement{{Project: "panel", Node: "other", Services: []string{"ui"}, Running: []string{"ui"}, Networks: []string{"proxy-net"}}}
	for _, tt := range []struct {
		name, line    string
		state         api.DockerNetworkState
		hasContainers bool
		joins         bool
		says          string
	}{
		{"set up apart", "up", api.DockerConnected, true, false, "stay apart"},
		{"set up apart, with --join", "up --join", api.DockerConnected, true, true, "ui is on other too"},
		{"new on this machine", "up", api.DockerConnected, false, true, "joins the project panel of other"},
		{"in a managed network", "up", api.DockerManaged, true, true, "joins the project panel of other"},
		{"in a plain network", "up", api.DockerPlain, true, false, "first type `stellar docker connect proxy_net`"},
	} {
		s := newLocalServices(plan, mustLine(t, tt.line), all)
		s.useDocker([]api.DockerNetwork{{Name: "proxy_net", State: tt.state}}, tt.hasContainers)
		d, err := s.decide()
		said := strings.Join(d.notes, "\n")
		if refusal, ok := errors.AsType[*api.Error](err); ok {
			said = refusal.Hint
		}
		if d.change.Joined != tt.joins || !strings.Contains(said, tt.says) {
			t.Errorf("%s: the change is %+v, and the command says %q", tt.name, d.change, said)
		}
	}
	if LocalServicesOf(plan, all).Split() {
		t.Error("`stellar check` takes the two projects for one")
	}
}

// TestStoppedDataIsNotAdopted checks that a dependency does not start empty while another machine has its data in a
// stopped container.
func TestStoppedDataIsNotAdopted(t *testing.T) {
	t.Parallel()
	all := slices.Concat(placement("", "+ app"), placement("other", "+ proxy"))
	all[1].Volumes = []string{"db"}
	wantDecision(t, "as a dependency", newLocalServices(mustPlan(t, blogConfig), mustLine(t, "up app"), all), "app", "stopped container with data on other")
	wantDecision(t, "by name", newLocalServices(mustPlan(t, blogConfig), mustLine(t, "up db"), all), "db", "")
}
