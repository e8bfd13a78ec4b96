package compose

import (
	"slices"
	"strings"
	"testing"
)

const scheduledConfig = `name: blog
services:
  app: {volumes: [{type: volume, source: uploads}]}
  cache: {}
  db: {volumes: [{type: volume, source: data}]}
  debug: {profiles: [debug]}
jobs:
  backup: {volumes: [{type: volume, source: data, read_only: true}], depends_on: {app: {}}, triggers: {schedule: [{cron: "0 3 * * *"}]}}
  warm: {depends_on: {cache: {}, debug: {}}, triggers: {schedule: [{cron: "0 4 * * *"}]}}
  ping: {triggers: {schedule: [{cron: "0 5 * * *"}]}}
  chosen: {profiles: [cron], depends_on: {db: {}}, triggers: {schedule: [{cron: "0 6 * * *"}]}}
  migrate: {depends_on: {db: {}}, triggers: {manual: true}}
`

// TestScheduledJobs checks that a job without a profile is scheduled on at most one machine.
func TestScheduledJobs(t *testing.T) {
	t.Parallel()
	plan := mustPlan(t, scheduledConfig)
	for _, tt := range []struct{ here, there, scheduled, says string }{
		{here: "+ db", there: "+ app cache", scheduled: "backup chosen", says: "warm, because it must run on the machine of the service cache, which is on other"},
		{here: "+ app cache", there: "+ db", scheduled: "chosen ping warm", says: "backup, because it must run on the machine of the service db"},
		{here: "+ db cache", there: "+ app cache", scheduled: "backup chosen", says: "cache, which is both here and on other; give the job a profile"},
		{here: "+ db", there: "+ app", scheduled: "backup chosen", says: "cache, which has not been started on any machine"},
	} {
		s := newLocalServices(plan, mustLine(t, "up"), append(placement("", tt.here), placement("other", tt.there)...))
		var d decision
		s.explainSchedules(&d)
		if got := strings.Join(s.Scheduled(), " "); got != tt.scheduled || !strings.Contains(strings.Join(d.notes, "\n"), tt.says) {
			t.Errorf("%+v: schedules %q and says %q", tt, got, d.notes)
		}
	}
	alone := newLocalServices(plan, mustLine(t, "up cache"), nil)
	if got := alone.Unscheduled(); len(got) > 0 {
		t.Errorf("a single machine does not schedule %v", got)
	}
}

func TestRunOfJobRecordsOnlyItsDependencies(t *testing.T) {
	t.Parallel()
	for there, want := range map[string][]string{"+ db": nil, "+ cache": {"db"}} {
		s := newLocalServices(mustPlan(t, scheduledConfig), mustLine(t, "run migrate"), append(placement("", "+ app"), placement("other", there)...))
		d, err := s.decide()
		if err != nil || !slices.Equal(d.change.Add, want) || !slices.Equal(d.services, append(want, "migrate")) {
			t.Errorf("with %s elsewhere: starts %v and records %v, error %v", there, d.services, d.change.Add, err)
		}
		if waits := s.remoteDependencies(d.services); (len(waits) == 1) != (want == nil) {
			t.Errorf("with %s elsewhere: waits for %v", there, waits)
		}
	}
}

func TestServiceThatBecameJobIsForgotten(t *testing.T) {
	t.Parallel()
	s := newLocalServices(mustPlan(t, scheduledConfig), mustLine(t, "up"), append(placement("", "+ db migrate"), placement("other", "+ app")...))
	s.wholeKnown = true
	d, err := s.decide()
	if err != nil || !slices.Equal(d.services, []string{"db"}) || !slices.Equal(s.deleted(), []string{"migrate"}) {
		t.Errorf("starts %v and forgets %v, error %v", d.services, s.deleted(), err)
	}
}
