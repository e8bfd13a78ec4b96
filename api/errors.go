package api

import (
	"errors"
	"fmt"

	"stellar.io/stellar/internal/base/hint"
)

// Code classifies an error for programs. The words are stable.
type Code string

const (
	CodeInternal       Code = "internal"          // none of the others
	CodeInvalid        Code = "invalid"           // the request cannot be right whatever the state is
	CodeUnreachable    Code = "agent_unreachable" // no agent answers at the address
	CodeNotFound       Code = "not_found"
	CodeUnhealthy      Code = "unhealthy"       // problems were found
	CodeNoLeader       Code = "no_leader"       // the cluster cannot decide now
	CodeNotInitialized Code = "not_initialized" // the node belongs to no cluster yet
	CodeConflict       Code = "conflict"        // the state forbids it
	CodeDenied         Code = "denied"          // the caller may not
	CodeTimeout        Code = "timeout"         // no answer in time; what was asked may still happen
	CodeUnknownOutcome Code = "unknown_outcome" // what was asked may or may not have happened
	CodeExhausted      Code = "exhausted"       // addresses or subnets have run out, or a limit is reached
)

// ErrWrongCA is wrapped by the error of a join that has reached a server of another cluster. The error's code is
// CodeUnreachable, but a retry cannot succeed.
var ErrWrongCA = errors.New("the control node's CA is not the one in the token")

// ErrRenaming is wrapped by the error of a founding or a join on a host that has been renamed since its agent started. The
// agent restarts with the new name, and the call can then be repeated. The error's code is CodeNoLeader.
var ErrRenaming = errors.New("the agent is restarting with its host's new name")

// Error is an error with a code for programs and a hint for people. It wraps
// the error it was made from.
type Error struct {
	Code Code
	Hint string // what the operator can type next; may be empty
	Err  error  // never nil
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Errorf makes an Error without a hint.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

// WithHint returns a copy of e that carries the hint. A command with an invalid address or an
// empty name is left out.
func (e *Error) WithHint(text string) *Error {
	c := *e
	c.Hint = hint.Checked(text)
	return &c
}

// CodeOf returns the code of err: that of the first Error it wraps, else
// CodeInternal.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}

// HintRepeat is the part of a hint that says to add flags to the command that has failed. The
// command line prints the whole command in its place.
func HintRepeat(flags string) string { return "repeat the command with `" + flags + "`" }
