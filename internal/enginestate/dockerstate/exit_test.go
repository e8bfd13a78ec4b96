package dockerstate

import (
	"strings"
	"testing"
	"time"
)

func TestExitedByItself(t *testing.T) {
	t.Parallel()
	started := time.Unix(100, 0)
	// A number is the signal of "kill", or the exit code of "die".
	for events, want := range map[string]bool{
		"":                                 false,
		"kill:1 die:3":                     true,
		"kill:1 die:137":                   true,
		"kill:15 die:1 stop kill:10 die:3": true,
		"kill:1 die:129":                   false,
		"kill:1 kill:15 die:1":             false,
		"kill:28 die:1 stop":               false,
		"kill:28 stop die:1":               false,
		"kill:1 die:3 destroy":             false,
	} {
		w := newHealthCache(func() {})
		for text := range strings.FieldsSeq(events) {
			action, number, _ := strings.Cut(text, ":")
			event := containerEvent{Action: action, TimeNano: started.Add(time.Second).UnixNano()}
			event.Actor.ID, event.Actor.Attributes = "web", map[string]string{"signal": number, "exitCode": number}
			w.apply(event)
		}
		if got := w.ExitedByItself("web", started); got != want {
			t.Errorf("%q: got %t", events, got)
		}
		if w.ExitedByItself("web", started.Add(time.Minute)) {
			t.Errorf("%q: the exit counts for a later run", events)
		}
	}
}
