package logs

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestCollected: of a thousand equal warnings one a second is written, with the number of
// those that were not; what tells of a change is written each time.
func TestCollected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := Collected(slog.New(slog.NewTextHandler(&out, nil)))
		other := log.With("part", "x")
		for i := range 1000 {
			log.Warn("join refused", "name", i)
			if i == 500 {
				other.Warn("join refused")
				other.Error("another")
			}
		}
		log.Info("node joined")
		log.Info("node joined")
		if got := strings.Count(out.String(), "join refused"); got != 1 || strings.Count(out.String(), "\n") != 4 {
			t.Errorf("%d lines of one kind in\n%s", got, &out)
		}
		time.Sleep(time.Second)
		out.Reset()
		log.Warn("join refused")
		if got := out.String(); !strings.Contains(got, "similar_left_out=1000") {
			t.Errorf("a second later: %s", got)
		}
	})
}
