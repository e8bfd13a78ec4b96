package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/internal/base/hint"
)

func hintRunning() string { return "is the agent running? " + hint.Status(hint.Agent).Quoted() }

// codes reads an RPC code when the error carries no detail of ours: it was not
// the backend that failed then, but the way to it.
var codes = map[connect.Code]api.Code{
	connect.CodeInvalidArgument:  api.CodeInvalid,
	connect.CodeNotFound:         api.CodeNotFound,
	connect.CodePermissionDenied: api.CodeDenied,
	connect.CodeUnauthenticated:  api.CodeDenied,
	connect.CodeDeadlineExceeded: api.CodeTimeout,
	connect.CodeUnavailable:      api.CodeUnreachable,
}

// invalidUTF8Error is protobuf's error for a string that it cannot encode.
type invalidUTF8Error interface {
	error
	InvalidUTF8() bool
}

// fail makes the error of a call speak the words of package api.
func (c *Client) fail(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	// The agent gets the deadline in whole milliseconds and can report it just before ctx ends.
	// Callers rely on ctx.Err to tell their own timeout from a failure.
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < time.Millisecond {
		<-ctx.Done()
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("call: %w", context.Canceled)
	}
	// An errno is the kernel's answer, also if the deadline has passed since.
	if d, ok := errors.AsType[*dialError](err); ok && (ctx.Err() == nil || errors.As(d.err, new(syscall.Errno))) {
		return fromDial(d)
	}
	if _, ok := errors.AsType[invalidUTF8Error](err); ok {
		return api.Errorf(api.CodeInvalid, "an argument is not UTF-8").WithHint("set the terminal's encoding to UTF-8")
	}
	ce, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return api.Errorf(api.CodeInternal, "%w", err)
	}
	if e, ok := rpc.Detail(err); ok {
		return e
	}
	code := codes[ce.Code()]
	if _, ioFailed := errors.AsType[*net.OpError](err); (ioFailed && code != api.CodeTimeout) || errors.Is(err, io.ErrUnexpectedEOF) {
		code = api.CodeUnreachable // it died in the middle of the answer
	}
	switch code {
	case "":
		if ce.Code() == connect.CodeUnimplemented {
			return api.Errorf(api.CodeInternal, "%s does not support this request", c.name).
				WithHint("it runs an older version; compare with `stellar version` and `stellar node ls`")
		}
		return api.Errorf(api.CodeInternal, "%s", ce.Message())
	case api.CodeTimeout:
		return api.Errorf(code, "no answer from %s in time", c.name).
			WithHint("increase --timeout; `stellar status` may show why the agent is slow")
	case api.CodeUnreachable:
		return api.Errorf(code, "connection to %s lost: %s", c.name, ce.Message()).WithHint(c.hint)
	default:
		return api.Errorf(code, "%s", ce.Message())
	}
}

// fromDial says in few words why there is no connection.
func fromDial(d *dialError) error {
	switch {
	case errors.Is(d.err, fs.ErrNotExist):
		return api.Errorf(api.CodeUnreachable, "no agent at %s: the socket does not exist", d.path).WithHint(hintRunning())
	case errors.Is(d.err, syscall.ECONNREFUSED):
		return api.Errorf(api.CodeUnreachable, "no agent at %s: nothing listens on the socket", d.path).WithHint(hintRunning())
	case errors.Is(d.err, fs.ErrPermission):
		return rpc.NeedsRoot("no access to %s", d.path).WithHint("run as root or as a member of the group stellar; after joining the group, log in again")
	}
	return api.Errorf(api.CodeUnreachable, "%w", d).WithHint(hintRunning())
}
