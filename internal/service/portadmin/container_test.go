package portadmin

import (
	"slices"
	"testing"

	"stellar.io/stellar/internal/directory"
)

// An annotation names a service as the label does, but is not among the container's labels.
func TestHostOfAnnotatedService(t *testing.T) {
	t.Parallel()
	h := hostOf(directory.Container{Name: "web-1", ServiceLabel: "web"})
	if !h.ServiceByLabel || !slices.Equal(h.Services, []string{"web"}) {
		t.Errorf("got %+v, want the labelled service web", h)
	}
}
