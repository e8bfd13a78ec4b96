package main

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker"
	"stellar.io/stellar/internal/engine/nerdctl"
)

func TestComposeHintPutsYesBeforeVerb(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"up -d":                     "--yes up -d",
		"-f a.yaml up -d --join db": "--yes -f a.yaml up -d --join db",
		"up -d --yes":               "--yes up -d",
		"up -y db":                  "--yes up db",
		"run --rm job apt -y -- x":  "--yes run --rm job apt -y -- x",
	} {
		args := strings.Fields(typed)
		withDocker, err := docker.NewCompose(&engine.Env{}, "docker", args)
		if err != nil {
			t.Fatal(err)
		}
		if withDocker.Line().Yes() {
			t.Errorf("%s answers Stellar's question", typed)
		}
		a := &app{args: append([]string{"compose"}, args...), composeLine: withDocker.Line()}
		if got := a.renderHint(api.HintRepeat("--yes")); got != "`stellar compose "+want+"`" {
			t.Errorf("the hint for %s is %s, want the arguments %s", typed, got, want)
		}
	}
}

func TestYesIsNotPassedToNerdctl(t *testing.T) {
	t.Parallel()
	for _, typed := range []string{"--yes -p shop up", "-y -p shop up", "-yp shop up"} {
		line, err := nerdctl.ParseCommand(strings.Fields(typed))
		if err != nil {
			t.Fatal(err)
		}
		if want := []string{"compose", "--project-name=shop", "up"}; !line.Yes() || !slices.Equal(line.Argv(), want) {
			t.Errorf("%s: yes is %t and nerdctl gets %q, want true and %q", typed, line.Yes(), line.Argv(), want)
		}
	}
}

// TestComposeRefusesUnknownVerbs gives the engines a program that does not exist, so a verb that is passed on fails otherwise.
func TestComposeRefusesUnknownVerbs(t *testing.T) {
	t.Parallel()
	const absent = "/nonexistent/engine"
	for _, tt := range []struct {
		engine      engine.Name
		typed, hint string
	}{
		{engine.Nerdctl, "-f a.yaml scale --no-deps web=2 db=1", "stellar compose -f a.yaml up -d --no-deps --scale web=2 --scale db=1 web db`"},
		{engine.Nerdctl, "watch", "`stellar compose up`"},
		{engine.Nerdctl, "dwon", "did you mean down?"},
		{engine.Docker, "deploy web", "`docker compose`"},
		{engine.Docker, "deploy web sh --help", "`stellar compose up`"},
		{engine.Docker, "alpha scale web=2", "`stellar compose up`"},
		{engine.Docker, "--future-flag value up -d", "`stellar compose up`"},
		{engine.Docker, "alpha viz", ""},
		{engine.Docker, "--insecure-registry=registry.test ls", ""},
	} {
		args := strings.Fields(tt.typed)
		withDocker, err := docker.NewCompose(&engine.Env{}, absent, args)
		if err != nil {
			t.Fatal(err)
		}
		engines := map[engine.Name]compose.Engine{engine.Docker: withDocker, engine.Nerdctl: nerdctl.NewCompose(&engine.Env{}, absent, args)}
		err = engines[tt.engine].Run(t.Context())
		refusal, isRefused := errors.AsType[*api.Error](err)
		isRefused = isRefused && refusal.Code == api.CodeInvalid
		if isRefused != (tt.hint != "") || isRefused && !strings.Contains(refusal.Hint, tt.hint) {
			t.Errorf("%s with %s: error %#v, want the hint %q", tt.typed, tt.engine, err, tt.hint)
		}
	}
}

// Docker's parser sees each command line before the engine is chosen. In nerdctl, this flag takes no value.
func TestDockerParserAcceptsNerdctlFlag(t *testing.T) {
	t.Parallel()
	if _, err := docker.NewCompose(&engine.Env{}, "/nonexistent/engine", []string{"--insecure-registry", "logs", "-f"}); err != nil {
		t.Error(err)
	}
}
