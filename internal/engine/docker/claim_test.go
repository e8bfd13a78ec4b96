package docker

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
	"stellar.io/stellar/api/client"
)

// racedAgent is a fake agent in whose cluster another machine claims the service db as soon as this machine has.
type racedAgent struct {
	joiningAgent
	last atomic.Pointer[api.PlacementChange]
}

func (a *racedAgent) Placements(context.Context) ([]api.Placement, error) {
	rival := api.Placement{Project: "shop", Node: "cloud", Up: true, Recorded: true, Joined: true, Services: []string{"web"}}
	claim := a.last.Load()
	if claim == nil {
		return []api.Placement{rival}, nil
	}
	rival.Services = []string{"db", "web"}
	return []api.Placement{{Project: "shop", Node: "home", Local: true, Up: true, Recorded: true, Services: claim.Add}, rival}, nil
}

func (a *racedAgent) ChangePlacement(_ context.Context, change api.PlacementChange) error {
	a.last.Store(&change)
	return nil
}

// TestLoserOfRaceWithdrawsClaim runs `up --join app` while another machine claims app's dependency.
func TestLoserOfRaceWithdrawsClaim(t *testing.T) {
	c, _ := joinCase{args: "up --join app", lacksContainer: true, service: "depends_on: {db: {required: true}}"}.prepare(t)
	agent := &racedAgent{joiningAgent: joiningAgent{Backend: apitest.New(nil), changes: make(chan string, 8)}}
	cl, err := client.New(serveShop(t, agent, agent.Backend))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	services, err := c.selectServices(t.Context(), cl)
	if err != nil || !slices.Contains(services, "db") {
		t.Fatalf("the command selects %v, %v; want db too", services, err)
	}

	err = c.prepare(t.Context(), cl, services)
	if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "another command has just assigned the service db to cloud") {
		t.Fatalf("got %v, want a conflict about db", err)
	}
	if last := agent.last.Load(); !last.Replace || len(last.Add) > 0 {
		t.Errorf("the last change is %+v, want one that restores the empty record", last)
	}
}
