//go:build release

package routes

import (
	"testing"
)

// TestManyFlips is TestFlips with 1,000 changes.
func TestManyFlips(t *testing.T) {
	t.Parallel()
	testFlips(t, 1000)
}
