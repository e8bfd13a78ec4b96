package attachclient

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"google.golang.org/protobuf/encoding/protowire"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
)

func hintRunning() string { return "is the agent running? " + hint.Status(hint.Agent).Quoted() }

// dialError tells a failed connection from a failed call.
type dialError struct {
	path string
	err  error
}

func (e *dialError) Error() string { return fmt.Sprintf("connect to %s: %v", e.path, e.err) }
func (e *dialError) Unwrap() error { return e.err }

// fail makes an error of the way to the agent speak the words of package api.
func (c *Client) fail(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("call: %w", context.Canceled)
	}
	// Its socket's own deadline can pass a moment before ctx's.
	if ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return api.Errorf(api.CodeTimeout, "no answer from the agent in time").
			WithHint("`stellar status` may show why the agent is slow")
	}
	d, ok := errors.AsType[*dialError](err)
	switch {
	case !ok: // The error may quote a whole line that another program has sent.
		return api.Errorf(api.CodeUnreachable, "connection to the agent lost: %.200s", err.Error()).WithHint(hintRunning())
	case errors.Is(d.err, fs.ErrNotExist):
		return api.Errorf(api.CodeUnreachable, "no agent at %s: the socket does not exist", d.path).WithHint(hintRunning())
	case errors.Is(d.err, syscall.ECONNREFUSED):
		return api.Errorf(api.CodeUnreachable, "no agent at %s: nothing listens on the socket", d.path).WithHint(hintRunning())
	case errors.Is(d.err, fs.ErrPermission):
		return api.Errorf(api.CodeDenied, "no access to %s", d.path).WithHint("run as root or as a member of the group stellar")
	}
	return api.Errorf(api.CodeUnreachable, "%w", d).WithHint(hintRunning())
}

// connectError is an error on Connect's wire.
type connectError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Details []struct {
		Type  string `json:"type"`
		Value string `json:"value"` // protobuf in base64 without padding
	} `json:"details"`
}

// codes reads an RPC code when the error carries no detail of ours: it was not
// the backend that failed then, but the way to it.
var codes = map[string]api.Code{
	"invalid_argument":  api.CodeInvalid,
	"not_found":         api.CodeNotFound,
	"permission_denied": api.CodeDenied,
	"unauthenticated":   api.CodeDenied,
	"deadline_exceeded": api.CodeTimeout,
	"unavailable":       api.CodeUnreachable,
}

// refusal reads an answer that is an error.
func refusal(status string, body []byte) error {
	var e connectError
	if err := json.Unmarshal(body, &e); err != nil || e.Code == "" {
		return strange(fmt.Errorf("status %s", status), body)
	}
	for _, d := range e.Details {
		if d.Type != "stellar.v1.ErrorDetail" {
			continue
		}
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(d.Value, "="))
		if err != nil {
			continue
		}
		if f := stringFields(raw); f[1] != "" {
			return api.Errorf(api.Code(f[1]), "%s", e.Message).WithHint(f[2])
		}
	}
	switch code, ok := codes[e.Code]; {
	case e.Code == "unimplemented":
		return api.Errorf(api.CodeInternal, "the agent does not support this request").
			WithHint("the running agent is older than this program: " + hint.Restart(hint.Agent).Quoted())
	case ok:
		return api.Errorf(code, "%s", e.Message)
	}
	return api.Errorf(api.CodeInternal, "%s", e.Message)
}

// strange is the error of an answer that the agent would not give.
func strange(err error, data []byte) error {
	const most = 120
	if len(data) > most {
		data = data[:most]
	}
	return api.Errorf(api.CodeInternal, "invalid response from the agent: %w %q", err, data).
		WithHint("does another program listen on the socket?")
}

// stringFields returns the length-delimited fields of a protobuf message by their
// number, and what was read of one that ends early. It skips all other fields.
func stringFields(b []byte) map[protowire.Number]string {
	out := map[protowire.Number]string{}
	for {
		number, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return out
		}
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			out[number], _ = protowire.ConsumeString(b[tag:])
		}
		b = b[n:]
	}
}
