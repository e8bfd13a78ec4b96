package compose

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
)

const blogConfig = `name: blog
networks: {default: {name: blog_default}}
services:
  proxy: {networks: {default: {}}, depends_on: {app: {required: true}}}
  app: {networks: {default: {}}, depends_on: {db: {required: true}}}
  db: {networks: {default: {}}, volumes: [{type: volume, source: data}]}
`

// TestDecide checks which services a command starts. Each case lists the services of this machine (`here`) and of
// another machine (`there`). For the syntax of the lists, see placement().
func TestDecide(t *testing.T) {
	t.Parallel()
	plan := mustPlan(t, blogConfig)
	for _, tt := range []struct{ here, there, line, starts, says string }{
		{line: "up", starts: "app db proxy"},
		{here: "db", line: "up", starts: "app db proxy"},
		{line: "up app", starts: "app db"},
		{there: "app db", line: "up --join proxy", starts: "proxy", says: "app, db on other"},
		{there: "db", line: "up --join proxy", starts: "app proxy"},
		{there: "db", line: "up --join", starts: "app proxy", says: "db stays on other"},
		{there: "app", line: "up --join", starts: "app db proxy"},
		{there: "?", line: "up --join", starts: "app proxy", says: "Not started here: db"},
		{there: "+ app db", line: "up", says: "has services on other"},
		{here: "+ proxy", there: "app db", line: "up", starts: "proxy"},
		{here: "+ proxy", there: "app db", line: "up --join", starts: "proxy"},
		{here: "app db", there: "+ proxy", line: "up", starts: "app db"},
		{here: "+ proxy", there: "db", line: "up", starts: "proxy", says: "No machine has app"},
		{here: "+ app -db", there: "db proxy", line: "up app", starts: "app"},
		{here: "+ app -db", there: "proxy", line: "up app", starts: "app", says: "No machine has db"},
		{here: "+ proxy", there: "?", line: "up proxy", starts: "proxy", says: "Not started here: app"},
		{here: "+ proxy", there: "app db", line: "up db", starts: "db", says: "type there: stellar compose down db"},
	} {
		line := mustLine(t, tt.line)
		d, err := newLocalServices(plan, line, append(placement("", tt.here), placement("other", tt.there)...)).decide()
		if said := fmt.Sprint(d.notes, d.warnings, err); strings.Join(d.services, " ") != tt.starts || !strings.Contains(said, tt.says) {
			t.Errorf("%+v: starts %v and says %s", tt, d.services, said)
		}
	}
}

// placement builds the record of a node's services from a space-separated list of service names. An empty node name
// means this machine. The list may also contain these special words:
//   - "+" means that the project is, or was, on other machines too.
//   - "-db" means that `down db` removed the service db.
//   - "?" means that the node's services are unknown.
func placement(node, list string) []api.Placement {
	p := api.Placement{Project: "blog", Node: node, Local: node == "", Up: true, Recorded: list != "?"}
	for word := range strings.FieldsSeq(list) {
		if removed, ok := strings.CutPrefix(word, "-"); ok {
			p.Removed = append(p.Removed, removed)
		} else if word == "+" {
			p.Joined = true
		} else if word != "?" {
			p.Services = append(p.Services, word)
		}
	}
	if list == "" {
		return nil
	}
	return []api.Placement{p}
}

// mustPlan builds a Plan from config, which is output of `compose config`. It omits the services listed in `disabled`.
func mustPlan(t *testing.T, config string, disabled ...string) *Plan {
	t.Helper()
	project, err := Parse([]byte(config))
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(project.Services, func(name string, _ ServiceConfig) bool { return slices.Contains(disabled, name) })
	return NewPlan(project, nil, nil, func(s *Service) { s.Join(func(*Network, ServiceNetwork) {}) })
}

func mustLine(t *testing.T, text string) *Line {
	t.Helper()
	line, err := ParseLine(strings.Fields(text), func(string, bool) string { return "join" })
	if err != nil {
		t.Fatal(err)
	}
	return line
}

// mustLocalServices builds a LocalServices for two machines, with all profiles loaded. `here` lists the local services, and `there`
// lists the remote services. For the syntax of the lists, see placement().
func mustLocalServices(t *testing.T, config, line, here, there string, disabled ...string) *LocalServices {
	t.Helper()
	s := newLocalServices(mustPlan(t, config, disabled...), mustLine(t, line), append(placement("", here), placement("other", there)...))
	s.whole, s.wholeKnown = mustPlan(t, config), true
	return s
}

func wantDecision(t *testing.T, name string, s *LocalServices, starts, says string) {
	t.Helper()
	d, err := s.decide()
	if said := fmt.Sprint(d.notes, d.warnings, err); strings.Join(d.services, " ") != starts || !strings.Contains(said, says) {
		t.Errorf("%s: starts %v and says %s, want %q and %q", name, d.services, said, starts, says)
	}
}

func TestStoppedNamesakeIsUnrelated(t *testing.T) {
	t.Parallel()
	plan, line := mustPlan(t, blogConfig), mustLine(t, "up")
	all := slices.Concat(placement("", "app db proxy"), placement("other", "+ app"))
	all[0].Up = false
	wantDecision(t, "on the namesake's machine", newLocalServices(plan, line, all), "", "has services on other")

	all = slices.Concat(placement("third", "app db proxy"), placement("", "+ proxy"), placement("other", "+ db"))
	all[0].Up = false
	wantDecision(t, "in the split project", newLocalServices(plan, line, all), "proxy", "No machine has app")
}

// TestRenamedService checks the decisions after the service pg was renamed to db in the compose file.
func TestRenamedService(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, line, here, there, leftovers, starts, says, storage string }{
		{name: "elsewhere", line: "up", here: "+ app", there: "pg", starts: "app", says: "pg, whose data is on other", storage: "pg"},
		{name: "as a dependency", line: "up app", here: "+ app", there: "pg", starts: "app", storage: "pg"},
		{name: "named", line: "up db", here: "+ app", there: "pg", starts: "db", says: "keeps its data on other", storage: "db"},
		{name: "updated there", line: "up", here: "+ app", there: "db pg", starts: "app", storage: "db"},
		{name: "here", line: "up", here: "+ pg", there: "app", starts: "db", storage: "db"},
		{name: "beside the old container", line: "up", here: "+ pg", there: "app", leftovers: "pg", says: "--remove-orphans", storage: "pg"},
	} {
		s := mustLocalServices(t, blogConfig, tt.line, tt.here, tt.there)
		s.own.Source, s.leftovers = &api.ProjectSource{Storage: map[string]string{"data": "pg"}}, strings.Fields(tt.leftovers)
		wantDecision(t, tt.name, s, tt.starts, tt.says)
		s.own.Services = union(s.own.Services, strings.Fields(tt.starts))
		if got := s.storage()["data"]; got != tt.storage {
			t.Errorf("%s: the volume is recorded for %q, want %q", tt.name, got, tt.storage)
		}
	}
}

const profilesConfig = `name: blog
services:
  app: {profiles: [server], depends_on: {job: {condition: service_completed_successfully}}}
  web: {profiles: [server]}
  job: {profiles: [home]}
  db: {profiles: [home], volumes: [{type: volume, source: data}]}
`

func TestDecideByProfiles(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, line, here, there, disabled, starts, says string }{
		{name: "join", line: "up --join", there: "db job", disabled: "db job", starts: "app web"},
		{name: "new service", line: "up", here: "+ app", there: "db job", disabled: "db job", starts: "app web"},
		{name: "replica", line: "up", here: "+ app", there: "db web", disabled: "db job", starts: "app web", says: "web is on other too"},
		{name: "taken off", line: "up", here: "+ app -web", there: "db job", disabled: "db job", starts: "app"},
		{name: "no .env", line: "up", here: "+ app", there: "db job", disabled: "app web db job", says: "none of this machine's services"},
		{name: "join without .env", line: "up --join", there: "db job", disabled: "app web db job", says: "select no service"},
		{name: "join with a copied .env", line: "up --join", there: "db job", disabled: "app web", says: "keeps its data on other"},
		{name: "the server's .env at home", line: "up", here: "+ db job", there: "app web", disabled: "db job", says: "none of this machine's services"},
		{name: "wrong .env, unknown peer", line: "up", here: "+ app", there: "?", disabled: "app web", says: "none of this machine's services"},
		{name: "all profiles", line: "up", here: "+ app", there: "db job", starts: "app"},
	} {
		wantDecision(t, tt.name, mustLocalServices(t, profilesConfig, tt.line, tt.here, tt.there, strings.Fields(tt.disabled)...), tt.starts, tt.says)
	}
}

func TestJoinDoesNotInheritLeftoverDatabase(t *testing.T) {
	t.Parallel()
	c := &Cluster{Plan: mustPlan(t, blogConfig), Line: mustLine(t, "up --join proxy")}
	c.Services = func(context.Context) ([]string, error) { return []string{"app", "db", "proxy"}, nil }
	if err := c.Locate(t.Context(), placement("other", "db"), false); err != nil {
		t.Fatal(err)
	}
	if d, err := c.Local.decide(); err != nil || !slices.Equal(union(d.change.Add), []string{"app", "proxy"}) {
		t.Errorf("the join records %v: %v", d.change.Add, err)
	}
}

func TestJobWithLostExitCodeIsUncertain(t *testing.T) {
	t.Parallel()
	job := api.ServiceInstance{State: api.ServiceStopped, Reason: "its exit code is not known"}
	if a := assessInstance(job, Completed); a.outcome != uncertain {
		t.Errorf("got %+v", a)
	}
}

func TestMountedFileIsData(t *testing.T) {
	t.Parallel()
	const config = "name: blog\nservices: {proxy: {}, app: {volumes: [{type: bind, source: local_services.go}]}}"
	wantDecision(t, "a second copy", mustLocalServices(t, config, "up app", "+ proxy", "app"), "app", "app keeps its data on other")
}

func TestRunningNamesakeProvidesNoDependency(t *testing.T) {
	t.Parallel()
	all := slices.Concat(placement("third", "db"), placement("", "+ app"), placement("other", "+ proxy"))
	all[0].Up, all[0].Running, all[0].Networks = false, []string{"db"}, []string{"unrelated"}
	for _, line := range []string{"up app", "up --join app"} {
		wantDecision(t, line, newLocalServices(mustPlan(t, blogConfig), mustLine(t, line), all), "app db", "")
	}
}

// TestHintsOfRefusedJoin follows the hints of a first `up --join` that was refused.
func TestHintsOfRefusedJoin(t *testing.T) {
	t.Parallel()
	const config = "name: blog\nnetworks: {a: {}}\nservices: {app: {profiles: [server], depends_on: {db: {}}}, db: {profiles: [home], networks: {a: {}}, volumes: [{type: volume}]}}"
	sidecar := mustLocalServices(t, config, "up --join app", "", "+ db")
	sidecar.plan.services["app"].Owner = "db"
	for starts, s := range map[string]*LocalServices{"db": mustLocalServices(t, config, "up --join", "", "+ db", "app"), "app db": sidecar} {
		_, err := s.decide()
		refusal, isRefused := errors.AsType[*api.Error](err)
		if !isRefused {
			t.Fatalf("%s: got %v", starts, err)
		}
		_, line, _ := strings.Cut(strings.TrimSuffix(refusal.Hint, "`"), "`stellar compose ")
		wantDecision(t, line, mustLocalServices(t, config, line, "", "+ db"), starts, "db keeps its data")
	}
}

func TestRivalClaims(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, line, service, there, namedThere, want string }{
		{"no rival", "up --join app", "db", "proxy", "proxy", ""},
		{"a dependency", "up --join proxy", "app", "app", "app", "just assigned"},
		{"a database that came as a dependency there", "up --join db", "db", "app db", "app", "just assigned"},
		{"a database without names", "up --join", "db", "app db", "", "just assigned"},
		{"a database named on both", "up --join db", "db", "db", "db", "keeps its data"},
		{"a replica", "up --join app", "app", "app", "", ""},
	} {
		var said string
		now := mustLocalServices(t, blogConfig, tt.line, tt.service, tt.there)
		now.own.Named, now.project.Peers()[0].Named = now.line.Services(), strings.Fields(tt.namedThere)
		c := &Cluster{Line: now.line, Local: now, Env: &engine.Env{Warn: func(format string, _ ...any) { said = format }}}
		if err := c.refuseRivalClaim(tt.service, now); err != nil {
			said = err.Error()
		}
		if !strings.Contains(said, tt.want) || (said == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", tt.name, said, tt.want)
		}
	}
}
