package main

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
)

// confirm asks "Really ACTION?", and returns an error unless the answer is yes. Every question of every command goes
// through confirm. With --yes the answer is yes. Otherwise, if standard input is not a terminal, the answer is no.
func (a *app) confirm(action string) error {
	if a.yes {
		return nil
	}
	question := "Really " + action + "?"
	if !a.canAsk() {
		return api.Errorf(api.CodeInvalid, "cannot ask for confirmation without a terminal: %s", question).
			WithHint("to answer yes: " + api.HintRepeat("--yes"))
	}
	defer a.progress().Set(a.progress().Text())
	a.progress().Clear()
	a.prompt(question + " [y/N] ")
	// An empty line and the end of input are both a no.
	answer, err := input.Line(a.stdin)
	if err != nil {
		a.prompt("\n")
		return err
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return api.Errorf(api.CodeInternal, "cancelled: nothing was changed")
	}
	return nil
}

// prompt shows text on the terminal from which the answer is read. On a redirected standard error, the user might never
// see the question. Standard error is the fallback if that terminal is open only for reading.
func (a *app) prompt(text string) {
	stderr := a.releaseStderr()
	if _, err := fmt.Fprint(a.stdin, text); err != nil {
		fmt.Fprint(stderr, text)
	}
}

// canAsk reports whether standard input is a terminal.
func (a *app) canAsk() bool { return isTerminal(a.stdin) }
