package logs

import (
	"errors"
	"log/slog"
)

// Transient wraps an error that is normal for a short time, and that the agent overcomes by a retry. The agent's log
// lowers a warning about such an error to the level info. Whoever makes the error must stop wrapping it once it lasts.
func Transient(err error) error { return transientError{err} }

type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// IsTransient reports whether err is or wraps a result of Transient. Joined errors must all be transient.
func IsTransient(err error) bool {
	switch err := err.(type) { //nolint:errorlint // errors.As would accept one transient error among several.
	case nil:
		return false
	case transientError:
		return true
	case interface{ Unwrap() []error }:
		for _, joined := range err.Unwrap() {
			if !IsTransient(joined) {
				return false
			}
		}
		return true
	}
	return IsTransient(errors.Unwrap(err))
}

// isTransientWarning reports whether r is a warning whose attribute is a transient error.
func isTransientWarning(r slog.Record) (transient bool) {
	if r.Level != slog.LevelWarn {
		return false
	}
	r.Attrs(func(a slog.Attr) bool {
		err, _ := a.Value.Any().(error)
		transient = IsTransient(err)
		return !transient
	})
	return transient
}
