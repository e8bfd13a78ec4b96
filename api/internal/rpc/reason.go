package rpc

import (
	"errors"
	"fmt"
	"io/fs"

	"stellar.io/stellar/api"
)

// These are the values of ErrorDetail.Reason.
const (
	reasonWrongCA   = "wrong_ca"
	reasonRenaming  = "renaming"
	reasonNeedsRoot = "needs_root"
)

// reasons gives the sentinel that a received error wraps for each reason.
var reasons = map[string]error{reasonWrongCA: api.ErrWrongCA, reasonRenaming: api.ErrRenaming, reasonNeedsRoot: fs.ErrPermission}

func reasonOf(e *api.Error) string {
	switch {
	case errors.Is(e, api.ErrWrongCA):
		return reasonWrongCA
	case errors.Is(e, api.ErrRenaming):
		return reasonRenaming
	case e.Code == api.CodeDenied && errors.Is(e, fs.ErrPermission): // With another code, the agent itself was denied.
		return reasonNeedsRoot
	}
	return ""
}

// NeedsRoot returns the error for a local caller whose request root may make. It wraps fs.ErrPermission.
func NeedsRoot(format string, args ...any) *api.Error {
	return &api.Error{Code: api.CodeDenied, Err: &reasonError{fmt.Sprintf(format, args...), fs.ErrPermission}}
}

// reasonError wraps a sentinel, which may be nil, without adding the sentinel's text to the message.
type reasonError struct {
	message  string
	sentinel error
}

func (e *reasonError) Error() string { return e.message }
func (e *reasonError) Unwrap() error { return e.sentinel }
