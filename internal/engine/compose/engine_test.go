package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
)

// fakeEngine is an Engine that claims to hold containers of the listed projects. Integration tests cover the choice
// between the real engines.
type fakeEngine struct {
	line     *Line
	projects []string
}

func (f fakeEngine) Line() *Line               { return f.line }
func (f fakeEngine) Run(context.Context) error { return nil }
func (f fakeEngine) HasProject(_ context.Context, name string) (bool, error) {
	if name == "" {
		return len(f.projects) > 0, nil
	}
	return slices.Contains(f.projects, name), nil
}

func TestChoose(t *testing.T) {
	t.Parallel()
	const both = "docker nerdctl"
	for _, tt := range []struct {
		line, variable, installed string
		docker, nerdctl           string // each engine's existing projects; the command's project is "shop"
		want                      engine.Name
		code                      api.Code
		warns                     bool
	}{
		{line: "up", installed: both, want: engine.Nerdctl},
		{line: "up", installed: "docker", want: engine.Docker},
		{line: "up", code: api.CodeNotFound},
		{line: "up", installed: both, variable: " Docker", want: engine.Docker},
		{line: "up", installed: both, variable: "podman", code: api.CodeInvalid},
		{line: "up --engine nerdctl", installed: "docker", code: api.CodeNotFound},
		{line: "up", installed: both, docker: "other", want: engine.Nerdctl},
		{line: "ps", installed: both, docker: "shop", want: engine.Docker},
		{line: "up", installed: both, docker: "shop", nerdctl: "shop", want: engine.Nerdctl, warns: true},
		{line: "up", installed: both, variable: "docker", nerdctl: "shop", want: engine.Nerdctl, warns: true},
		{line: "up --engine docker", installed: both, nerdctl: "shop", want: engine.Docker, warns: true},
		{line: "--namespace team up", installed: both, docker: "shop", code: api.CodeConflict},
		{line: "override", installed: both, want: engine.Docker},
		{line: "override", installed: both, nerdctl: "shop", code: api.CodeConflict},
		{line: "override", installed: "nerdctl", code: api.CodeInvalid},
	} {
		line, err := ParseLine(strings.Fields(tt.line), func(string, bool) string { return "engine= namespace=" })
		if err != nil {
			t.Fatal(err)
		}
		line.Exclusive = line.Value("namespace") != ""
		var warning string
		choice := Choice{
			Env: &engine.Env{
				Getenv: func(string) string { return tt.variable }, Say: t.Logf,
				Warn: func(format string, args ...any) { warning = fmt.Sprintf(format, args...) },
			},
			Installed: engine.Installed{}, ProjectName: func(context.Context) string { return "shop" },
			Engines: map[engine.Name]Engine{engine.Docker: fakeEngine{line, strings.Fields(tt.docker)}, engine.Nerdctl: fakeEngine{line, strings.Fields(tt.nerdctl)}},
		}
		for name := range strings.FieldsSeq(tt.installed) {
			choice.Installed[engine.Name(name)] = "/usr/bin/" + name
		}
		got, err := choice.Choose(t.Context())
		wrongError := err != nil && api.CodeOf(err) != tt.code
		if got != tt.want || wrongError || (warning != "") != tt.warns {
			t.Errorf("%+v: got %q, error %v, warning %q", tt, got, err, warning)
		}
	}
}
