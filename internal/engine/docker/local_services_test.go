package docker

import (
	"io"
	"testing"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// TestServicesFailWithDocker checks that Services returns an error when `docker ps` fails. An empty result would make
// `stellar compose up` forget services that still have containers on this machine.
func TestServicesFailWithDocker(t *testing.T) {
	t.Parallel()
	c, err := NewCompose(&engine.Env{Stderr: io.Discard}, "false", []string{"ps"})
	if err != nil {
		t.Fatal(err)
	}
	c.plan = newPlan(&compose.Project{Name: "shop"}, nil)
	if err := c.locate(t.Context(), nil, false, nil); err != nil {
		t.Fatal(err)
	}
	if services, err := c.cluster.Services(t.Context()); err == nil {
		t.Errorf("got the services %v and no error", services)
	}
}
