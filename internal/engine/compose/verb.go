package compose

import (
	"os"
	"path/filepath"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
)

// Prefix reconstructs the user's command up to the compose verb, for example
// `cd /srv/shop && COMPOSE_PROFILES=web stellar compose -f prod.yaml`. Call Prefix before an engine overwrites the
// environment variable COMPOSE_FILE.
func (l *Line) Prefix() string {
	dir, _ := filepath.Abs(".") // Without a working directory, the command has failed for another reason.
	words := []string{"cd", shellescape.Quote(dir), "&&"}
	for _, name := range []string{"COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR", "COMPOSE_PROJECT_NAME", "COMPOSE_PROFILES", "COMPOSE_ENV_FILES"} {
		if value := os.Getenv(name); value != "" {
			words = append(words, name+"="+shellescape.Quote(value))
		}
	}
	words = append(words, "stellar", "compose")
	for _, f := range l.Flags {
		if f.AfterVerb || f.Switch {
			continue
		}
		for _, word := range f.Typed {
			words = append(words, shellescape.Quote(word))
		}
	}
	return strings.Join(words, " ")
}

// RefuseVerb returns the error for a verb that is not among the engine's known verbs. Stellar never passes such a verb
// on, because a later release of the engine may start containers with it, and they would lack Stellar's settings.
func (l *Line) RefuseVerb(name engine.Name, known []string) error {
	verb := l.Verb
	if verb == "alpha" && len(l.Args) > 0 {
		verb += " " + l.Args[0]
	}
	refusal := api.Errorf(api.CodeInvalid, "with %s, `stellar compose` has no command %q", name, verb)
	if l.Verb == "scale" && len(l.Args) > 0 {
		return refusal.WithHint("type `" + l.Prefix() + " " + shellescape.QuoteCommand(l.scaleAsUp()) + "`")
	}
	return refusal.WithHint(input.Suggest(l.Verb, known,
		"start containers with `stellar compose up` or `stellar compose run`; for a command that starts none, use `"+string(name)+" compose`"))
}

// scaleAsUp returns the arguments of the `up` command that does the work of a `scale` command.
func (l *Line) scaleAsUp() []string {
	args := []string{"up", "-d"}
	for _, f := range l.Flags {
		if f.AfterVerb {
			args = append(args, f.Typed...)
		}
	}
	for _, replicas := range l.Args {
		args = append(args, "--scale", replicas)
	}
	return append(args, l.Services()...)
}
