package dockerapi

import (
	"encoding/json"
	"errors"
	"testing"
)

// FuzzFilters checks that a valid filter selects the same items in Docker's old and new JSON encodings.
// An invalid filter must produce a 4xx error.
func FuzzFilters(f *testing.F) {
	for _, seed := range []string{
		``, `null`, `[]`, `{"label":{"caddy=example.com":true,"b":true}}`, `{"name":["^/web","("]}`, `{"expose":["1-80/tcp","9-1"]}`,
		`{"before":["web1"],"since":[""]}`, `{"event":["start"],"image":["nginx"]}`, `{"status":["running"],"health":null,"exited":["0"]}`,
	} {
		f.Add(seed)
	}
	list, c := NewList(), testContainer(1)
	list.Set(testNetwork, []*Container{c})
	f.Fuzz(func(t *testing.T, text string) {
		checkFilter(t, text, list.current.Load().containerFilter, c)
		checkFilter(t, text, eventFilter, event{action: "start", container: c})
		checkFilter(t, text, networkFilter, testNetwork)
	})
}

func checkFilter[T any](t *testing.T, text string, compile func(name, value string) (predicate[T], error), item T) {
	matches, err := compileFilters(text, compile)
	if err != nil {
		if refusal, ok := errors.AsType[*statusError](err); !ok || refusal.status/100 != 4 {
			t.Fatalf("the error is no refusal: %v", err)
		}
		return
	}
	filters, parseErr := parseFilters(text)
	legacy, encodeErr := json.Marshal(filters)
	again, err := compileFilters(string(legacy), compile)
	if err := errors.Join(parseErr, encodeErr, err); err != nil || again(item) != matches(item) {
		t.Fatalf("%s differs: %v", legacy, err)
	}
}
