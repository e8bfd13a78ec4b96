package main

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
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
