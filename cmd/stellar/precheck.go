package main

import (
	"slices"

	"stellar.io/stellar/api"
)

// precheck runs check if confirm is going to ask a question, so that a refusal precedes the question. It returns only a
// refusal. If the check fails for another reason, the command itself reports that reason, or succeeds nevertheless.
func (a *app) precheck(check func() error) error {
	if a.yes || !a.canAsk() {
		return nil
	}
	err := check()
	if slices.Contains([]api.Code{api.CodeConflict, api.CodeNotFound, api.CodeInvalid, api.CodeDenied}, api.CodeOf(err)) {
		return err
	}
	return nil
}
