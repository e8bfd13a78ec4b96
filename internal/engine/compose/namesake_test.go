package compose

import (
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
	for line, says := range map[string]string{"up": "stay apart", "up ui": "stay apart", "up --join ui": "ui is on other too"} {
		d, err := newLocalServices(plan, mustLine(t, line), all).decide()
		if said := strings.Join(d.notes, "\n"); err != nil || d.change.Joined != strings.Contains(line, "--join") || !strings.Contains(said, says) {
			t.Errorf("%s: the change is %+v, and the command says %q: %v", line, d.change, said, err)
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
