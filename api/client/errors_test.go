package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
)

// TestTimeoutEndsContext: when the agent reports the caller's own deadline a moment early, the
// context has ended by the time the call returns. An unrelated timeout returns at once.
func TestTimeoutEndsContext(t *testing.T) {
	for left, wantEnded := range map[time.Duration]bool{900 * time.Microsecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), left)
			defer cancel()
			err := (&Client{}).fail(ctx, connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded))
			if api.CodeOf(err) != api.CodeTimeout || (ctx.Err() != nil) != wantEnded {
				t.Errorf("%s before the deadline: error %v, context %v", left, err, ctx.Err())
			}
		})
	}
}

// TestBrokenStreamIsUnreachable: connect calls every failed read in a stream a protocol error. The
// read gets net.ErrClosed if net/http has closed the connection after a failed write.
func TestBrokenStreamIsUnreachable(t *testing.T) {
	for _, cause := range []error{
		io.ErrUnexpectedEOF,
		&net.OpError{Op: "read", Err: net.ErrClosed},
		&net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ECONNRESET)},
		&net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ETIMEDOUT)},
		&net.OpError{Op: "write", Err: os.NewSyscallError("write", syscall.EPIPE)},
	} {
		err := (&Client{}).fail(t.Context(), connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("incomplete envelope: %w", cause)))
		if code := api.CodeOf(err); code != api.CodeUnreachable {
			t.Errorf("%v: code %s, want %s", cause, code, api.CodeUnreachable)
		}
	}
}

// A dial that fails just as the deadline passes still names its cause.
func TestDialErrorAtDeadline(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	failed := connect.NewError(connect.CodeUnavailable, &dialError{path: "/run/s", err: syscall.ENOENT})
	err := new(Client).fail(ctx, failed)
	if api.CodeOf(err) != api.CodeUnreachable || !strings.Contains(err.Error(), "the socket does not exist") {
		t.Errorf("got %v, want the missing socket", err)
	}
}

// protobuf cannot encode a string that is not UTF-8, so such a call fails before it connects.
func TestArgumentThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	c, err := New("unix://" + t.TempDir() + "/absent.sock")
	if err != nil {
		t.Fatal(err)
	}
	const latin1 = "B\xfcro"
	_, network := c.Network(t.Context(), latin1)
	_, services := c.Services(t.Context(), latin1)
	reserve := c.Reserve(t.Context(), api.Reservation{Reason: latin1})
	for _, err := range []error{network, services, reserve} {
		if api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), "is not UTF-8") {
			t.Errorf("got %v, want a refusal that names the encoding", err)
		}
	}
}
