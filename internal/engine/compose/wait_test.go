package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/progress"
	"stellar.io/stellar/internal/engine"
)

const chainConfig = `name: blog
services:
  app: {depends_on: {job: {condition: %s, required: %t}}}
  job: {depends_on: {db: {condition: service_healthy, required: true}}}
  db: {}
`

// awaitReports waits for dependencies on a fake remote machine, and returns the printed messages.
//
// `reports` holds that machine's answers, separated by spaces. The last answer repeats. For example, the answer
// "created,running/starting" means:
//   - The service "job" is in the state "created".
//   - The service "db" is in the state "running", with the health "starting". This part is optional.
func awaitReports(t *testing.T, s *LocalServices, reports string) (said string, err error) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		line := progress.New(&out)
		say := func(format string, args ...any) { line.Println(fmt.Sprintf(format, args...)) }
		words := strings.Fields(reports)
		list := func(context.Context) (instances []api.ServiceInstance, _ error) {
			for i, text := range strings.Split(words[0], ",") {
				state, health, _ := strings.Cut(text, "/")
				instances = append(instances, api.ServiceInstance{Service: []string{"job", "db"}[i], Node: "other", State: api.ServiceState(state), Health: api.ServiceHealth(health)})
			}
			words = words[min(1, len(words)-1):]
			return instances, nil
		}
		startFirst := func(services []string) error { say("first %v", services); return nil }
		err = newWaiter(&engine.Env{Say: say, Warn: say, Progress: line}, s, startFirst, list).await(t.Context(), s.Here())
		said = out.String()
	})
	return fmt.Sprint(said, err), err
}

func TestAwaitDependencies(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		condition, reports, says, flags, here string
		optional, fails                       bool
	}{
		{condition: Completed, reports: "absent created running completed", says: "job on other has not completed yet"},
		{condition: Completed, reports: "running unknown crashed", says: "has exited", fails: true},
		{condition: Completed, reports: "crashed", optional: true, says: "optional dependency"},
		{condition: Completed, reports: "running", flags: "--wait-timeout=5", fails: true},
		{condition: Completed, reports: "restarting running restarting", fails: true},
		{condition: Completed, reports: "created", says: "has not started", fails: true},
		{condition: Completed, reports: strings.Repeat("created,running/starting ", 200) + "completed", says: "db on other is not healthy yet"},
		{condition: Completed, reports: "absent,crashed", says: "db on other has exited", fails: true},
		{condition: Completed, reports: "absent", says: "without waiting"},
		{condition: Completed, reports: "unknown", says: "unknown state"},
		{condition: Healthy, reports: "stopped running/starting running/healthy", says: "not healthy yet"},
		{condition: Healthy, reports: "running/unhealthy", fails: true},
		{condition: Healthy, reports: "running", says: "health is unknown"},
		{condition: Healthy, reports: "running/unhealthy running/unhealthy running/healthy", here: "+ app db", says: "first [db]"},
		{condition: Started, reports: "running/unhealthy"},
		{condition: Started, reports: "stopped", says: "without waiting"},
		{condition: Started, reports: "crashed", fails: true},
	} {
		s := mustLocalServices(t, fmt.Sprintf(chainConfig, tt.condition, !tt.optional), "up "+tt.flags, cmp.Or(tt.here, "+ app"), "db job")
		if said, err := awaitReports(t, s, tt.reports); errors.Is(err, ErrDependency) != tt.fails || !strings.Contains(said, tt.says) {
			t.Errorf("%+v: %s", tt, said)
		}
	}
}

func TestDependencyAcrossProfilesIsRequired(t *testing.T) {
	t.Parallel()
	if said, err := awaitReports(t, mustLocalServices(t, profilesConfig, "up", "+ app", "db job", "db", "job"), "crashed"); !errors.Is(err, ErrDependency) {
		t.Error(said)
	}
}
