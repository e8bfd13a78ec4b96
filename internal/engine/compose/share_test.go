package compose

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/api"
)

const blogConfig = `name: blog
networks: {default: {name: blog_default}}
services:
  proxy: {networks: {default: {}}, depends_on: {app: {required: true}}}
  app: {networks: {default: {}}, depends_on: {db: {required: true}}}
  db: {networks: {default: {}}, volumes: [{type: volume, source: data}]}
`

// TestDecide gives each machine's services as a list. A list with "+" is that of a machine that has joined
// or was joined, "-db" means that `down db` has taken it off, and "?" is a machine whose services are not known.
func TestDecide(t *testing.T) {
	t.Parallel()
	var project Project
	if err := yaml.Unmarshal([]byte(blogConfig), &project); err != nil {
		t.Fatal(err)
	}
	plan := NewPlan(&project, nil, nil, func(s *Service) { s.Networks = []*Network{s.declared["default"]} })
	for _, tt := range []struct{ here, there, line, starts, says string }{
		{line: "up", starts: "app db proxy"},
		{here: "db", line: "up", starts: "app db proxy"},
		{line: "up app", starts: "app db"},
		{there: "app db", line: "up --join proxy", starts: "proxy", says: "app, db on other"},
		{there: "db", line: "up --join proxy", starts: "app proxy"},
		{there: "db", line: "up --join", starts: "app db proxy", says: "db keeps its data on other"},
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
		line, err := ParseLine(strings.Fields(tt.line), func(string, bool) string { return "join" })
		if err != nil {
			t.Fatal(err)
		}
		d, err := newShare(plan, line, append(placement("", tt.here), placement("other", tt.there)...)).decide()
		if said := fmt.Sprint(d.notes, d.warnings, err); strings.Join(d.services, " ") != tt.starts || !strings.Contains(said, tt.says) {
			t.Errorf("%+v: starts %v and says %s", tt, d.services, said)
		}
	}
}

// placement reads a list of TestDecide. The node "" is this machine.
func placement(node, list string) []api.Placement {
	p := api.Placement{Project: "blog", Node: node, Local: node == "", Up: true, Recorded: list != "?"}
	for word := range strings.FieldsSeq(list) {
		if removed, ok := strings.CutPrefix(word, "-"); ok {
			p.Removed = append(p.Removed, removed)
		} else if p.Joined = p.Joined || word == "+"; word != "+" && word != "?" {
			p.Services = append(p.Services, word)
		}
	}
	if list == "" {
		return nil
	}
	return []api.Placement{p}
}
