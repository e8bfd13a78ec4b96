package chans

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var locks Locks[string]
		tryLock := func(key string) (func(), error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return locks.Lock(ctx, key)
		}
		release, err := tryLock("a")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := tryLock("b"); err != nil {
			t.Errorf("another key: %v", err)
		}
		if _, err := tryLock("a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a locked key: %v", err)
		}
		time.AfterFunc(time.Second, release)
		if _, err := tryLock("a"); err != nil {
			t.Errorf("a key that is released meanwhile: %v", err)
		}
	})
}
