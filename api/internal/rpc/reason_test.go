package rpc

import (
	"errors"
	"io/fs"
	"testing"

	"stellar.io/stellar/api"
)

func TestReasonSurvivesTheCall(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		sent *api.Error
		want error
	}{
		{api.Errorf(api.CodeUnreachable, "dial: %w", api.ErrWrongCA), api.ErrWrongCA},
		{api.Errorf(api.CodeUnreachable, "a peer says: %v", api.ErrWrongCA), nil},
		{NeedsRoot("only root may"), fs.ErrPermission},
		{api.Errorf(api.CodeInternal, "open the store: %w", fs.ErrPermission), nil},
		{api.Errorf(api.CodeDenied, "the token has expired"), nil},
	} {
		got, ok := Detail(Error(tt.sent))
		if !ok || got.Code != tt.sent.Code || got.Error() != tt.sent.Error() {
			t.Fatalf("%v arrived as %v", tt.sent, got)
		}
		if sentinel := errors.Unwrap(got.Err); !errors.Is(sentinel, tt.want) {
			t.Errorf("%v wraps %v, want %v", got, sentinel, tt.want)
		}
	}
}
