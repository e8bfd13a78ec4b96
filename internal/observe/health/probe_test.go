package health

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/api"
)

func get(h http.Handler, path string) (code int, body string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

func TestReadyz(t *testing.T) {
	t.Parallel()
	check := func(name string, state api.CheckState, reason string) api.Check {
		return api.Check{Name: name, State: state, Reason: reason}
	}
	ready, leader := check("ready", api.OK, ""), check("leader", api.OK, "")
	away := check("leader", api.Warn, "no leader answers")
	disk, full := check("disk", api.Warn, "slow"), check("disk", api.Err, "full")
	starting := check("ready", api.Warn, "waiting for containerd")
	for _, tt := range []struct {
		name              string
		checks            []api.Check
		noleader, verbose bool
		code              int
		body              string
	}{
		{"ready", []api.Check{ready, leader, disk}, false, false, 200, "ready\n"},
		{"verbose", []api.Check{ready, leader, disk}, false, true, 200, "OK   ready\nOK   leader\nWARN disk: slow\nready\n"},
		{"no leader", []api.Check{ready, away}, false, false, 503, "WARN leader: no leader answers\nnot ready\n"},
		{"no leader, ignored", []api.Check{ready, away}, true, false, 200, "ready\n"},
		{"no leader, ignored, verbose", []api.Check{ready, away}, true, true, 200, "OK   ready\nWARN leader: no leader answers\nready\n"},
		{"starting", []api.Check{starting, away}, true, false, 503, "WARN ready: waiting for containerd\nnot ready\n"},
		{"drained", []api.Check{ready, leader, check("membership", api.Warn, "draining")}, false, false, 503, "WARN membership: draining\nnot ready\n"},
		{"an error", []api.Check{ready, leader, full}, true, false, 503, "ERR  disk: full\nnot ready\n"},
		{"a pending change of mode", []api.Check{ready, leader, check("mode", api.Err, "bridge, but configured as routed")}, false, false, 200, "ready\n"},
		{"nothing is known", nil, false, false, 503, "ERR  ready: not known\nERR  leader: not known\nnot ready\n"},
	} {
		w := httptest.NewRecorder()
		writeReady(w, api.StatusReport{Checks: tt.checks}, tt.noleader, tt.verbose)
		if w.Code != tt.code || w.Body.String() != tt.body {
			t.Errorf("%s: %d\n%s", tt.name, w.Code, w.Body)
		}
	}
}

func TestLivezOfAWedgedAgent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, wedged := make(chan struct{}, 10), make(chan struct{})
		h := livez(func() { calls <- struct{}{}; <-wedged }, alivePatience)
		for range 3 {
			if code, body := get(h, "/livez"); code != http.StatusServiceUnavailable || !strings.Contains(body, "bugreport") {
				t.Errorf("%d %s", code, body)
			}
		}
		if len(calls) != 1 {
			t.Errorf("%d goroutines hang in a part that does", len(calls))
		}
		close(wedged)
		if code, body := get(h, "/livez"); code != http.StatusOK {
			t.Errorf("after recovery: %d %s", code, body)
		}
	})
}
