package docker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/engine/compose"
)

// releasingAgent is a fake agent whose machine runs the service db of the split project shop.
type releasingAgent struct {
	*apitest.Backend
	blocked string // why the release of a Docker network is blocked
	err     error  // why the release fails
}

func (releasingAgent) Placements(context.Context) ([]api.Placement, error) {
	return splitShop(), nil
}

func (releasingAgent) ChangePlacement(context.Context, api.PlacementChange) error { return nil }

func (a releasingAgent) ConvertDocker(context.Context, api.DockerConversion, func(api.DockerProgress)) (api.DockerConversionResult, error) {
	outcome := api.DockerNetworkOutcome{Name: "shop_default", Managed: a.blocked != "", Blocked: a.blocked}
	return api.DockerConversionResult{Networks: []api.DockerNetworkOutcome{outcome}}, a.err
}

// serve runs the agent until the test ends, and returns the agent's address.
func (a releasingAgent) serve(t *testing.T) string {
	t.Helper()
	a.Backend = apitest.New(nil)
	return serveShop(t, a, a.Backend)
}

// serveShop creates the project shop in the agent's state, and then acts like releasingAgent.serve.
func serveShop(t *testing.T, a server.Backend, state *apitest.Backend) string {
	t.Helper()
	_, initErr := state.InitCluster(t.Context(), api.ClusterSpec{})
	_, upErr := state.UpProject(t.Context(), api.ProjectSpec{Name: "shop", Networks: []api.ProjectNetwork{{Name: "shop-default"}}})
	path := filepath.Join(t.TempDir(), "sock")
	l, err := server.Listen(path, "")
	if err := errors.Join(initErr, upErr, err); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- server.New(a, nil).Run(t.Context(), l) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return "unix://" + path
}

// downDB runs `down db` in a project whose saved override disables the service web. It returns the override afterwards.
func downDB(t *testing.T, agentAddress string) (override, warnings string, err error) {
	t.Helper()
	const project = "{name: shop, services: {db: {networks: {default: {}}}, web: {networks: {default: {}}}}, networks: {default: {name: shop_default}}}"
	const saved = compose.OverrideHeader + "services: {web: {profiles: [elsewhere-web]}}\nnetworks: {default: {name: shop_default, external: true}}\n"
	c, stderr := inShop(t, project, saved, "down", "db")
	c.env.Connect = func(context.Context) (*client.Client, error) { return client.New(agentAddress) }
	err = c.down(t.Context())
	text, readErr := os.ReadFile("compose.override.yaml")
	if readErr != nil {
		t.Fatal(readErr)
	}
	return string(text), stderr.String(), err
}

// TestDownUpdatesOverride checks the override after each outcome of a network's release. The override must never keep
// the network external, because the agent later removes the network by itself.
func TestDownUpdatesOverride(t *testing.T) {
	for name, agent := range map[string]releasingAgent{
		"released": {},
		"blocked":  {blocked: "the container guest uses it"},
		"failed":   {err: errors.New("dockerd does not answer")},
	} {
		t.Run(name, func(t *testing.T) {
			override, warnings, err := downDB(t, agent.serve(t))
			if (err != nil) != (agent.err != nil) || !strings.Contains(warnings, agent.blocked) {
				t.Errorf("error %v, warnings %q", err, warnings)
			}
			disablesBoth := strings.Contains(override, "elsewhere-db") && strings.Contains(override, "elsewhere-web")
			if !disablesBoth || strings.Contains(override, "external") {
				t.Errorf("want both services disabled and no external network, got:\n%s", override)
			}
		})
	}
}

// TestDownWithoutAgent covers a project that this machine has not yet recorded as split.
func TestDownWithoutAgent(t *testing.T) {
	override, _, err := downDB(t, "unix://"+filepath.Join(t.TempDir(), "absent"))
	if err != nil || !strings.Contains(override, "elsewhere-web") {
		t.Errorf("error %v; want web to stay disabled, got:\n%s", err, override)
	}
}
