package inventory

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestFixOfStrayCopy(t *testing.T) {
	t.Parallel()
	const finish = "on node server, in the project's folder, after you have stopped the container and copied its volumes from home: stellar compose up -d search; " +
		"then on node home, in the project's folder: stellar compose down search;"
	const remove = "on node server, in the project's folder, remove the copy: stellar compose down search"
	placements := []api.Placement{
		{Project: "diary", Node: "home", Recorded: true, Joined: true, Services: []string{"search"}},
		{Project: "diary", Node: "server", Recorded: true, Joined: true, Services: []string{"app"}},
	}
	stray := api.ServiceInstance{Project: "diary", Service: "search", Node: "server", State: api.ServiceRunning, Copy: api.CopyStray}
	for atHome, want := range map[api.ServiceState]string{
		api.ServiceAbsent: finish, api.ServiceRunning: remove, api.ServiceStopped: remove, api.ServiceUnknown: remove,
	} {
		original := api.ServiceInstance{Project: "diary", Service: "search", Node: "home", State: atHome}
		if got := problemOf(stray, []api.ServiceInstance{original, stray}, placements); !strings.HasPrefix(got.Mend, want) {
			t.Errorf("%s at home: the fix is %q", atHome, got.Mend)
		}
	}
}
