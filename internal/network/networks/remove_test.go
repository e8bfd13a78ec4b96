package networks

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestRemoveOfConnectedNetworkSuggestsDisconnect checks that the hint names Docker's network while it is connected, and
// advises deleting containers only afterwards.
func TestRemoveOfConnectedNetworkSuggestsDisconnect(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "web"})
	b.serverHasShop(ipam.Placement{Services: "db"})
	b.serverRuns("shop-default", "shop-db-1", "db", ipam.LeaseNames{Project: "shop"})
	_, err := b.connect(t.Context(), "shop_default --join")
	b.must(err)
	wantHint := func(want string) {
		t.Helper()
		// The agent gives up on a slow dockerd, so a stalled machine needs another attempt.
		wait.Until(t, "the hint has "+want, func() error {
			err := b.backend.RemoveNetwork(t.Context(), "shop-default", false)
			refusal, ok := errors.AsType[*api.Error](err)
			if !ok || refusal.Code != api.CodeConflict {
				t.Fatalf("got %v, want a conflict", err)
			}
			if !strings.Contains(refusal.Hint, want) {
				return fmt.Errorf("the hint is %q", refusal.Hint)
			}
			return nil
		})
	}
	wantHint("`stellar docker disconnect shop_default`")

	_, err = b.backend.DisconnectDocker(t.Context(), api.DockerDisconnection{Networks: []api.DockerNetworkSpec{{Name: "shop_default", Network: "shop-default"}}})
	b.must(err)
	wantHint("delete the containers")
}
