package docker

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// TestSettingsOfAnotherProject checks which networks of a project depend on a variable of another project's container.
// That container shares only the network proxy with the project.
func TestSettingsOfAnotherProject(t *testing.T) {
	t.Parallel()
	own := converted
	own.Restarts = []api.DockerContainer{{Name: "shop-web-1", Project: "shop"}}
	proxy := api.DockerNetworkOutcome{
		Name: "proxy", FormerSubnet: netip.MustParsePrefix("172.19.0.0/16"),
		OldRange: netip.MustParsePrefix("172.19.0.0/16"), NewRange: converted.NewRange,
		Restarts: []api.DockerContainer{{Name: "shop-web-1", Project: "shop"}, {Name: "wiki-web-1", Project: "wiki"}},
	}
	stakesWith := func(variable string) stakes {
		wiki := container{Name: "/wiki-web-1"}
		wiki.Config.Env = []string{variable}
		return stakes{project: &compose.Project{Name: "shop"}, settings: settingsOfContainer(wiki)}
	}

	trusting := stakesWith("TRUSTED_PROXIES=172.16.0.0/12")
	if reason := trusting.reasonNotToConvert(own); reason != "" {
		t.Errorf("the container is not in %s, but prevents its conversion: %s", own.Name, reason)
	}
	if warnings, _ := oldAddressWarnings(trusting.settings, []api.DockerNetworkOutcome{own, created}); len(warnings) > 0 {
		t.Errorf("got warnings of networks that the container is not in: %q", warnings)
	}
	warnings, affected := remoteClientWarnings(trusting.settings, []api.DockerNetworkOutcome{own, proxy})
	if _, hasProxy := affected[proxy.Name]; !hasProxy || len(affected) != 1 {
		t.Errorf("want a warning of the network proxy alone, got %q", warnings)
	}

	// A network's gateway is an address of the host, which the containers of all networks reach.
	usingGateway := stakesWith("DATABASE=172.18.0.1:5432")
	if reason := usingGateway.reasonNotToConvert(own); !strings.Contains(reason, "the variable DATABASE of the container wiki-web-1") {
		t.Errorf("the container uses the gateway of %s, but the reason not to convert is %q", own.Name, reason)
	}
}
