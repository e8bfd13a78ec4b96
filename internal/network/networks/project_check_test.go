package networks

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// TestCheckProjects checks that CheckProjects changes nothing, and returns the same error as the calls of UpProject.
func TestCheckProjects(t *testing.T) {
	t.Parallel()
	spec := func(project string, join bool, n api.ProjectNetwork) api.ProjectSpec {
		return api.ProjectSpec{Name: project, Join: join, Networks: []api.ProjectNetwork{n}}
	}
	shared, back := api.ProjectNetwork{Name: "shop-default"}, api.ProjectNetwork{Name: "shop-back"}
	taken := api.ProjectNetwork{Name: "wiki-default", Subnet: netip.MustParsePrefix("172.16.0.0/24")}
	for name, tt := range map[string]struct {
		specs []api.ProjectSpec
		want  error
	}{
		"new project":               {specs: []api.ProjectSpec{spec("wiki", false, api.ProjectNetwork{Name: "wiki-default"})}},
		"with --join":               {specs: []api.ProjectSpec{spec("shop", true, shared)}},
		"joined by an earlier spec": {specs: []api.ProjectSpec{spec("shop", true, shared), spec("shop", false, back)}},
		"without --join":            {[]api.ProjectSpec{spec("shop", false, shared)}, ipam.ErrProjectElsewhere},
		"another project's network": {[]api.ProjectSpec{spec("wiki", false, shared)}, ipam.ErrNetworkExists},
		"internal only here":        {[]api.ProjectSpec{spec("shop", true, api.ProjectNetwork{Name: shared.Name, Internal: true})}, ipam.ErrNetworkInUse},
		"subnet in use":             {[]api.ProjectSpec{spec("wiki", false, taken)}, ipam.ErrPrefixInUse},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newConnectBed(t)
			b.serverHasShop(ipam.Placement{Services: "db"})
			before := b.manager.latest().Index
			predicted := b.backend.CheckProjects(t.Context(), tt.specs)
			if !errors.Is(predicted, tt.want) || b.manager.latest().Index != before {
				t.Errorf("the check returns %v, want %v and no change", predicted, tt.want)
			}
			var err error
			for _, s := range tt.specs {
				if _, err = b.backend.UpProject(t.Context(), s); err != nil {
					break
				}
			}
			if fmt.Sprint(err) != fmt.Sprint(predicted) {
				t.Errorf("the check returns %v, and UpProject %v", predicted, err)
			}
		})
	}
}

// TestConnectDryRunPredictsClusterRefusal matters because `docker connect` asks its question after the dry run.
func TestConnectDryRunPredictsClusterRefusal(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "app"})
	b.onServer(ipam.RaiseGeneration{Generation: 2})
	for _, line := range []string{"shop_default --dry-run", "shop_default"} {
		if _, err := b.connect(t.Context(), line); !errors.Is(err, ipam.ErrReclaiming) {
			t.Errorf("connect %s: %v, want %v", line, err, ipam.ErrReclaiming)
		}
	}
}
