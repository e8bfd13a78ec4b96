package ipam

import (
	"errors"
	"fmt"
	"testing"
)

func TestDeprecatedErrRouteExists(t *testing.T) {
	t.Parallel()
	sent := fmt.Errorf("add route: %w", ErrRouteExists)
	if got := ErrorCode(sent); got != 20 {
		t.Errorf("ErrorCode = %d, want 20", got)
	}
	if got := ErrorFromCode(20, sent.Error()); !errors.Is(got, ErrRouteExists) || got.Error() != "add route: route exists" {
		t.Errorf("ErrorFromCode(20) = %v, want it to wrap ErrRouteExists", got)
	}
	if other := ErrorFromCode(19, "other"); errors.Is(other, ErrRouteExists) {
		t.Error("code 19 matches ErrRouteExists")
	}
}
